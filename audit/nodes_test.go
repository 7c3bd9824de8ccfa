package audit_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// node is one of several processes on one PostgreSQL.
type node struct {
	name    string
	db      *tables.Store
	ledger  *audit.Ledger
	journal *audit.Journal
	ended   chan error
	stop    context.CancelFunc
	wrap    func(*tables.Store) audit.Storage // optional
}

// nodes makes a ledger and opens it as several nodes.
func nodes(t *testing.T, names ...string) (*bench, []*node) {
	t.Helper()

	b := newLedger(t)
	if strings.HasPrefix(b.url, "sqlite:") {
		t.Skip("several nodes need PostgreSQL")
	}

	b.stop()
	var out []*node
	for _, name := range names {
		n := &node{name: name}
		n.open(t, b)
		t.Cleanup(n.close)
		out = append(out, n)
	}

	return b, out
}

func (n *node) open(t *testing.T, b *bench) {
	t.Helper()

	ctx := context.Background()
	var err error
	if n.db, err = tables.Open(ctx, b.url); err != nil {
		t.Fatal(err)
	}

	if err := n.db.LockNode(ctx, n.name); err != nil {
		t.Fatal(err)
	}
	if n.journal, err = audit.OpenJournal(b.path("journal-" + n.name)); err != nil {
		t.Fatal(err)
	}

	var storage audit.Storage = n.db
	if n.wrap != nil {
		storage = n.wrap(n.db)
	}
	n.ledger, err = audit.Open(ctx, storage,
		audit.Options{Node: n.name, Build: "test", Journal: n.journal, Shared: true, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	run, stop := context.WithCancel(ctx)
	n.stop, n.ended = stop, make(chan error, 1)
	go func() { n.ended <- n.ledger.Run(run) }()
}

func (n *node) close() {
	if n.db == nil {
		return
	}
	n.stop()
	<-n.ended
	n.journal.Close()
	n.db.Close()
	n.db = nil
}

func (n *node) operations(t *testing.T, count, callers int) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for i := next.Add(1); i <= int64(count); i = next.Add(1) {
				o, err := n.ledger.Begin(context.Background(), intent(int(i)))
				if err == nil {
					_, err = n.ledger.Done(context.Background(), o,
						audit.Done{Signature: [32]byte{1}, Artefact: [32]byte{2}, Attempts: []audit.Attempt{{HSM: "alpha", Count: 1}}})
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// A node that hangs within a transaction has the lock on the head row: the others wait for
// it for some seconds, not until its connection is found dead.
func TestNodeHangs(t *testing.T) {
	tier.Alone(t)

	_, all := nodes(t, "a", "b")
	held, release, ended := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- all[0].db.Update(context.Background(), func(tx audit.Tx) error {
			_, err := tx.Head()
			close(held)
			<-release
			return err
		})
	}()

	<-held
	began := time.Now()
	all[1].operations(t, 1, 1)
	await.Within(t, "writing beside a node that hangs", time.Since(began), 20*time.Second)
	close(release)
	if err := <-ended; !errors.Is(err, audit.ErrUnavailable) && !errors.Is(err, audit.ErrUncertain) {
		t.Errorf("node a wrote behind node b: %v", err)
	}
	all[0].operations(t, 1, 1)
}

// Nodes that write at the same time make one ledger, each hears of what the others wrote
// once and in order, and the journal of each knows all of it.
func TestNodes(t *testing.T) {
	b, all := nodes(t, "a", "b", "c")
	const each = 150
	heard := make([][]uint64, len(all))
	for i, n := range all {
		n.ledger.OnForeign(func(index uint64, _ audit.Leaf) { heard[i] = append(heard[i], index) })
	}

	var wg sync.WaitGroup
	for _, n := range all {
		wg.Go(func() { n.operations(t, each, 8) })
	}
	wg.Wait()

	for i, n := range all { // an empty write brings a node up to date
		if err := n.ledger.Write(context.Background()); err != nil {
			t.Fatal(err)
		}
		if got := n.ledger.Head().Size; got != 1+2*each*uint64(len(all)) {
			t.Errorf("node %s knows %d entries", n.name, got)
		}

		n.close() // its sequencer has ended: what it heard may be read
		if len(heard[i]) != 2*each*(len(all)-1) {
			t.Errorf("node %s heard of %d entries of others, want %d", n.name, len(heard[i]), 2*each*(len(all)-1))
		}

		for j := 1; j < len(heard[i]); j++ {
			if heard[i][j] <= heard[i][j-1] {
				t.Fatalf("node %s heard of entry %d after %d", n.name, heard[i][j], heard[i][j-1])
			}
		}
	}

	if _, err := b.verify(); err != nil {
		t.Error(err)
	}

	for _, n := range all {
		j, err := audit.OpenJournal(b.path("journal-" + n.name))
		if err != nil {
			t.Fatal(err)
		}
		if want := 1 + 2*each*uint64(len(all)); j.Base() != want {
			t.Errorf("the journal of node %s knows %d entries, want %d", n.name, j.Base(), want)
		}
		j.Close()
		n.open(t, b) // it is compared with the database again
	}
}

// What another node wrote is known before an intent is in the ledger after it.
func TestStillAsked(t *testing.T) {
	_, all := nodes(t, "a", "b")
	a, b := all[0], all[1]
	var disabled atomic.Bool
	b.ledger.OnForeign(func(_ uint64, l audit.Leaf) {
		if l.Op == audit.OpKeyState {
			disabled.Store(true)
		}
	})

	in := intent(1)
	in.Precondition = func() error {
		if disabled.Load() {
			return errors.New("the key is disabled")
		}
		return nil
	}

	o, err := b.ledger.Begin(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.ledger.Failed(t.Context(), o, "test", nil); err != nil {
		t.Fatal(err)
	}

	var f audit.Fields
	f.Text(audit.TagState, "disabled")
	if _, err := a.ledger.Append(t.Context(), audit.Event(audit.OpKeyState, f)); err != nil {
		t.Fatal(err)
	}

	size := a.ledger.Head().Size
	_, err = b.ledger.Begin(t.Context(), in)
	expect.Error(t, "an intent after the entry that forbids it", err, "the key is disabled")
	if err := a.ledger.Write(t.Context()); err != nil || a.ledger.Head().Size != size {
		t.Errorf("the refused intent is on the ledger: %d entries, %v", a.ledger.Head().Size, err)
	}
}

// The intents of a node that died are found by another, and not those of one that lives.
func TestAbandoned(t *testing.T) {
	bench, all := nodes(t, "a", "b")
	a, b := all[0], all[1]
	o, err := a.ledger.Begin(t.Context(), intent(1))
	if err != nil {
		t.Fatal(err)
	}

	found := func() (left []audit.Left) {
		t.Helper()

		if err := b.ledger.Abandoned(t.Context(), func(l audit.Left) error {
			left = append(left, l)
			for _, o := range l.Intents {
				if _, err := b.ledger.Orphan(t.Context(), o, "its node died", nil); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}

		return left
	}

	if left := found(); len(left) != 0 {
		t.Fatalf("a node that lives was taken for dead: %v", left)
	}

	a.close()
	var left []audit.Left
	await.Until(t, "the end of node a's session, which PostgreSQL notices a moment after it is closed", func() bool {
		left = found()
		return left != nil
	})
	if len(left) != 1 || left[0].Node != "a" || len(left[0].Intents) != 1 || left[0].Intents[0].Index != o.Index {
		t.Fatalf("left open: %v", left)
	}
	if left := found(); len(left) != 0 {
		t.Errorf("still left open: %v", left)
	}

	a.open(t, bench)
	if open, err := a.ledger.OpenIntents(t.Context()); err != nil || len(open) != 0 {
		t.Errorf("node a finds %v open, %v", open, err)
	}
}

// An entry that claims to be of the node that reads it closes the ledger, also on a node
// that writes nothing.
func TestForgedForeignEntry(t *testing.T) {
	bench, all := nodes(t, "a")
	a := all[0]
	forger := &node{name: "a"} // without the lock of a
	ctx := context.Background()
	var err error
	if forger.db, err = tables.Open(ctx, bench.url); err != nil {
		t.Fatal(err)
	}

	if forger.journal, err = audit.OpenJournal(bench.path("journal-forger")); err != nil {
		t.Fatal(err)
	}
	if forger.ledger, err = audit.Open(ctx, forger.db,
		audit.Options{Node: "a", Journal: forger.journal, Shared: true, Log: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}

	run, stop := context.WithCancel(ctx)
	forger.stop, forger.ended = stop, make(chan error, 1)
	go func() { forger.ended <- forger.ledger.Run(run) }()
	t.Cleanup(forger.close)

	if _, err := forger.ledger.Begin(ctx, intent(7)); err != nil {
		t.Fatal(err)
	}

	err = <-a.ended // on its own: it writes nothing
	a.ended <- err
	if !errors.Is(err, audit.ErrTampered) || !errors.Is(a.ledger.Broken(), audit.ErrTampered) {
		t.Errorf("Run ended with %v", err)
	}
}

// changeRows runs statements on the PostgreSQL database of b, as somebody with all rights.
func (b *bench) changeRows(statements string) {
	raw := must(sql.Open("pgx", b.url))
	defer raw.Close()
	const unlock = "GRANT UPDATE, DELETE ON ledger_leaf TO CURRENT_USER; ALTER TABLE ledger_leaf DISABLE TRIGGER USER; "
	const lock = "; REVOKE UPDATE, DELETE ON ledger_leaf FROM CURRENT_USER; ALTER TABLE ledger_leaf ENABLE TRIGGER USER"
	must(raw.Exec(unlock + statements + lock))
}

// A recent entry that was changed is not taken for a failover: the ledger closes.
func TestCheckpointerFindsTampering(t *testing.T) {
	for name, change := range map[string]string{
		"changed": `UPDATE ledger_leaf SET leaf = overlay(leaf placing '\x0102' from 61) WHERE idx = 7`,
		"removed": "DELETE FROM ledger_leaf WHERE idx = 7",
	} {
		t.Run(name, func(t *testing.T) {
			b, all := nodes(t, "a")
			a := all[0]
			a.operations(t, 10, 1)
			b.changeRows(change)

			err := audit.NewCheckpointer(a.ledger, a.db, b.signer, "").Sign(t.Context())
			if !errors.Is(err, audit.ErrTampered) || errors.Is(err, audit.ErrLost) {
				t.Fatalf("Sign: %v", err)
			}
			if _, err := a.ledger.Begin(t.Context(), intent(1)); !errors.Is(err, audit.ErrTampered) {
				t.Errorf("Begin: %v", err)
			}
		})
	}
}

// countedSnapshots counts the steps of a sweeper, and lets a test pause it.
type countedSnapshots struct {
	*tables.Store
	paused sync.Mutex
	ended  atomic.Int64
}

func (c *countedSnapshots) Snapshot(ctx context.Context, fn func(integrity.Source) error) error {
	c.paused.Lock()
	defer c.paused.Unlock()
	defer c.ended.Add(1)
	return c.Store.Snapshot(ctx, fn)
}

// A sweeper that sees a failover before the sequencer's poll does must not halt the ledger, or the server would stay up.
func TestSweeperLeavesAFailoverToTheSequencer(t *testing.T) {
	for name, since := range map[string]int{"the head is behind": 0, "another node has written on": 7} {
		t.Run(name, func(t *testing.T) {
			b, all := nodes(t, "a")
			a := all[0]
			b.changeRows("CREATE TABLE standby AS SELECT * FROM ledger_head")
			a.operations(t, 5, 1)
			a.stop()             // so that the sweeper is first
			a.ended <- <-a.ended // for close

			steps := &countedSnapshots{Store: a.db}
			s := integrity.NewSweeper(a.ledger, steps, integrity.SweepOptions{Every: 5 * time.Millisecond})
			run, stop := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() { must(0, s.Run(run)) })
			defer wg.Wait()
			defer stop()

			b.await("all is read", func() bool { return s.State().Swept == a.ledger.Head().Size })
			steps.paused.Lock()
			resume := sync.OnceFunc(steps.paused.Unlock)
			defer resume()

			b.changeRows(`DELETE FROM ledger_leaf WHERE idx >= (SELECT size FROM standby);
				UPDATE ledger_head SET (size, nodes) = (SELECT size, nodes FROM standby)`)
			other := &node{name: "b"}
			other.open(t, b)
			t.Cleanup(other.close)

			other.operations(t, since, 1)
			enough := steps.ended.Load() + 6
			resume()
			b.await("the sweeper has seen it", func() bool { return steps.ended.Load() >= enough || a.ledger.Broken() != nil })
			if err := a.ledger.Broken(); err != nil {
				t.Errorf("the sweeper closed the ledger: %v", err)
			}
		})
	}
}

// zombie holds the first transaction that begins an intent open before its COMMIT, as the backend of a killed server does.
type zombie struct {
	*tables.Store
	in, out chan struct{}
}

func (z zombie) Update(ctx context.Context, fn func(audit.Tx) error) error {
	return z.Store.Update(ctx, func(tx audit.Tx) error {
		err := fn(tx)
		close(z.in)
		<-z.out
		return err
	})
}

// A server is started again at once after kill -9, while the backend of the old one still
// commits: it waits for that, and only then looks for what is open.
//
// Threat AUD-12 (audit log and deployment): A crashed server's database session commits after the restart. Defence: startup waits for
// the node lock.
func TestAttack_AUD_12_RestartWhileOldNodeCommits(t *testing.T) {
	b, all := nodes(t, "a")
	all[0].close()
	ctx := context.Background()
	z := zombie{in: make(chan struct{}), out: make(chan struct{})}
	var err error
	if z.Store, err = tables.Open(ctx, b.url); err != nil {
		t.Fatal(err)
	}
	if err := z.LockNode(ctx, "a"); err != nil {
		t.Fatal(err)
	}
	old, err := audit.Open(ctx, z, audit.Options{Node: "a", Shared: true, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	run, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() { _ = old.Run(run); close(ended) }()
	begun := make(chan error, 1)
	go func() { _, err := old.Begin(ctx, intent(1)); begun <- err }()
	<-z.in

	fresh := &node{name: "a"}
	opened := make(chan struct{})
	go func() { defer close(opened); fresh.open(t, b) }()
	select {
	case <-opened:
		t.Error("the new server did not wait for the old backend")
	case <-time.After(300 * time.Millisecond): // it must not come: there is no event to wait for
	}
	close(z.out)
	if err := <-begun; err != nil {
		t.Fatal(err)
	}
	stop()
	<-ended
	z.Close()
	<-opened
	t.Cleanup(fresh.close)
	open, err := fresh.ledger.OpenIntents(ctx)
	if err != nil || len(open) != 1 {
		t.Errorf("the new server finds %d open intents, %v; want the one of the old backend", len(open), err)
	}
}

// A node may come back with a grant in its memory that the others have ended. An act under it would be a violation.
func TestNoActUnderAGrantThatAnotherNodeHasEnded(t *testing.T) {
	_, all := nodes(t, "a", "b")
	underGrant := func(op audit.Op, outcome string) audit.Entry {
		var f audit.Fields
		f.Hash(audit.TagGrant, [32]byte{1})
		f.Text(audit.TagOutcome, outcome)
		return audit.Event(op, f)
	}

	if _, err := all[0].ledger.Append(t.Context(), underGrant(audit.OpGrantResult, "failed")); err != nil {
		t.Fatal(err)
	}

	_, err := all[1].ledger.Append(t.Context(), underGrant(audit.OpKeyGenerate, ""))
	expect.Error(t, "an act under the ended grant", err, "another node has ended the request")

	signature := intent(1)
	signature.Grant = [32]byte{1}
	_, err = all[1].ledger.Begin(t.Context(), signature)
	expect.Error(t, "a signature under it", err, "another node has ended the request")

	proof := signature
	proof.Op = audit.OpKeyProof
	_, err = all[1].ledger.Begin(t.Context(), proof)
	expect.Outcome(t, "the proof of a key that exists", err, "")
}
