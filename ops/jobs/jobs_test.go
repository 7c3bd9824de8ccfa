package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/ops/jobs"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
)

// database is a new database; the tests run with SQLite first, then with PostgreSQL.
var database func(testing.TB) string

func TestMain(m *testing.M) {
	os.Exit(pgcluster.RunTwice(m, func(ready, _ func(testing.TB) string) { database = ready }))
}

// node is a server's lower layers. On PostgreSQL each has connections of its own; SQLite has one writer, which both use.
type node struct {
	store  *tables.Store
	ledger *audit.Ledger
}

func nodes(t *testing.T) [2]node {
	t.Helper()

	url := database(t)
	open := func() node {
		store, err := tables.Open(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		ledger, err := audit.Open(t.Context(), store, audit.Options{Log: slog.New(slog.DiscardHandler), Shared: store.Shared()})
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() { defer close(done); _ = ledger.Run(ctx) }()
		t.Cleanup(func() { cancel(); <-done; store.Close() })

		return node{store, ledger}
	}

	a := open()
	if !a.store.Shared() {
		return [2]node{a, a}
	}

	return [2]node{a, open()}
}

func (n node) runner(name string, change func(*jobs.Config)) *jobs.Runner {
	cfg := jobs.Config{
		Ledger: n.ledger, Storage: n.store.Jobs(), Node: name, Log: slog.New(slog.DiscardHandler), Poll: 5 * time.Millisecond,
	}
	if change != nil {
		change(&cfg)
	}
	return jobs.New(cfg)
}

func run(t *testing.T, r *jobs.Runner) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = r.Run(ctx) }()
	stop = sync.OnceFunc(func() { cancel(); <-done })
	t.Cleanup(stop)
	return stop
}

func put(t *testing.T, n node, p ...audit.RowChange) {
	t.Helper()
	if err := n.ledger.Write(t.Context(), p...); err != nil {
		t.Fatal(err)
	}
}

// Two nodes do every job once, although each was asked for twice.
func TestOnce(t *testing.T) {
	const n = 60
	both := nodes(t)
	var mu sync.Mutex
	did, by := map[string]int{}, map[string]int{}
	all := make(chan struct{})

	var runners []*jobs.Runner
	for i, one := range both {
		name := fmt.Sprint("node-", i)
		r := one.runner(name, nil)
		r.Handle("count", jobs.Handler{Do: func(_ context.Context, j jobs.Job) error {
			mu.Lock()
			defer mu.Unlock()

			if string(j.Payload) != "for "+j.Key {
				t.Errorf("job %s has the payload %q", j.Key, j.Payload)
			}

			did[j.Key]++
			by[name]++

			if len(did) == n {
				select {
				case <-all:
				default:
					close(all)
				}
			}

			return nil
		}})

		runners = append(runners, r)
		run(t, r)
	}

	for i := range n {
		key := fmt.Sprint(i)
		p := runners[i%2].Put("count", key, []byte("for "+key))
		put(t, both[i%2], p)
		put(t, both[(i+1)%2], p)
	}

	<-all
	empty(t, runners[0])

	mu.Lock()
	defer mu.Unlock()

	for key, times := range did {
		if times != 1 {
			t.Errorf("job %s ran %d times", key, times)
		}
	}

	t.Log(by)
}

// empty waits until nothing waits.
func empty(t *testing.T, r *jobs.Runner) {
	t.Helper()
	await.Until(t, "no job waits", func() bool {
		counts, err := r.Counts(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return len(counts) == 0
	})
}

// A node that claims a job and dies keeps it until its lease expires; then another continues, and what the dead one still
// says is ignored.
func TestDeadNode(t *testing.T) {
	both := nodes(t)
	now := time.Now()
	r := both[1].runner("lives", nil)
	put(t, both[0], r.Put("work", "one", nil))
	due, err := both[0].store.Jobs().DueJobs(t.Context(), "work", now.Add(time.Minute), 10)
	if err != nil || len(due) != 1 {
		t.Fatalf("DueJobs = %v, %v; want one job", due, err)
	}

	taken, again := false, true
	lease := now.Add(300 * time.Millisecond)
	put(t, both[0], jobs.Claim{Job: due[0], Node: "dies", Until: lease, Taken: &taken})
	put(t, both[1], jobs.Claim{Job: due[0], Node: "lives", Until: lease, Taken: &again})
	if !taken || again {
		t.Fatalf("one took it: %v, the other too: %v", taken, again)
	}

	began := make(chan time.Time, 2)
	goOn := make(chan struct{})
	r.Handle("work", jobs.Handler{Do: func(_ context.Context, j jobs.Job) error {
		began <- time.Now()
		if j.Attempts != 2 || j.Claims != 2 {
			t.Errorf("got attempt %d and claim %d, want 2 and 2", j.Attempts, j.Claims)
		}
		<-goOn
		return nil
	}})

	run(t, r)
	if at := <-began; at.Before(lease) {
		t.Errorf("it ran %s before the lease ended", lease.Sub(at))
	}

	dead := due[0]
	dead.Claims++
	held := true
	put(t, both[0], jobs.Finish{Job: dead, At: now}, jobs.GiveUp{Job: dead, At: now}, jobs.Retry{Job: dead, At: now, RunAt: now},
		jobs.Renew{Job: dead, Until: now, Held: &held})
	if counts, err := r.Counts(t.Context()); err != nil || len(counts) != 1 || !counts[0].Active || held {
		t.Errorf("the dead node changed the job of the living one: %+v %v, held: %v", counts, err, held)
	}

	close(goOn)
	empty(t, r)
	if len(began) != 0 {
		t.Error("it ran once more")
	}
}

// A failing job is retried and finally marked as failed, together with whatever must commit with that.
func TestGiveUp(t *testing.T) {
	n := nodes(t)[0]
	var why string
	var r *jobs.Runner
	r = n.runner("one", func(c *jobs.Config) {
		c.GaveUp = func(j jobs.Job, w string) []audit.RowChange {
			why = w
			return []audit.RowChange{r.Put("told", j.Key, nil)}
		}
	})

	var attempts []int
	r.Handle("fails", jobs.Handler{
		MaxAttempts: 3, Wait: func(int) time.Duration { return time.Millisecond }, Do: func(_ context.Context, j jobs.Job) error {
			attempts = append(attempts, j.Attempts)
			if j.Attempts == 2 {
				panic("must not end the server")
			}
			return errors.New("no such\nhost")
		},
	})

	told := make(chan string, 1)
	r.Handle("told", jobs.Handler{Do: func(_ context.Context, j jobs.Job) error { told <- j.Key; return nil }})
	put(t, n, r.Put("fails", "x", nil))
	stop := run(t, r)
	key := <-told
	expect.Equal(t, "giving up: key of the job", key, "x")
	expect.Equal(t, "giving up: reason", why, "no such\uFFFDhost")

	stop()
	if fmt.Sprint(attempts) != "[1 2 3]" {
		t.Errorf("got the attempts %v, want [1 2 3]", attempts)
	}

	counts, err := r.Counts(t.Context())
	if err != nil || len(counts) != 1 || counts[0] != (jobs.Count{Kind: "fails", State: jobs.Failed, N: 1}) {
		t.Errorf("Counts = %+v, %v; want one failed job of the kind fails", counts, err)
	}

	put(t, n, jobs.Sweep{Done: time.Now(), Failed: time.Now().Add(time.Hour)})
	if counts, err := r.Counts(t.Context()); err != nil || len(counts) != 0 {
		t.Errorf("Counts after the sweep = %+v, %v; want none", counts, err)
	}
}

// A job that is asked for again while it runs runs once more; one that a stopping node
// gives back has not lost an attempt.
func TestAgain(t *testing.T) {
	n := nodes(t)[0]
	r := n.runner("one", nil)
	began, goOn := make(chan jobs.Job, 9), make(chan struct{})
	do := func(ctx context.Context, j jobs.Job) error {
		began <- j
		select {
		case <-goOn:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	r.Handle("push", jobs.Handler{Do: do})
	stop := run(t, r)
	put(t, n, r.Again("push", "crl", []byte("1")))
	<-began
	put(t, n, r.Again("push", "crl", []byte("2")))
	put(t, n, r.Again("push", "crl", []byte("3")))
	goOn <- struct{}{}
	if j := <-began; string(j.Payload) != "3" || j.Attempts != 1 {
		t.Errorf("payload %s, attempt %d", j.Payload, j.Attempts)
	}

	stop()
	next := n.runner("two", nil)
	next.Handle("push", jobs.Handler{Do: do})
	run(t, next)
	if j := <-began; j.Attempts != 1 || j.Claims != 3 {
		t.Errorf("after the stop: attempt %d, claim %d", j.Attempts, j.Claims)
	}

	close(goOn)
	empty(t, next)
}
