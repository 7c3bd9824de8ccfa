package health_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/ops/health"
	"chancery/test/kit/expect"
)

// database is a source that can fail, or hang whatever its context says.
type database struct {
	facts     *facts
	reads     int
	err       error
	hang      chan struct{}
	roundTrip time.Duration
}

func (d *database) Live(bool) health.Live { return d.facts.Live }

func (d *database) Probe(context.Context) health.Probed {
	time.Sleep(d.roundTrip)
	return health.Probed{Unwritten: d.err}
}

func (d *database) Stored(context.Context) (health.Stored, error) {
	d.reads++
	if d.hang != nil {
		<-d.hang
	}
	return d.facts.Stored, d.err
}

func newMonitor() (*health.Monitor, *database) {
	time.Sleep(time.Until(start.Add(year)))
	d := &database{facts: sound(year)}
	return health.New("n1", d), d
}

func TestOnlyReportReadsEveryTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := newMonitor()
		for range 20 {
			m.Recent(t.Context())
			time.Sleep(time.Second)
		}

		if d.reads != 2 {
			t.Errorf("anonymous callers caused %d reads in 20 s", d.reads)
		}

		d.facts.Recipients = nil
		expect.Equal(t, "the report: findings", found(m.Report(t.Context())), "no-backup backup")
	})
}

// What the database gave last is evaluated at the present time.
func TestDatabaseAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := newMonitor()
		m.Report(t.Context())
		d.err = audit.ErrUnavailable
		time.Sleep(day)
		expect.Equal(t, "the report: findings", found(m.Report(t.Context())),
			"database database!, crl-old root.crl!, crl-old issuing.crl!")
		if f := m.Unready(t.Context()); f == nil || f.Part != "ledger" {
			t.Errorf("Unready = %+v, want the ledger", f)
		}
	})
}

func TestFactsAreReadUnasked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := newMonitor()
		m.Report(t.Context())
		d.facts.Recipients = nil
		go func() { _ = m.Run(t.Context()) }()
		time.Sleep(time.Minute + time.Second)
		synctest.Wait()
		d.err = audit.ErrUnavailable
		expect.Contains(t, "the report: findings", found(m.Report(t.Context())), "no-backup backup")
	})
}

func TestRestoreIsNotOKWithoutFacts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := newMonitor()
		d.err = audit.ErrUnavailable
		expect.Equal(t, "the report: findings", found(m.Report(t.Context())), "database database!, backup-pending backup")
	})
}

func TestDatabaseHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := newMonitor()
		d.hang = make(chan struct{})
		began := time.Now()
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() {
				for range 3 {
					if got := found(m.Report(t.Context())); !strings.HasPrefix(got, "database database!") {
						t.Errorf("the findings are %q, want the database first", got)
					}
				}
			})
		}

		callers.Wait()
		synctest.Wait()
		if took := time.Since(began); took > 5*time.Second || d.reads != 1 {
			t.Errorf("%d reads in %v", d.reads, took)
		}

		close(d.hang)
		synctest.Wait()
		expect.Equal(t, "the report afterwards: findings", found(m.Report(t.Context())), "")
	})
}

// A reading takes dozens of round trips, but the test write only one.
func TestDistantDatabaseIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := newMonitor()
		d.roundTrip = 200 * time.Millisecond
		d.hang = make(chan struct{})
		time.AfterFunc(7*time.Second, func() { close(d.hang) })

		expect.Equal(t, "the report: findings", found(m.Report(t.Context())), "")
	})
}
