package dbstore_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/internal/sharedread"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/tier"
)

// newDistantNode starts a protected node on a PostgreSQL server of its own, behind a proxy.
func newDistantNode(t *testing.T) (*protectedNode, *pgcluster.Distant) {
	tier.Real(t)
	if !strings.HasPrefix(ready(t), "postgres") {
		t.Skip("SQLite has no sessions")
	}

	cluster := pgcluster.New(t, "autovacuum=off", "max_connections=100")
	proxy := cluster.Distant(t)
	url := cluster.Database()

	n := (&protectedNode{t: t, url: proxy.URL(url), outsider: behind(t, url)}).another("first", nodeSecret)
	n.must(n.start())
	n.must(n.ledger.Genesis(t.Context(), audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}))
	n.must(n.ledger.Write(t.Context(), tokenAccount("shop")))
	return n, proxy
}

var anIntent = audit.Intent{
	Op: audit.OpCRL, Key: [32]byte{1}, Purpose: audit.PurposeIssuer, TBSHash: [32]byte{2}, TBSLength: 1, MaxAttempts: 1, Requester: "test",
}

var accountsMade atomic.Int64

// beginWithAccount commits an intent together with a protected row.
func (n *protectedNode) beginWithAccount() {
	_, err := n.ledger.Begin(n.t.Context(), anIntent, tokenAccount(fmt.Sprint("account-", accountsMade.Add(1))))
	n.must(err)
}

// fewestTrips repeats work, since its first time prepares statements and the node also polls the head.
func fewestTrips(proxy *pgcluster.Distant, before, work func()) int {
	fewest := 1000
	for range 10 {
		before()
		fewest = min(fewest, len(proxy.Record(work).Trips))
	}
	return fewest
}

func TestRoundTripsOfACommit(t *testing.T) {
	n, proxy := newDistantNode(t)
	expect.Equal(t, "the round trips of a lone node", fewestTrips(proxy, func() {}, n.beginWithAccount), 1)

	size := n.ledger.Head().Size
	putCheckpoint := func() { n.must(n.store.PutCheckpoint(t.Context(), size, "body", "note")) }
	expect.Equal(t, "the round trips of a checkpoint", fewestTrips(proxy, func() {}, putCheckpoint), 1)

	// The node has heard of the other node's commit, but has loaded nothing of it.
	other := n.peer()
	otherWrites := func() {
		other.beginWithAccount()
		_, err := n.store.Head(t.Context())
		n.must(err)
	}
	expect.Equal(t, "the round trips after another node", fewestTrips(proxy, otherWrites, n.beginWithAccount), 2)
	n.expectDamaged()
}

func TestOneRefusedItemCostsABatchFewRoundTrips(t *testing.T) {
	const items = 256
	n, proxy := newDistantNode(t)
	proxy.SetDelay(20 * time.Millisecond) // the items wait meanwhile, and so share a batch

	recorded := proxy.Record(func() {
		var writers sync.WaitGroup
		for i := range items {
			writers.Go(func() {
				if i == items/2 {
					expect.ErrorIs(t, "the refused item", n.ledger.Write(t.Context(), acme.UpdateContact{ID: "nobody"}), audit.ErrConflict)
					return
				}
				_, err := n.ledger.Begin(t.Context(), anIntent)
				expect.ErrorIs(t, "an item beside it", err, nil)
			})
		}
		writers.Wait()
	})

	expect.Equal(t, "the size of the audit log", n.ledger.Head().Size, items)
	if trips := len(recorded.Trips); trips > items/2 {
		t.Errorf("%d items took %d round trips, want at most %d", items, trips, items/2)
	}
}

// A change of access without an entry leaves the size of the audit log as it is.
func TestOptimisticCommitUndoesNoChangeOfAnotherNode(t *testing.T) {
	n, _ := newDistantNode(t)
	other := n.peer()
	n.beginWithAccount()

	other.revokeShop()
	n.beginWithAccount()

	n.must(n.start())
	expect.Equal(t, "whether the account is revoked", !n.shop().Revoked.IsZero(), true)
	n.expectDamaged()
}

func TestOptimisticCommitMeetsANewerSchema(t *testing.T) {
	n, _ := newDistantNode(t)
	n.beginWithAccount()
	n.tamper("UPDATE ledger_head SET needs = 9999")

	expect.ErrorIs(t, "PutCheckpoint", n.store.PutCheckpoint(t.Context(), 1, "body", ""), audit.ErrSchema)
	_, err := n.ledger.Begin(t.Context(), anIntent)
	expect.ErrorIs(t, "Begin", err, audit.ErrSchema)
}

// What is reported as written is there once, and all else is not; see also TestCommitCutOff.
func TestOptimisticCommitCutOff(t *testing.T) {
	n, _ := newDistantNode(t)
	before := n.ledger.Head().Size

	var written atomic.Uint64
	var over atomic.Bool
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for !over.Load() {
				switch _, err := n.ledger.Begin(t.Context(), anIntent); {
				case err == nil:
					written.Add(1)
				case !errors.Is(err, audit.ErrUnavailable):
					t.Errorf("Begin = %v, want nil or ErrUnavailable", err)
				}
			}
		})
	}

	const terminate = `SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
		WHERE usename = current_user AND state = 'active' AND pid <> pg_backend_pid() AND query LIKE '%INSERT INTO ledger%'`
	for cut := 0; cut < 20; {
		var now int
		n.must(n.outsider.QueryRowContext(t.Context(), terminate).Scan(&now))
		cut += now
	}
	over.Store(true)
	writers.Wait()

	n.must(n.ledger.Broken())
	stored, err := n.store.Head(t.Context())
	n.must(err)
	expect.Equal(t, "the number of new entries", stored.Size-before, written.Load())
}

func TestOnlyTheBatchInDoubtWaitsForTheEndOfAnOutage(t *testing.T) {
	n, proxy := newDistantNode(t)
	n.beginWithAccount()
	size := n.ledger.Head().Size
	proxy.SetCut(true)

	inDoubt := make(chan error, 1)
	sent := make(chan struct{})
	first := anIntent
	first.Precondition = sync.OnceValue(func() error {
		close(sent)
		return nil
	})
	go func() {
		_, err := n.ledger.Begin(t.Context(), first, tokenAccount("in doubt"))
		inDoubt <- err
	}()
	<-sent

	_, err := n.ledger.Begin(t.Context(), anIntent)
	expect.ErrorIs(t, "a later Begin", err, audit.ErrUnavailable)
	expect.Equal(t, "how often its message says so", strings.Count(err.Error(), audit.ErrUnavailable.Error()), 1)
	expect.ErrorIs(t, "PutCheckpoint", n.store.PutCheckpoint(t.Context(), size, "body", ""), audit.ErrUnavailable)

	proxy.SetCut(false)
	expect.ErrorIs(t, "the Begin in doubt", <-inDoubt, audit.ErrUnavailable)
	n.beginWithAccount()
	expect.Equal(t, "the size of the audit log", n.ledger.Head().Size, size+1)
}

func TestAccountInMemoryFollowsOtherNodes(t *testing.T) {
	n, proxy := newDistantNode(t)
	other := n.peer()
	account := acme.Account{ID: "account", Provisioner: "default", Thumbprint: "first", JWK: []byte("{}"), Status: acme.Valid}
	n.must(other.ledger.Write(t.Context(), acme.CreateAccount{Account: account}))

	signer := func() acme.Account {
		a, err := n.store.ACME().ACMESigner(t.Context(), account.ID)
		n.must(err)
		return a
	}
	expect.Equal(t, "the round trips for a known account", fewestTrips(proxy, func() {}, func() { signer() }), 1)

	n.must(other.ledger.Write(t.Context(), acme.ChangeAccountKey{ID: account.ID, Old: "first", Thumbprint: "second", JWK: []byte("{ }")}))
	expect.Equal(t, "the key after its change", signer().Thumbprint, "second")
	expect.Equal(t, "the status before the deactivation", signer().Status, acme.Valid)

	n.must(other.ledger.Write(t.Context(), acme.DeactivateAccount{ID: account.ID}))
	expect.Equal(t, "the status after it", signer().Status, acme.Deactivated)
}

func TestRequestSeesWhatOtherNodesCommittedBeforeIt(t *testing.T) {
	n, proxy := newDistantNode(t)
	other := n.peer()
	earlier := sharedread.AsOfNow(t.Context())
	n.must(n.store.DB().Protected().CatchUp(earlier))

	read := func() { n.must(n.store.DB().Protected().CatchUp(earlier)) }
	expect.Equal(t, "the round trips of a request's second read", fewestTrips(proxy, func() {}, read), 0)

	other.revokeShop()
	shop, err := n.store.ServiceAccounts().ServiceAccount(sharedread.AsOfNow(t.Context()), "shop")
	n.must(err)
	expect.Equal(t, "whether a later request sees the revocation", !shop.Revoked.IsZero(), true)

	n.must(other.ledger.Write(t.Context(), tokenAccount("late"), admin.RevokeServiceAccount{ID: "late", At: time.Now()}))
	n.must(n.store.DB().Protected().Refresh(earlier))
	_, err = n.store.ServiceAccounts().ServiceAccount(earlier, "late")
	expect.ErrorIs(t, "reading after Refresh", err, nil)
}

func TestAnyWriteEndsAQuietPeriod(t *testing.T) {
	n, _ := newDistantNode(t)
	poll := func() {
		_, err := n.store.Head(t.Context())
		n.must(err)
	}

	var since time.Time
	await.Until(t, "the database is quiet", func() bool {
		poll()
		since = time.Now()
		poll()
		return n.store.UnchangedSince(since)
	})

	n.tamper("DELETE FROM protected_change")
	poll()
	expect.Equal(t, "UnchangedSince after somebody else has written", n.store.UnchangedSince(since), false)
}

func TestPoolLeavesRoomUnderALimitOfConnections(t *testing.T) {
	n, _ := newDistantNode(t)
	_, roomy := dbstore.ForTest(n.store.Store).Reading()
	expect.Equal(t, "the pool under the default limit", roomy, max(16, 2*runtime.GOMAXPROCS(0)))

	limit := func(connections int) {
		const alter = "DO $$ BEGIN EXECUTE format('ALTER DATABASE %%I CONNECTION LIMIT %d', current_database()); END $$"
		n.tamper(fmt.Sprintf(alter, connections))
	}
	limit(20)
	n.must(n.start())
	_, tight := dbstore.ForTest(n.store.Store).Reading()
	expect.Equal(t, "the pool under a limit of 20", tight, max(3, 2*runtime.GOMAXPROCS(0)))

	limit(1)
	_, err := tables.Open(t.Context(), n.url)
	expect.Error(t, "Open", err, "raise max_connections")
	expect.Equal(t, "IsOutOfConnections", dbstore.IsOutOfConnections(err), true)
}
