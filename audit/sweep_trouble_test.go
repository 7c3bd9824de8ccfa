package audit_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit/integrity"
)

// failingQuery lets one query of a database fail, and counts how often it has.
type failingQuery struct {
	database integrity.Snapshotter
	replace  func(*integrity.Source, *failingQuery)
	fixed    atomic.Bool
	failures atomic.Int64
}

func (q *failingQuery) Snapshot(ctx context.Context, fn func(integrity.Source) error) error {
	return q.database.Snapshot(ctx, func(src integrity.Source) error {
		if !q.fixed.Load() {
			q.replace(&src, q)
		}
		return fn(src)
	})
}

func (q *failingQuery) fail() error {
	q.failures.Add(1)
	return errors.New("the query timed out")
}

// failingBeyond fails in a query that only the round makes.
type failingBeyond struct {
	integrity.LedgerReader
	query *failingQuery
}

func (r failingBeyond) Beyond(context.Context, uint64) (int, string, error) {
	return 0, "", r.query.fail()
}

// failingIssuers fails in a query that every step makes.
type failingIssuers struct {
	integrity.CertificateReader
	query *failingQuery
}

func (r failingIssuers) IssuerRows(context.Context, func(integrity.IssuerRow) error) error {
	return r.query.fail()
}

// failingCheckpoint fails in a query that a pass makes in its last step, after the entries.
type failingCheckpoint struct {
	integrity.RangeReader
	query *failingQuery
}

func (r failingCheckpoint) LastCheckpoint(context.Context) (string, error) {
	return "", r.query.fail()
}

// failingPolicies fails in a query that the front makes at the head.
type failingPolicies struct {
	integrity.ApprovalReader
	query *failingQuery
}

func (r failingPolicies) PolicyRows(context.Context, func(integrity.PolicyRow) error) error {
	return r.query.fail()
}

// failingCRLs fails in a query of the periodic check. It spares the round, which makes the same query after Beyond.
type failingCRLs struct {
	integrity.LedgerReader
	integrity.RevocationReader
	query   *failingQuery
	inRound bool
}

func (r *failingCRLs) Beyond(ctx context.Context, size uint64) (int, string, error) {
	r.inRound = true
	return r.LedgerReader.Beyond(ctx, size)
}

func (r *failingCRLs) CRLRows(ctx context.Context, fn func(integrity.CRLRow) error) error {
	if r.inRound {
		return r.RevocationReader.CRLRows(ctx, fn)
	}
	return r.query.fail()
}

// A job of the sweeper that keeps failing raises an alarm even if the others can read. The alarm ends when the problem does.
func TestSweeperReportsAJobThatCannotRead(t *testing.T) {
	for name, replace := range map[string]func(*integrity.Source, *failingQuery){
		"the last step": func(src *integrity.Source, q *failingQuery) { src.Ranges = failingCheckpoint{src.Ranges, q} },
		"every step":    func(src *integrity.Source, q *failingQuery) { src.Certificates = failingIssuers{src.Certificates, q} },
		"the policies":  func(src *integrity.Source, q *failingQuery) { src.Approvals = failingPolicies{src.Approvals, q} },
		"the rows":      func(src *integrity.Source, q *failingQuery) { src.Ledger = failingBeyond{src.Ledger, q} },
		"the check": func(src *integrity.Source, q *failingQuery) {
			failing := &failingCRLs{LedgerReader: src.Ledger, RevocationReader: src.Revocations, query: q}
			src.Ledger, src.Revocations = failing, failing
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			b := newLedger(t)
			b.fill(5)
			b.checkpoint()
			query := &failingQuery{database: b.db, replace: replace}
			options := integrity.SweepOptions{Every: 20 * time.Millisecond, Chunk: 4} // a pass takes several steps
			s := b.runSweeper(integrity.NewSweeper(b.ledger, query, options))
			alarmed := func() bool {
				return slices.ContainsFunc(s.State().Alarms, func(a integrity.Alarm) bool { return a.Promise == "sweep" })
			}
			awaitFailures := func() {
				enough := query.failures.Load() + 4
				b.await("the query has failed a few times", func() bool { return query.failures.Load() >= enough })
			}

			awaitFailures()
			if alarmed() {
				t.Errorf("alarms at once: %v", s.State().Alarms)
			}

			b.ahead.Store(int64(10 * time.Minute))
			awaitFailures()
			if !alarmed() || b.ledger.Broken() != nil {
				t.Errorf("after ten minutes: alarms %v, ledger %v; want an alarm and an open ledger", s.State().Alarms, b.ledger.Broken())
			}

			query.fixed.Store(true)
			b.await("the alarm has ended", func() bool { return !alarmed() })
		})
	}
}

func reportsLateRound(s *integrity.Sweeper) bool {
	return slices.ContainsFunc(s.State().Alarms, func(a integrity.Alarm) bool { return strings.Contains(a.What, "overdue") })
}

// A round that does not end raises an alarm, also if no job has been unable to read for long. The end of a round clears it.
func TestSweeperReportsALateRound(t *testing.T) {
	b := newLedger(t)
	b.fill(5)
	b.checkpoint()
	failAtTheEnd := func(src *integrity.Source, q *failingQuery) { src.Ledger = failingBeyond{src.Ledger, q} }
	query := &failingQuery{database: b.db, replace: failAtTheEnd}
	s := b.runSweeper(integrity.NewSweeper(b.ledger, query, integrity.SweepOptions{Every: 20 * time.Millisecond, Round: time.Minute}))

	b.await("a round has failed", func() bool { return query.failures.Load() > 0 })
	b.ahead.Store(int64(3 * time.Minute))
	b.await("the round is reported as late", func() bool { return reportsLateRound(s) })
	if err := b.ledger.Broken(); err != nil {
		t.Errorf("the ledger is closed: %v; want it open", err)
	}

	query.fixed.Store(true)
	b.await("the alarm has ended", func() bool { return !reportsLateRound(s) })
}

// busyDatabase gets new entries before each snapshot, once it is busy.
type busyDatabase struct {
	bench *bench
	busy  atomic.Bool
}

func (d *busyDatabase) Snapshot(ctx context.Context, fn func(integrity.Source) error) error {
	if d.busy.Load() {
		d.bench.fill(2)
	}
	return d.bench.db.Snapshot(ctx, fn)
}

// A check that never catches up with the writers leaves the round no turn, and must not hide that.
func TestSweeperReportsALateRoundWithinACheck(t *testing.T) {
	b := newLedger(t)
	b.checkpoint()
	database := &busyDatabase{bench: b}
	options := integrity.SweepOptions{Every: 20 * time.Millisecond, Chunk: 1, Round: time.Minute}
	s := b.runSweeper(integrity.NewSweeper(b.ledger, database, options))
	b.await("the front has been at the head", func() bool { return !s.State().At.IsZero() })

	behind := b.ledger.Head().Size + 5
	database.busy.Store(true)
	b.await("the front follows the new entries", func() bool { return s.State().Swept >= behind })

	b.ahead.Store(int64(3 * time.Minute))
	b.await("the round is reported as late", func() bool { return reportsLateRound(s) })
}
