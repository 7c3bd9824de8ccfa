package hsmstore_test

import (
	"context"
	"slices"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/expect"
)

// underCommand makes a store that of an operator's command on a machine with a separate signer.
func (s *simulated) underCommand(cfg *hsmstore.Config) {
	must(s.Signer.Folder.Create())
	cfg.HSMs[0].Signer = &hsmconfig.Signer{Folder: s.Signer.Folder}
}

// createWithBackup takes the steps of chancery init with the backup HSM far.
func (s *simulated) createWithBackup() error {
	bootstrap := s.Store.Bootstrap
	far, err := bootstrap.TryRecipient(s.ctx, s.HSM("far"))
	if err != nil {
		return err
	}

	acts := append(bootstrap.GenesisActs(papersSpec), far.Acts...)
	grant := granting(acts...)
	if err := bootstrap.Genesis(s.ctx, grant, firstEntry(acts), papersSpec); err != nil {
		return err
	}
	if err := bootstrap.BackUp(s.ctx, grant, []hsmstore.HSMConfig{s.HSM("far")}, []hsmstore.KeySpec{papersSpec}); err != nil {
		return err
	}
	return bootstrap.SealGenesis(s.ctx)
}

func TestGenesisSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := emptySimulated(t, "m1", "m2")
		s.open()
		return s, func() error {
			err := s.createWithBackup()
			if s.DB.Size() == 0 && s.Count("entry genesis genesis") == 0 {
				expect.Equal(t, "what a genesis leaves before entry 0", slices.Concat(s.Labels("m1"), s.Labels("m2")), nil)
			}
			return err
		}
	}, logged: []string{"far: drop the KEKs"}, aheadOfRows: true}.run(t)
}

// interruptGenesis restarts a store whose genesis has written entry 0 only, and returns the grant that continues it.
func (s *simulated) interruptGenesis(change ...func(*hsmstore.Config)) *admin.Grant {
	s.open(change...)
	s.Fail("entry key-generate event")
	expect.Error(s.t, "the genesis", s.genesis(), injected)

	s.open(change...)
	grant, err := admin.ResumeGenesis(s.DB.Leaf(0), s.Store.Bootstrap.ActDone)
	must(err)
	return grant
}

func TestResumedGenesisSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := emptySimulated(t, "m1")
		grant := s.interruptGenesis()
		return s, func() error { return s.Store.Bootstrap.ResumeGenesis(s.ctx, grant) }
	}, ignored: []string{"read an entry", "read the users", "read the resolutions"}, aheadOfRows: true}.run(t)
}

// restoration returns the backup of the key papers of simulatedCA on the token far.
func restoration(t *testing.T) hsmstore.Restoration {
	r := hsmstore.Restoration{
		Manifest: [32]byte{9}, Ledger: simulatedCA.Ledger.ID(), Origin: simulatedCA.Ledger.Origin(),
		Genesis: simulatedCA.DB.StoredLeaves[0], UserLists: simulatedCA.history(),
		Recipient: hsmstore.RecipientRecord{Name: "far", Serial: "serial-far"},
	}
	r.SignedApproval = simulatedCA.officers.SignedApproval(t, 1, quorum.RestoreAct(r.Manifest))

	for _, k := range simulatedCA.DB.Keys() {
		if k.Name == "papers" {
			r.Keys = append(r.Keys, hsmstore.BackupKey{KeyRecord: k})
		}
	}
	return r
}

func (s *simulated) restore(r hsmstore.Restoration) error {
	acts := s.Store.Bootstrap.RestoreActs(r.Manifest)
	if err := s.Store.Bootstrap.Restore(s.ctx, granting(acts...), firstEntry(acts), r); err != nil {
		return err
	}
	return s.Store.Bootstrap.FinishRestore(s.ctx, 3)
}

func TestRestoreSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := emptySimulated(t, "far")
		s.open()
		return s, func() error { return s.restore(restoration(t)) }
	}, logged: []string{"far: mark the restore"}, aheadOfRows: true}.run(t)
}

// A worker that cannot be given the user lists at its start gets them at the next ceremony.
var startingWorker = []string{"read an entry", "read the users"}

func TestJoiningSurvivesEachFault(t *testing.T) {
	t.Parallel()

	t.Run("online", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		return s, func() error { return s.addHSM(s.HSM("m3"), nil) }
	}, logged: startingWorker}.run)

	t.Run("repeated", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.Fail("m3: unwrap")
		expect.Error(t, "the first AddHSM", s.addHSM(s.HSM("m3"), nil), "HSM m3 stays drained")
		return s, func() error { return s.addHSM(s.HSM("m3"), nil) }
	}, logged: startingWorker, ignored: []string{"m3: start a worker", "m3: load", "m3: probe"}}.run)

	t.Run("offline", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		return s, func() error { return s.addHSM(s.vault(), nil) }
	}, logged: startingWorker}.run)
}

func TestChangesOfHSMsSurviveEachFault(t *testing.T) {
	t.Parallel()

	t.Run("Drain", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		return s, func() error { return s.Store.Membership.Drain(s.ctx, "m2", "a test", false) }
	}}.run)

	t.Run("Admit", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		must(s.Store.Membership.Fence(s.ctx, "m2", "a test"))
		return s, func() error { return s.Store.Membership.Admit(s.ctx, "m2", "a test") }
	}, logged: startingWorker}.run)

	t.Run("RemoveHSM", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.drain("m2")
		return s, func() error { return s.Store.Membership.RemoveHSM(s.ctx, s.removalGrant("m2"), "m2") }
	}}.run)

	t.Run("SplitSOPIN", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		return s, func() error {
			return s.Store.Custody.SplitSOPIN(s.ctx, granting(quorum.RotateSOPINAct("m1", 2)), "m1", 2)
		}
	}}.run)

	t.Run("Retire", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		last := func(context.Context) error { return s.Take("the last checkpoint") }
		return s, func() error { return s.Store.Retire(s.ctx, granting(quorum.RetireAct()), "a test", last) }
	}, logged: []string{"the last checkpoint", "m1: retire", "m2: retire"}, aheadOfRows: true}.run)
}

func TestEveryOperationWaitsForTheLockOfAllNodes(t *testing.T) {
	t.Parallel()
	s := newSimulated(t, func(cfg *hsmstore.Config) {
		cfg.Nodes = &hsmstore.Nodes{
			Rows:      func(context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) { return nil, nil, nil },
			Exclusive: func(context.Context, string) (func(), error) { return nil, storetest.ErrInjected },
		}
	})
	ctx, store := s.ctx, s.Store

	for what, err := range map[string]error{
		"GenerateKey":     s.generateKey(documentKey("new")),
		"Adopt":           errorOf(s.adopt(s.plantKey())),
		"FinishImport":    s.importKey(importSpec()),
		"Export":          s.export(exportOfPapers),
		"Repair":          s.repair("papers", "m2"),
		"Destroy":         errorOf(s.destroy("papers")),
		"Verify":          errorOf(store.Drift.Verify(ctx)),
		"AddHSM":          s.addHSM(s.HSM("m3"), nil),
		"Drain":           store.Membership.Drain(ctx, "m2", "a test", false),
		"Admit":           store.Membership.Admit(ctx, "m2", "a test"),
		"RemoveHSM":       store.Membership.RemoveHSM(ctx, nil, "m2"),
		"SplitSOPIN":      store.Custody.SplitSOPIN(ctx, nil, "m1", 2),
		"Retire":          store.Retire(ctx, nil, "a test", nil),
		"BackUp":          store.Bootstrap.BackUp(ctx, nil, nil, nil),
		"Designate":       errorOf(store.Backups.Designate(ctx, nil, s.HSM("far"))),
		"Backup":          s.backUp("far"),
		"RemoveRecipient": store.Backups.RemoveRecipient(ctx, nil, "far"),
	} {
		expect.Error(t, what, err, "locking keys and HSMs against changes by other nodes: "+injected)
	}
}
