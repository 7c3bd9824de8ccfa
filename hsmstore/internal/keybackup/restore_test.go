package keybackup_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

var manifest = [32]byte{9}

// predecessor is a CA with officers that has backed up its issuer key to the token far.
type predecessor struct {
	officers *officertest.Officers
	far      hsmstore.HSMConfig
	backup   hsmstore.Restoration // without a signed approval
}

func newPredecessor(t *testing.T) *predecessor {
	t.Helper()
	tier.Real(t)
	t.Parallel()

	ctx := t.Context()
	c := storetest.Empty(t.TempDir())
	c.HSMs = []hsmstore.HSMConfig{c.NewToken(t, "m1")}
	p := &predecessor{officers: officertest.New(t), far: c.NewToken(t, "far")}
	c.Start(t, func(cfg *hsmstore.Config) {
		cfg.Backup = c.DB
		cfg.BackupToken = func(string) (hsmstore.HSMConfig, error) { return p.far, nil }
	})

	acts := c.Store.Bootstrap.GenesisActs(storetest.IssuerSpec)
	must(c.Store.Bootstrap.Genesis(ctx, storetest.Granting(acts...), p.genesis(1, acts), storetest.IssuerSpec))
	rec := c.Designate(t, p.far)
	_, err := c.Store.Backups.Backup(ctx, storetest.Granting(quorum.BackupAct("far", rec.Serial)), "far")
	must(err)

	keys, err := c.Store.Backups.BackupKeys(ctx, "far")
	must(err)
	p.officers.Ledger, p.officers.Now = c.Ledger.ID(), time.Now().Truncate(time.Second)
	p.backup = hsmstore.Restoration{
		Manifest: manifest, Ledger: c.Ledger.ID(), Origin: c.Ledger.Origin(), Genesis: c.DB.StoredLeaves[0],
		UserLists: admin.History{Base: p.officers.UserList}, Recipient: rec, Keys: keys,
	}
	return p
}

func (p *predecessor) genesis(random byte, acts []string) audit.Genesis {
	return audit.Genesis{Random: [32]byte{random}, Dev: true, Domain: "ca.example", UserList: p.officers.UserList.Digest(), Acts: acts}
}

// restore begins a new ledger on the recipient, with a signed approval for one act.
func (p *predecessor) restore(t *testing.T, signed string) (*storetest.Cluster, error) {
	t.Helper()
	c := storetest.Empty(t.TempDir())
	c.HSMs = []hsmstore.HSMConfig{softhsmtest.OnNode(c.Dir, p.far)}
	c.Start(t)
	r := p.backup
	r.SignedApproval = p.officers.SignedApproval(t, 1, signed)
	acts := c.Store.Bootstrap.RestoreActs(manifest)
	return c, c.Store.Bootstrap.Restore(t.Context(), storetest.Granting(acts...), p.genesis(2, acts), r)
}

func TestRestore(t *testing.T) {
	tier.Real(t)

	p := newPredecessor(t)
	c, err := p.restore(t, quorum.RestoreAct(manifest))
	if err != nil {
		t.Fatal(err)
	}

	must(c.Store.Bootstrap.FinishRestore(t.Context(), 3))
	t.Run("the key is usable on the recipient", func(t *testing.T) {
		k := c.Key(t, "issuing")
		if !bytes.Equal(k.SPKI(), p.backup.Keys[0].SPKI) {
			t.Error("it is another key")
		}
		if !slices.Equal(k.HSMs(), []string{"far"}) {
			t.Errorf("it is on %v", k.HSMs())
		}
		if op := c.DB.Leaf(k.CreationEntry()).Op; op != audit.OpRestore {
			t.Errorf("its origin is an entry of %s", op)
		}
	})

	t.Run("the last entry says that it is complete", func(t *testing.T) {
		last := c.DB.Leaf(c.DB.Size() - 1)
		state, _ := last.Get(audit.TagState)
		count, _ := last.Uint(audit.TagCount)
		if last.Op != audit.OpRestore || string(state) != "complete" || count != 3 {
			t.Errorf("%s with the state %q and %d revocations", last.Op, state, count)
		}
	})

	t.Run("its warrant restores no second ledger", func(t *testing.T) {
		must(c.Store.Close())
		if _, err := p.restore(t, quorum.RestoreAct(manifest)); !errors.Is(err, quorum.ErrNotGranted) {
			t.Errorf("got %v, want ErrNotGranted", err)
		}
	})
}

func TestRestoreNeedsTheSignedApprovalForItsManifest(t *testing.T) {
	c, err := newPredecessor(t).restore(t, quorum.RestoreAct([32]byte{8}))
	if !errors.Is(err, quorum.ErrNotGranted) || !strings.Contains(err.Error(), "did not sign") {
		t.Errorf("got %v, want ErrNotGranted for the act", err)
	}
	if n := c.DB.Size(); n != 0 {
		t.Errorf("%d entries were written", n)
	}
}

// The next attempt generates other checkpoint and probe keys, and the drift check would report the first ones for ever.
func TestAFailedRestoreRemovesItsOwnKeys(t *testing.T) {
	p := newPredecessor(t)
	blob := p.backup.Keys[0].Blob

	p.backup.Keys[0].Blob = make([]byte, len(blob))
	_, err := p.restore(t, quorum.RestoreAct(manifest))
	expect.Error(t, "Restore from a damaged blob", err, "key issuing")

	p.backup.Keys[0].Blob = blob
	c, err := p.restore(t, quorum.RestoreAct(manifest))
	must(err)
	drift, err := c.Store.Drift.Verify(t.Context())
	must(err)
	expect.Equal(t, "the findings of the drift check", drift.Findings, []hsmstore.Finding{})
}
