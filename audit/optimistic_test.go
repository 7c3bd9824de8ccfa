package audit_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"chancery/acme"
	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

func certificateIntent(serial int) audit.Intent {
	in := intent(serial)
	in.Op = audit.OpCertificate
	in.Issuer = [32]byte{7}
	in.Serial = fmt.Append(nil, serial)
	return in
}

func (n *node) journalText() string { return string(must(os.ReadFile(n.journal.Path()))) }

func (n *node) expectNoLoss(t *testing.T) {
	t.Helper()
	loss := must(audit.FindLoss(t.Context(), n.db, n.journal, audit.AnchorFile{}, 0, nil))
	expect.Equal(t, "the number of lost serials", len(loss.Serials), 0)
	expect.Equal(t, "the size that the journal knows", loss.Known, loss.Size)
	expect.Equal(t, "the entries in common", loss.Common, loss.Size)
}

// A recovery would otherwise revoke a certificate that the database has, at another index.
func TestBatchOnAStaleHeadIsRepeatedAndNotLost(t *testing.T) {
	_, all := nodes(t, "a", "b")
	a, b := all[0], all[1]
	a.operations(t, 1, 1)

	// Once a second, the node polls the head and is then not stale.
	serial := 0
	await.Until(t, "a batch is refused", func() bool {
		b.operations(t, 1, 1)
		serial++
		must(a.ledger.Begin(t.Context(), certificateIntent(serial)))
		return strings.Contains(a.journalText(), " void ")
	})
	a.expectNoLoss(t)
}

func TestItemThatTheCommitRefusesIsNotLost(t *testing.T) {
	_, all := nodes(t, "a")
	a := all[0]
	a.operations(t, 1, 1)

	_, err := a.ledger.Begin(t.Context(), certificateIntent(1), acme.UpdateContact{ID: "nobody"})
	expect.ErrorIs(t, "Begin", err, audit.ErrConflict)
	expect.Equal(t, "whether the journal has voided a batch", strings.Contains(a.journalText(), " void "), true)
	expect.Equal(t, "the size of the audit log", must(a.db.Head(t.Context())).Size, 3)
	a.expectNoLoss(t)
}

// A recovery repeats a revocation from its line, so a crash must not leave the line of a revocation that was refused.
func TestRefusedEventReachesNoJournal(t *testing.T) {
	_, all := nodes(t, "a")
	a := all[0]
	a.operations(t, 1, 1)
	before := a.journalText()

	_, err := a.ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil), acme.UpdateContact{ID: "nobody"})
	expect.ErrorIs(t, "Append", err, audit.ErrConflict)
	expect.Equal(t, "the journal", a.journalText(), before)
}

func TestNoIntentFollowsAnEntryThatItsNodeHasNotSeen(t *testing.T) {
	_, all := nodes(t, "a", "b")
	a, b := all[0], all[1]
	a.operations(t, 1, 1)

	var disabled atomic.Bool
	a.ledger.OnForeign(func(uint64, audit.Leaf) { disabled.Store(true) })
	errDisabled := errors.New("the key is disabled")
	in := intent(1)
	in.Precondition = func() error {
		if disabled.Load() {
			return errDisabled
		}
		return nil
	}

	must(b.ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil)))
	_, err := a.ledger.Begin(t.Context(), in)
	expect.ErrorIs(t, "Begin", err, errDisabled)
}

func TestEntriesOfAnotherNodeConfirmNoBatchThatACrashHasLeft(t *testing.T) {
	bench, all := nodes(t, "a", "b")
	a, b := all[0], all[1]
	a.operations(t, 1, 1)
	path := a.journal.Path()
	a.close()

	uncommitted := fmt.Appendf(must(os.ReadFile(path)), "3 3 %064x - -\n", 1)
	must(0, os.WriteFile(path, uncommitted, 0o600))
	must(b.ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil)))

	a.open(t, bench)
	a.operations(t, 1, 1)
	a.close()

	a.open(t, bench) // it compares the journal with the database
	a.expectNoLoss(t)
}

func TestStartKeepsTheLinesOfALastBatchThatWasCommitted(t *testing.T) {
	bench, all := nodes(t, "a")
	a := all[0]
	a.operations(t, 1, 1)
	path, beforeStop := a.journal.Path(), a.journalText()
	a.close()

	must(0, os.WriteFile(path, []byte(beforeStop), 0o600)) // as after a crash
	a.open(t, bench)
	expect.Equal(t, "the journal", a.journalText(), beforeStop)
}

func TestFailedSyncOfARefusedBatchClosesTheAuditLog(t *testing.T) {
	_, all := nodes(t, "a")
	a := all[0]
	a.operations(t, 1, 1)

	reader, unsyncable, err := os.Pipe()
	must(0, err)
	defer reader.Close()
	must(0, audit.ReplaceFileForTest(a.journal, unsyncable))

	_, err = a.ledger.Begin(t.Context(), certificateIntent(1), acme.UpdateContact{ID: "nobody"})
	expect.ErrorIs(t, "Begin", err, audit.ErrDisk)
	expect.ErrorIs(t, "Broken", a.ledger.Broken(), audit.ErrDisk)
}

// lostAnswer is storage that loses the answer to one COMMIT, and lets the test act before the node has found out the outcome.
type lostAnswer struct {
	*tables.Store
	meanwhile atomic.Pointer[func()]
	forges    atomic.Bool // changes the entries that are read
}

func (s *lostAnswer) Update(ctx context.Context, fn func(audit.Tx) error) error {
	if err := s.Store.Update(ctx, fn); err != nil {
		return err
	}

	if act := s.meanwhile.Swap(nil); act != nil {
		(*act)()
		return audit.ErrUncertain
	}
	return nil
}

func (s *lostAnswer) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	return s.Store.Leaves(ctx, from, to, func(index uint64, leaf []byte) error {
		if s.forges.Load() && index > from {
			leaf = []byte("forged")
		}
		return fn(index, leaf)
	})
}

func TestCommitInDoubtIsFoundOnlyUnderTheAuthenticHead(t *testing.T) {
	for forges, want := range map[bool]error{false: nil, true: audit.ErrTampered} {
		bench, all := nodes(t, "a", "b")
		a, b := all[0], all[1]
		storage := &lostAnswer{}
		a.close()
		a.wrap = func(db *tables.Store) audit.Storage {
			storage.Store = db
			return storage
		}
		a.open(t, bench)

		storage.meanwhile.Store(new(func() {
			must(b.ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil)))
			storage.forges.Store(forges)
		}))
		_, err := a.ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil))
		expect.ErrorIs(t, fmt.Sprint("Append with forged entries = ", forges), err, want)
	}
}
