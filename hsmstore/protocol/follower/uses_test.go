package follower_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/expect"
)

func TestUsesAreConfirmedWhicheverComesFirst(t *testing.T) {
	s := newSigner(t)

	s.sign(1, certificate(1))
	expect.ErrorIs(t, "the entries after the use", s.show(intentOf(1), closing(audit.KindDone, 1, 1), intentOf(2)), nil)
	s.sign(3, certificate(2))
	s.sign(5, certificate(3))
	expect.ErrorIs(t, "the entry before the use", s.show(closing(audit.KindDone, 3, 1)), nil)
	expect.Equal(t, "the waiting uses", s.position().Waiting, 1)
	expect.ErrorIs(t, "the last intent", s.show(intentOf(3), closing(audit.KindDone, 5, 1)), nil)

	s.expectMissing()
	p := s.position()
	expect.Equal(t, "the confirmed and the waiting uses, and the intents", []int{int(p.Confirmed), int(p.Waiting), len(p.Intents)},
		[]int{3, 0, 0})
}

func TestAnIntentMustAnnounceExactlyItsUse(t *testing.T) {
	set := func(at int, value []byte) func(*audit.Leaf) {
		return func(l *audit.Leaf) { l.Fields[at].Value = value }
	}
	for name, change := range map[string]func(*audit.Leaf){
		"another key":       set(0, make([]byte, 32)),
		"another message":   set(1, make([]byte, 32)),
		"another issuer":    set(2, make([]byte, 32)),
		"another serial":    set(3, []byte{9}),
		"another operation": func(l *audit.Leaf) { l.Op = audit.OpKeyProof },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSigner(t)
			s.sign(1, certificate(1))
			expect.ErrorIs(t, "the intent", s.show(intentOf(1, change)), nil)
			s.expectMissing("01")
		})
	}
}

func TestASignatureMustBeRecordedWithItsApproval(t *testing.T) {
	s := newSigner(t)
	asDigest := func(l *audit.Leaf) { l.Op = audit.OpDigest }
	approved := journal.Details{Kind: keyuse.KindDigest.String(), Digests: certificate(1).Digests, Approval: []byte("approval")}

	s.sign(1, approved)
	naming := func(l *audit.Leaf) {
		l.Fields = append(l.Fields, audit.Field{Tag: audit.TagApproval, Value: approved.Approval})
	}
	expect.ErrorIs(t, "an intent that names it", s.show(intentOf(1, asDigest, naming)), nil)
	s.expectMissing()

	s.sign(2, approved)
	expect.ErrorIs(t, "an intent that does not", s.show(intentOf(1, asDigest)), nil)
	s.expectMissing("")
}

func TestAClosedIntentExcusesNoFurtherUse(t *testing.T) {
	s := newSigner(t)
	s.sign(1, certificate(1))
	expect.ErrorIs(t, "its entries", s.show(intentOf(1), closing(audit.KindDone, 1, 1)), nil)

	s.sign(1, certificate(1))
	expect.ErrorIs(t, "the next round", s.show(), nil)
	s.expectMissing("01")
}

func TestASlowHSMMaySignAfterItsIntentIsClosed(t *testing.T) {
	s := newSigner(t)
	s.sign(1, certificate(1))
	expect.ErrorIs(t, "two attempts, and an orphan",
		s.show(intentOf(1), closing(audit.KindDone, 1, 2), intentOf(2), closing(audit.KindOrphan, 3, 1)), nil)

	s.sign(1, certificate(1))
	s.sign(3, certificate(2))
	expect.ErrorIs(t, "the next round", s.show(), nil)
	s.expectMissing()

	s.now = s.now.Add(time.Hour)
	expect.ErrorIs(t, "a round an hour later", s.show(), nil)
	expect.Equal(t, "the intents that are kept", len(s.position().Intents), 0)
}

func TestTheLogMustNotDenyASignature(t *testing.T) {
	s := newSigner(t)
	s.sign(1, certificate(1))
	expect.ErrorIs(t, "its intent", s.show(intentOf(1)), nil)
	expect.ErrorIs(t, "its failure", s.show(closing(audit.KindFailed, 1, 0)), nil)
	s.expectMissing("01")
}

func TestAUseBeyondTheEndOfTheLogIsMissingAndHidesNoOther(t *testing.T) {
	s := newSigner(t)
	s.sign(1000, certificate(9))
	s.sign(1, certificate(1))

	expect.ErrorIs(t, "a part of the log", s.showWith(protocol.Entries{}, intentOf(1), closing(audit.KindDone, 1, 1)), nil)
	expect.ErrorIs(t, "a further part", s.showWith(protocol.Entries{}), nil)
	s.expectMissing()

	expect.ErrorIs(t, "its end", s.show(), nil)
	expect.ErrorIs(t, "the next round", s.show(), nil)
	s.expectMissing("09")
	expect.Equal(t, "the confirmed uses", s.position().Confirmed, 1)
	expect.Equal(t, "the kind of the alarm", must(refusals.Read(s.folder)).History[0].Kind, "missing")
	expect.ErrorIs(t, "a CRL", follower.Stopped(s.folder, keyuse.KindCRL), nil)
	expect.ErrorIs(t, "a checkpoint", follower.Stopped(s.folder, keyuse.KindCheckpoint), nil)

	expect.Equal(t, "the acknowledged uses", len(must(follower.Acknowledge(s.folder))), 1)
	s.expectMissing()
}

func TestEntriesOfAnEarlierRoundAreNotRead(t *testing.T) {
	s := newSigner(t)
	stale := protocol.Entries{Round: s.position().Round, Complete: true}
	s.sign(1, certificate(1))
	expect.ErrorIs(t, "a round between", s.showWith(protocol.Entries{}), nil)

	expect.Equal(t, "whether they are read", must(follower.Follow(s.folder, stale, s.now)), false)
	s.expectMissing()
}

func TestUsesOfRootAndOfEarlierReleasesAreNotCompared(t *testing.T) {
	s := newSigner(t)
	byRoot := certificate(1)
	byRoot.ByRoot = true
	s.sign(0, byRoot)
	s.sign(0, journal.Details{})

	expect.ErrorIs(t, "a round", s.show(), nil)
	s.expectMissing()
}

func TestAJournalThatWasReplacedIsReadFromItsBeginning(t *testing.T) {
	s := newSigner(t)
	s.sign(1, certificate(1))
	s.sign(2, certificate(2))
	expect.ErrorIs(t, "their intents", s.show(intentOf(1), intentOf(2)), nil)

	s.newJournal()
	s.sign(0, certificate(3))
	expect.ErrorIs(t, "a round", s.show(), nil)
	s.expectMissing("03")
}

func TestOnlyARecoveryGivesUpWaitingUses(t *testing.T) {
	s := newSigner(t)
	s.sign(1, certificate(1))
	expect.ErrorIs(t, "a round", s.showWith(protocol.Entries{}), nil)

	expect.Error(t, "the server", follower.Start(s.folder, s.start(), follower.ByServer), "follows the audit log already")
	expect.ErrorIs(t, "an operator", follower.Start(s.folder, s.start(), follower.ByOperator), nil)
	expect.Equal(t, "the size and the waiting uses", []uint64{s.next(), s.position().Waiting}, []uint64{1, 1})

	malformed := s.start()
	malformed.Tree.Size = 1
	expect.Error(t, "a malformed tree", follower.Start(s.folder, malformed, follower.ByRecovery), "malformed")

	expect.ErrorIs(t, "a recovery", follower.Start(s.folder, s.start(), follower.ByRecovery), nil)
	expect.Equal(t, "the size after it", s.next(), 0)
	expect.ErrorIs(t, "other entries", s.show(audit.Event(audit.OpConfig, nil), audit.Event(audit.OpConfig, nil)), nil)
	s.expectMissing()
}

// tick lets the deadline pass.
func (s *signer) tick(w *follower.Watch, n int, serverRuns bool) {
	for range n {
		expect.ErrorIs(s.t, "Tick", w.Tick(serverRuns), nil)
	}
}

func TestAnOverdueUseStopsTheSignerUntilTheLogHasIt(t *testing.T) {
	for serverRuns, alarms := range map[bool]uint64{true: 1, false: 0} {
		s := newSigner(t)
		w := &follower.Watch{Folder: s.folder}
		s.tick(w, 2*follower.Ticks, serverRuns)

		s.sign(1, certificate(1))
		s.tick(w, follower.Ticks, serverRuns)
		expect.ErrorIs(t, "before the deadline", follower.Stopped(s.folder, keyuse.KindSSH), nil)
		s.tick(w, 2, serverRuns)
		expect.ErrorIs(t, "after the deadline", follower.Stopped(s.folder, keyuse.KindSSH), follower.ErrStopped)
		expect.Equal(t, "the alarms", must(refusals.Read(s.folder)).AlarmCount(), alarms)

		w = &follower.Watch{Folder: s.folder}
		s.tick(w, 1, serverRuns)
		expect.ErrorIs(t, "after a restart", follower.Stopped(s.folder, keyuse.KindSSH), follower.ErrStopped)

		expect.ErrorIs(t, "the intent", s.show(intentOf(1)), nil)
		expect.ErrorIs(t, "Resume", w.Resume(), nil)
		s.expectMissing()
	}
}

func TestUsesInAReplacedJournalAreNotOverdue(t *testing.T) {
	s := newSigner(t)
	w := &follower.Watch{Folder: s.folder}
	s.sign(1, certificate(1))
	s.sign(2, certificate(2))
	expect.ErrorIs(t, "the intents", s.show(intentOf(1), intentOf(2)), nil)
	s.tick(w, follower.Ticks+1, true)

	s.newJournal()
	s.sign(3, certificate(3))
	s.tick(w, follower.Ticks, true)
	s.expectMissing()
	s.tick(w, 1, true)
	expect.ErrorIs(t, "after its own deadline", follower.Stopped(s.folder, keyuse.KindCertificate), follower.ErrStopped)
}

func TestARecoveryDoesNotExcuseAUseUnderAnOldEntry(t *testing.T) {
	s := newSigner(t)
	s.sign(0, certificate(1))
	s.sign(1, certificate(2))

	expect.ErrorIs(t, "the recovery", follower.Start(s.folder, s.start(), follower.ByRecovery), nil)
	s.expectMissing("01")
}

func TestTheDeadlineHoldsWhileARoundHangs(t *testing.T) {
	s := newSigner(t)
	defer must(s.folder.Lock(statelog.LockName))()

	s.sign(0, certificate(1))
	s.tick(&follower.Watch{Folder: s.folder}, follower.Ticks+1, true)
	expect.ErrorIs(t, "after the deadline", follower.Stopped(s.folder, keyuse.KindCertificate), follower.ErrStopped)
	expect.Equal(t, "the alarms", must(refusals.Read(s.folder)).AlarmCount(), 1)
}

func TestABatchOfOCSPResponsesCoversOnlyItsNumber(t *testing.T) {
	s := newSigner(t)
	batch := intentOf(1, func(l *audit.Leaf) { l.Op = audit.OpOCSP })
	batch.Fields.Uint64(audit.TagBatch, 2)
	batch.Fields.Uint8(audit.TagMaxAttempts, 1)
	response := journal.Details{Kind: keyuse.KindOCSP.String(), Digests: make([]byte, 32)}

	s.sign(1, response)
	s.sign(1, response)
	expect.ErrorIs(t, "the intent", s.show(batch), nil)
	s.expectMissing()

	s.sign(1, response)
	expect.ErrorIs(t, "the next round", s.show(), nil)
	s.expectMissing("")
}

func TestARoundThatHasFailedIsRepeatedWithTheSameEntries(t *testing.T) {
	s := newSigner(t)
	revoke := revocation(audit.OpRevoke, 1, s.now, 0)

	// The round fails after its effects, when it reads the journals.
	unreadable := filepath.Join(s.folder.Journals(), "hsm-beta.journal")
	expect.ErrorIs(t, "a journal that leads nowhere", os.Symlink("nowhere", unreadable), nil)
	expect.ErrorIs(t, "the round", s.show(revoke), fs.ErrNotExist)
	expect.ErrorIs(t, "removing it", os.Remove(unreadable), nil)

	expect.ErrorIs(t, "no entries", s.show(), protocol.ErrSigner)
	expect.Error(t, "other entries", s.show(intentOf(1)), "has shown other entries")
	expect.ErrorIs(t, "the same entries, and more", s.show(revoke, intentOf(1)), nil)
}
