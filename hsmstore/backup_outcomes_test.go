package hsmstore_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// withBackup returns a store whose keys are backed up to far.
func withBackup(t *testing.T) *simulated {
	s := newSimulated(t)
	s.designate("far")
	must(s.backUp("far"))
	return s
}

func TestEntriesOfABackupHSM(t *testing.T) {
	t.Parallel()
	s := withBackup(t)
	removal := granting(quorum.RemoveRecipientAct("far", "serial-far"))
	must(s.Store.Backups.RemoveRecipient(s.ctx, removal, "far"))

	ofToken := func(more fields) fields {
		more[audit.TagRecipient] = "far"
		more[audit.TagSerialNumber] = "serial-far"
		return more
	}
	ofBackup := func(name string) fields {
		spki := s.key(name).SPKIHash()
		blob := sha256.Sum256([]byte("wrapped " + name))
		return ofToken(fields{
			audit.TagKey: string(spki[:]), audit.TagKeyName: name, audit.TagMechanism: protocol.Ways[0].Name,
			audit.TagSubject: string(blob[:]),
		})
	}

	got := s.entries(audit.OpBackup)
	for _, f := range got {
		expect.Equal(t, "the length of the grant's hash", len(f[audit.TagGrant]), sha256.Size)
		delete(f, audit.TagGrant)
	}
	expect.Equal(t, "the entries", got, []fields{
		ofToken(fields{audit.TagState: "designated"}), ofBackup("papers"), ofBackup("issuing"), ofToken(fields{audit.TagState: "removed"}),
	})
}

func TestVerificationReportsHowItFailed(t *testing.T) {
	t.Parallel()
	s := withBackup(t)
	verify := func(ctx context.Context) error { return errorOf(s.Store.Backups.VerifyBackup(ctx, "far")) }

	s.Next("far: prove", storetest.Replying([]protocol.BackupProof{{Why: "no KEK"}, {Why: "no KEK"}}))
	checks, err := s.Store.Backups.VerifyBackup(s.ctx, "far")
	expect.ErrorIs(t, "a verification of bad backups", err, nil)
	expect.Equal(t, "the failure", checks[0].Why, "no KEK")
	s.expectInOrder()

	ctx, cancel := context.WithCancel(s.ctx)
	s.Next("far: prove", func() error {
		cancel()
		return storetest.ErrInjected
	})
	expect.ErrorIs(t, "a verification whose caller leaves", verify(ctx), context.Canceled)

	s.Fail("far: prove", "entry key-proof orphan")
	expect.Error(t, "a verification whose process fails", verify(s.ctx), injected)
	s.expectLog("intent stays open for now")

	expect.ErrorIs(t, "a verification of good backups", verify(s.ctx), nil)
}

func TestKEKsOfAFailedBackupStayOnlyIfAKeyNeedsThem(t *testing.T) {
	t.Parallel()

	for failing, drops := range map[int]int{1: 1, 2: 0} {
		s := newSimulated(t)
		s.designate("far")
		s.Reset()
		s.At(storetest.Step{Name: fmt.Sprint("entry ", audit.OpBackup, " event"), Nth: failing}, storetest.Failing)

		expect.Error(t, "Backup", s.backUp("far"), injected)
		expect.Equal(t, fmt.Sprint("the drops after a failure at key ", failing), s.Count("far: drop the KEKs"), drops)
	}
}
