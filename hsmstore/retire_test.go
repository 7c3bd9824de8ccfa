package hsmstore_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"testing"

	"chancery/admin/quorum"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/record"
	"chancery/test/kit/expect"
)

// A retired cluster signs nothing any more, whatever the database says later: workers
// and ceremony processes have written it down themselves.
//
// Threat (HSMs and officers): Retired cluster revived. Defence: workers record the retirement.
func TestRetire(t *testing.T) {
	t.Parallel()

	c, tokens := withBackups(t, "far")
	rec := c.Designate(t, tokens["far"])
	if _, err := c.Store.Backups.Backup(t.Context(), granting(quorum.BackupAct("far", rec.Serial)), "far"); err != nil {
		t.Fatal(err)
	}

	key := c.Key(t, "issuing")
	forBackup := granting(quorum.BackupAct("far", rec.Serial))
	if err := c.Store.Retire(t.Context(), forBackup, "test", nil); !errors.Is(err, quorum.ErrNotGranted) {
		t.Fatalf("retired without a grant: %v", err)
	}

	// The grant has no votes, so the signer cannot learn of the officers' decision from a resolution.
	decisions, err := statelog.Read(c.HSMs[0].Signer.Folder.Authority())
	must(err)
	must(decisions.Append("approved %x", sha256.Sum256([]byte(quorum.RetireAct()))))

	must(signAndCommit(t.Context(), key, issue(t, nil)))
	signed := false
	must(c.Store.Retire(t.Context(), granting(quorum.RetireAct()), "elsewhere", func(context.Context) error { signed = true; return nil }))
	size := c.DB.Size()
	if err := signAndCommit(t.Context(), key, issue(t, nil)); !errors.Is(err, hsmstore.ErrUnavailable) || !signed {
		t.Errorf("a retired cluster signs: %v", err)
	}

	if _, err := c.Store.Backups.VerifyBackup(t.Context(), "far"); !errors.Is(err, hsmstore.ErrUnavailable) {
		t.Errorf("a retired cluster proves its backup: %v", err)
	}
	if c.DB.Size() != size {
		t.Errorf("%d leaves after the end", c.DB.Size()-size)
	}
	if c.Store.Ready() {
		t.Error("ready")
	}
	must(c.Store.Close())

	// Someone who writes to the database undoes it there.
	c.DB.Mu.Lock()
	for i, p := range c.DB.Applied {
		if s, ok := p.(record.SetStanding); ok && s.To == hsmstore.StandingRetired {
			s.To = hsmstore.StandingActive
			c.DB.Applied[i] = s
		}
	}
	c.DB.Mu.Unlock()

	old := c.Store
	stop, err := c.Open(context.Background())
	if err == nil {
		err = signAndCommit(t.Context(), c.Key(t, "issuing"), issue(t, nil))
		stop()
	}
	expect.ErrorIs(t, "signing after the database has forgotten the retirement", err, hsmstore.ErrUnavailable)

	c.Store = old // for the cleanup
}
