package hsmstore_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestKeysThatCannotBeRemovedAfterAFailureAreNamed(t *testing.T) {
	t.Parallel()
	const keysLeft = "could not be removed from HSM "

	t.Run("in a generation", func(t *testing.T) {
		s := newSimulated(t)
		first, second := documentKey("first", "m1"), documentKey("second", "m2")
		s.At(storetest.Step{Name: "entry key-generate event", Nth: 2}, storetest.Failing)
		s.Fail("m1: undo the generation", "m2: undo the generation")

		_, err := s.Store.Lifecycle.GenerateKeys(s.ctx, granting(first.Act(), second.Act()), first, second)

		expect.Error(t, "GenerateKeys", err, keysLeft+"m2")
		expect.Lacks(t, "the error, since the first key is recorded", fmt.Sprint(err), keysLeft+"m1")
	})

	for _, step := range []storetest.Step{{Name: "m1: open", Nth: 2}, {Name: "m1: destroy", Nth: 1}} {
		t.Run("in a genesis, at "+step.Name, func(t *testing.T) {
			s := emptySimulated(t, "m1", "m2")
			s.open()
			s.Fail("m2: generate")
			s.At(step, func() error { return errors.New("the second fault") })

			err := s.genesis()

			expect.Error(t, "Genesis", err, keysLeft+"m1")
			expect.Error(t, "Genesis", err, "the second fault")
		})
	}
}

func TestGenerationThatFailsAtItsSecondOriginLeavesNothing(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	before := s.Labels("m1")
	first, second := documentKey("first", "m1"), documentKey("second", "m2")
	s.Change("m2", func(token *storetest.Token) { token.Generates = "P-384" })

	_, err := s.Store.Lifecycle.GenerateKeys(s.ctx, granting(first.Act(), second.Act()), first, second)

	expect.Error(t, "GenerateKeys", err, `key "second" was generated as a different kind of key`)
	expect.Equal(t, "the objects on m1", s.Labels("m1"), before)
	s.expectInOrder()
}

// Only the process that has generated a key may remove it without an act, so it must not outlive the need for that.
func TestProcessThatGeneratedKeysEndsBeforeTheyAreUsed(t *testing.T) {
	t.Parallel()
	expectCeremonies := func(s *simulated, step, hsm string, want int) {
		s.Next(step, func() error {
			expect.Equal(t, "the ceremonies on "+hsm+" at "+step, s.Running(hsm, protocol.CeremonyCommand), want)
			return nil
		})
	}

	s := newSimulated(t)
	expectCeremonies(s, "m2: unwrap", "m1", 1) // the source of the copy
	must(s.generateKey(documentKey("new")))

	s = emptySimulated(t, "far")
	s.open()
	expectCeremonies(s, "entry genesis genesis", "far", 0)
	must(s.restore(restoration(t)))
}

func TestImportedKeyThatFailsItsProofIsDestroyed(t *testing.T) {
	t.Parallel()

	for fault, reason := range map[string]string{
		"no fault":              hsmstore.ErrImport.Error(),
		"m1: undo the import":   "; removing it: ",
		"entry key-state event": `recording that key "imported" is gone`,
	} {
		s := newSimulated(t)
		before := s.Labels("m1")
		s.Change("m1", func(token *storetest.Token) { token.SignsWrong = true })
		s.Fail(fault)

		expect.Error(t, "an import with "+fault, s.importKey(importSpec()), reason)

		s.expectSameAsRows()
		if fault == "no fault" {
			expect.Equal(t, "the state of the key", s.key("imported").State(), hsmstore.KeyDestroyed)
			expect.Equal(t, "the objects on the token", s.Labels("m1"), before)
		}
	}
}

func TestImportSessionIsFreeAgainAfterAFailedStart(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.Fail("m1: wrapping key")
	expect.Error(t, "the first session", errorOf(s.Store.Imports.BeginImport(s.ctx, "m1")), injected)

	terms, err := s.Store.Imports.BeginImportByID(s.ctx, "m1")
	expect.ErrorIs(t, "the second session", err, nil)
	defer func() { expect.ErrorIs(t, "closing the import", s.Store.Imports.CloseImport(), nil) }()

	for range 2 {
		expect.ErrorIs(t, "CheckImport", s.Store.Imports.CheckImport(terms.Session, importSpec()), nil)
	}
	expect.Equal(t, "the trials on the device", s.Count("m1: try an import"), 1)
}

func TestImportNeedsHSMsThatCanShareTheKey(t *testing.T) {
	t.Parallel()
	s := newSimulated(t, native("m2"))

	expect.Error(t, "an import", s.importKey(importSpec()), "HSM m2 replicates natively")
}

func TestExportChecksTheKeyBeforeAndAfterItsCeremony(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	const reason = "only a usable key can be exported"

	s.Next("m1: export", func() error { return s.Store.Lifecycle.Disable(s.ctx, "papers", "a test") })
	expect.Error(t, "Export of a key that is disabled meanwhile", s.export(exportOfPapers), reason)
	expect.Error(t, "Export of a disabled key", s.export(exportOfPapers), reason)

	expect.Equal(t, "the ceremonies", s.Count("m1: export"), 1)
	s.expectEntries(audit.OpKeyExport)
}

func TestGenesisIsSealedOnlyWithReadableStateLogs(t *testing.T) {
	t.Parallel()

	for _, hsm := range []string{"m2", "far"} {
		s := emptySimulated(t, "m1", "m2")
		s.open()
		damage(s.HSM(hsm).JournalPath + protocol.StateLogSuffix)

		expect.Error(t, "a genesis", s.createWithBackup(), hsm+".journal.mandates: line 1 is damaged")
	}
}

func TestRepeatedBackupOfAGenesisNeedsNoToken(t *testing.T) {
	t.Parallel()
	s := emptySimulated(t, "m1", "m2")
	s.open()
	must(s.createWithBackup())
	s.Always("far: open", storetest.Failing)

	err := s.Store.Bootstrap.BackUp(s.ctx, nil, []hsmstore.HSMConfig{s.HSM("far")}, []hsmstore.KeySpec{papersSpec})
	expect.ErrorIs(t, "BackUp", err, nil)
}

func TestGenesisAndRestoreNeedTheActsOfTheirOwnKeys(t *testing.T) {
	t.Parallel()
	s := emptySimulated(t, "far")
	s.open()
	r := restoration(t)
	entry := firstEntry(s.Store.Bootstrap.RestoreActs(r.Manifest))
	grant := granting(slices.DeleteFunc(slices.Clone(entry.Acts), func(act string) bool { return strings.Contains(act, "probe-far") })...)

	expect.ErrorIs(t, "Genesis", s.Store.Bootstrap.Genesis(s.ctx, granting("another act"), entry), quorum.ErrNotGranted)
	expect.ErrorIs(t, "Restore", s.Store.Bootstrap.Restore(s.ctx, grant, entry, r), quorum.ErrNotGranted)
	expect.Equal(t, "the ceremonies", s.Count("far: open"), 0)
}

func TestRestoreChecksWhatItIsGiven(t *testing.T) {
	t.Parallel()
	s := emptySimulated(t, "far")
	s.open()

	for reason, change := range map[string]func(*hsmstore.Restoration){
		"entry 0 of the predecessor": func(r *hsmstore.Restoration) { r.Genesis = nil },
		audit.ErrTampered.Error():    func(r *hsmstore.Restoration) { r.UserLists.Base.Quorum++ },
		"belongs to audit log":       func(r *hsmstore.Restoration) { r.Ledger[0]++ },
	} {
		r := restoration(t)
		change(&r)
		expect.Error(t, "Restore", s.restore(r), reason)
	}
}

func TestRestoreSaysWhyItsHSMNeverOpenedItsToken(t *testing.T) {
	t.Parallel()
	s := emptySimulated(t, "far")
	s.Always("far: start a worker", storetest.Failing)
	s.open(func(cfg *hsmstore.Config) {
		cfg.Enrolled = []hsmstore.HSMRecord{{Name: "far", Standing: hsmstore.StandingActive}}
		cfg.MayStartDown = true
	})

	expect.Error(t, "Restore", s.restore(restoration(t)), injected)
}
