package keybackup_test

import (
	"context"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/record"
	"chancery/test/kit/entryforms"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/tier"
)

// faultyRows can fail to read recipients and backups.
type faultyRows struct{ *storetest.Memory }

func (f faultyRows) Recipients(ctx context.Context) ([]record.RecipientRecord, error) {
	if err := inject.Point("reading the recipients"); err != nil {
		return nil, err
	}
	return f.Memory.Recipients(ctx)
}

func (f faultyRows) Backups(ctx context.Context, name string) ([]record.BackupRecord, error) {
	if err := inject.Point("reading the backups"); err != nil {
		return nil, err
	}
	return f.Memory.Backups(ctx, name)
}

func errorOf[T any](_ T, err error) error { return err }

func TestBackupsReportEachFault(t *testing.T) {
	tier.Real(t)
	tier.WithoutRace(t)
	t.Parallel()

	c := storetest.Empty(t.TempDir())
	c.HSMs = []hsmstore.HSMConfig{c.NewToken(t, "m1")}
	far := c.NewToken(t, "far")
	c.Start(t, func(cfg *hsmstore.Config) {
		cfg.Backup = faultyRows{c.DB}
		cfg.BackupToken = func(string) (hsmstore.HSMConfig, error) { return far, inject.Point("finding the recipient") }
	})
	acts := c.Store.Bootstrap.GenesisActs(storetest.IssuerSpec)
	genesis := audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts}
	must(c.Store.Bootstrap.Genesis(t.Context(), storetest.Granting(acts...), genesis, storetest.IssuerSpec))

	backups, ctx := c.Store.Backups, inject.Ledger(t.Context())
	name := func() string { return inject.Name("far") }
	grant := func(acts ...string) *admin.Grant {
		return storetest.Granting(inject.Input(acts, []string{"another act"})...)
	}
	eachFault := func(what string, operation func() error) {
		t.Helper()
		expect.ErrorIs(t, what, inject.EachFault(t, what, operation), nil)
	}

	candidate, err := backups.InspectRecipient(ctx, far)
	must(err)
	serial := candidate.Serial

	eachFault("MayDesignate", func() error { return backups.MayDesignate(ctx, "far", serial) })
	eachFault("NotRecipient", func() error { return backups.NotRecipient(ctx, serial) })
	eachFault("Designate", func() error { return errorOf(backups.Designate(ctx, grant(candidate.Acts...), far)) })
	eachFault("MissingBackups", func() error { return errorOf(backups.MissingBackups(ctx, name())) })
	eachFault("Backup", func() error { return errorOf(backups.Backup(ctx, grant(quorum.BackupAct("far", serial)), name())) })
	eachFault("BackupKeys", func() error { return errorOf(backups.BackupKeys(ctx, name())) })
	eachFault("RecipientStatuses", func() error { return errorOf(backups.RecipientStatuses(ctx)) })
	eachFault("VerifyBackup", func() error { return errorOf(backups.VerifyBackup(ctx, name())) })
	eachFault("RemoveRecipient", func() error {
		return backups.RemoveRecipient(ctx, grant(quorum.RemoveRecipientAct("far", serial)), name())
	})

	entryforms.Expect(t, c.DB)
}
