package keybackup_test

import (
	"path/filepath"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestBackupHSMIsUsedOnlyAsDesignated(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	ctx := t.Context()

	c := storetest.Copy(t)
	far := c.NewToken(t, "far")
	control := hsmfault.New(t, filepath.Join(c.Dir, "control"))
	far.Module = hsmfault.Build(t)
	far.Env = append(far.Env, control.Env()...)
	configure := func(*hsmstore.HSMConfig) {}
	c.Start(t, func(cfg *hsmstore.Config) {
		cfg.Backup = c.DB
		cfg.BackupToken = func(string) (hsmstore.HSMConfig, error) {
			m := far
			configure(&m)
			return m, nil
		}
	})

	rec := c.Designate(t, far)
	_, err := c.Store.Backups.Backup(ctx, storetest.Granting(quorum.BackupAct("far", rec.Serial)), "far")
	must(err)
	verifyWith := func(change func(*hsmstore.HSMConfig)) error {
		configure = change
		_, err := c.Store.Backups.VerifyBackup(ctx, "far")
		return err
	}
	unchanged := func(*hsmstore.HSMConfig) {}

	var second error
	expect.Outcome(t, "the first verification", verifyWith(func(*hsmstore.HSMConfig) { second = verifyWith(unchanged) }), "")
	expect.Error(t, "a second verification meanwhile", second, "already being verified")

	c.DB.FailWith(audit.ErrUnavailable)
	expect.ErrorIs(t, "a verification without the audit log", verifyWith(unchanged), audit.ErrUnavailable)
	c.DB.FailWith(nil)

	err = verifyWith(func(m *hsmstore.HSMConfig) { m.TokenSerial = "other" })
	expect.Error(t, "another serial number", err, "the configuration names other")

	control.ResetCounts()
	for range 2 {
		err = verifyWith(func(m *hsmstore.HSMConfig) { m.PIN = func() (string, error) { return "99999999", nil } })
		expect.ErrorIs(t, "a wrong PIN", err, hsmstore.ErrPIN)
	}
	expect.Equal(t, "the logins with the wrong PIN", control.Count(hsmfault.Login), 1)

	err = c.Store.Backups.RemoveRecipient(ctx, storetest.Granting(quorum.RemoveRecipientAct("far", "other")), "far")
	expect.Error(t, "a removal that was approved for another HSM", err, "is not in the grant")

	must(c.Store.Retire(ctx, storetest.Granting(quorum.RetireAct()), "test", nil))
	expect.ErrorIs(t, "a verification after retirement", verifyWith(unchanged), protocol.ErrRetired)
}

func TestEntryOfARemovalDesignatesNoBackupHSM(t *testing.T) {
	t.Parallel()
	c, tokens := withBackups(t, "far")
	rec := c.Designate(t, tokens["far"])
	rec.Leaf = c.DB.Size()
	must(c.Store.Backups.RemoveRecipient(t.Context(), storetest.Granting(quorum.RemoveRecipientAct("far", rec.Serial)), "far"))

	c.DB.Mu.Lock()
	c.DB.ForgedRecipients = []hsmstore.RecipientRecord{rec}
	c.DB.Mu.Unlock()

	_, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct("far", rec.Serial)), "far")
	expect.Error(t, "Backup", err, "whose designation is not entry")
}
