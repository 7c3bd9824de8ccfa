package hsmstore_test

import (
	"crypto/sha256"
	"os"
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/journal"
	"chancery/test/kit/expect"
)

// leaveOpen writes the intent of a digest that no operation of the store knows, as after a crash.
func (s *simulated) leaveOpen(ledger *audit.Ledger, attempts uint8) uint64 {
	request := digestRequest()
	intent := audit.Intent{Op: request.Op, Key: s.key("papers").SPKIHash(), TBSHash: sha256.Sum256(request.Message), MaxAttempts: attempts}
	opened, err := ledger.Begin(s.ctx, intent)
	must(err)
	return opened.Index
}

func TestReconcileSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.leaveOpen(s.Ledger, 3)
		return s, func() error {
			_, err := s.Store.Reconcile(s.ctx)
			if err != nil {
				expect.Error(t, "Run after that", s.Store.Run(cancelled()), "before it is reconciled")
				s.hooks().Sweep(s.ctx)
			}
			return err
		}
	}}.run(t)
}

func TestKeptIntentStaysOpenUntilItsResumptionFails(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	kept := s.leaveOpen(s.Ledger, 3)
	other := s.leaveOpen(s.Ledger, 3)
	const unknown = 1000

	n, err := s.Store.Reconcile(s.ctx, kept, unknown)
	expect.ErrorIs(t, "Reconcile", err, nil)
	expect.Equal(t, "the intents that were closed", n, 1)
	expect.Equal(t, "the end of the other intent", s.DB.Closing(other), audit.KindOrphan)

	s.Fail("read the open intents")
	expect.Error(t, "Resume without the database", errorOf(s.Store.Resume(s.ctx, kept, nil)), injected)
	expect.ErrorIs(t, "Resume of no intent", errorOf(s.Store.Resume(s.ctx, unknown, nil)), hsmstore.ErrUsed)
	expect.ErrorIs(t, "Resume of another message", errorOf(s.Store.Resume(s.ctx, kept, nil)), hsmstore.ErrOtherMessage)

	s.hooks().Sweep(s.ctx)
	s.expectLog(`msg="intents left open by failed operations are closed" count=1`)
	s.expectInOrder()
}

func TestResumedIntentCountsTheAttemptsInTheJournals(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	resume := func(allowed uint8) (*hsmstore.Operation, error) {
		intent := s.leaveOpen(s.Ledger, allowed)
		use := journal.Record{Kind: journal.KindIntent, Key: s.key("papers").SPKIHash(), Number: intent}
		must(os.WriteFile(s.HSM("m2").JournalPath, makeJournal("serial-m2", use, use), 0o600))
		return s.Store.Resume(s.ctx, intent, digestRequest().Message)
	}

	expect.Error(t, "Resume without an attempt left", errorOf(resume(2)), "it was already tried 2 times")

	op, err := resume(3)
	must(err)
	expect.Equal(t, "the attempts so far", op.Attempts(), []audit.Attempt{{HSM: "m2", Count: 2}})
	must(op.Close())

	must(os.Symlink(s.HSM("m1").JournalPath, s.HSM("m1").JournalPath))
	expect.Error(t, "Resume with a journal that cannot be read", errorOf(resume(3)), "reading worker journal")

	s.hooks().Sweep(s.ctx)
	s.expectInOrder()
}

func TestIntentsOfABackupsProofsAreLeftAloneWhileItRuns(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.designate("far")
	s.Next("far: prove", func() error {
		s.hooks().Sweep(s.ctx)
		return nil
	})

	expect.ErrorIs(t, "Backup", s.backUp("far"), nil)
	expect.Lacks(t, "the log", s.Log.String(), "intents left open")
}
