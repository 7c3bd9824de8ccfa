package dbstore_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/ops/jobs"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// newQuietNode returns a node whose store is used by nothing but the test, so that its statements can be counted.
func newQuietNode(t *testing.T, fill func(*protectedNode)) *protectedNode {
	n := newProtectedNode(t, nodeSecret)
	fill(n)
	n.stop()

	n.store = n.openProtected(t)
	n.ledger = nil
	return n
}

// statementsOf counts the statements that an operation sends to the database.
func statementsOf(operation func()) (count int) {
	dbstore.AtStatement = func() { count++ }
	defer func() { dbstore.AtStatement = func() {} }()

	operation()
	return count
}

// write commits row changes without an entry, and as the first attempt of a batch does.
func (n *protectedNode) write(changes ...audit.RowChange) {
	n.t.Helper()
	n.must(n.update(func(tx *dbstore.Tx) error {
		for i, change := range changes {
			if err := tx.Apply(change, &audit.StoredLeaf{Index: uint64(100 + i)}); err != nil {
				return err
			}
		}
		return nil
	}))
}

// update runs a transaction under the lock on the head.
func (n *protectedNode) update(fn func(*dbstore.Tx) error) error {
	return n.store.Update(n.t.Context(), func(tx audit.Tx) error {
		if _, err := tx.Head(); err != nil {
			return err
		}
		return fn(tx.(*dbstore.Tx))
	})
}

func TestFullPageTakesNoFurtherStatement(t *testing.T) {
	const page = 16
	n := newQuietNode(t, func(n *protectedNode) {
		for serial := range byte(page) {
			n.issue(serial+1, sampleEnd)
		}
		n.commit(jobs.Put{Kind: sampleName, Key: "a", RunAt: sampleTime}, jobs.Put{Kind: sampleName, Key: "b", RunAt: sampleTime})
	})
	ctx, since := t.Context(), time.Now()

	certificates := func(limit int) int {
		return statementsOf(func() {
			expect.Equal(t, "the certificates", len(read(n.store.CA().Above(ctx, 0, limit))), min(limit, page))
		})
	}
	short := certificates(page + 1)
	expect.Equal(t, "the statements of a full page of certificates", certificates(page), short)
	expect.Equal(t, "the statements of a single certificate", certificates(1), short)

	withKey := func(after int64) int {
		return statementsOf(func() { read(n.store.CA().AllCertificatesWithKeys(ctx, [][32]byte{{1}}, after, 1)) })
	}
	expect.Equal(t, "the statements of a page after the imported certificates", withKey(0), withKey(1))

	due := func() {
		expect.Equal(t, "the due jobs", len(read(n.store.Jobs().DueJobs(ctx, sampleName, sampleTime, 2))), 2)
	}
	expect.Equal(t, "the statements of a full page of jobs", statementsOf(due), 1)
	expect.Equal(t, "the alarms", n.store.ForgedSince(since), nil)
}

func TestRowsOfABatchShareAStatement(t *testing.T) {
	n := newQuietNode(t, func(*protectedNode) {})
	openings := func(count int) int {
		var changes []audit.RowChange
		for range count {
			changes = append(changes, audit.PutOpenings{Openings: []audit.Opening{{Tag: audit.TagAddress, Value: []byte("192.0.2.7")}}})
		}
		return statementsOf(func() { n.write(changes...) })
	}

	one := openings(1)
	expect.Equal(t, "the statements of 8 openings", openings(8), one)
	expect.Equal(t, "the stored openings", read(n.store.DB().Numbers(t.Context(), "SELECT count(*) FROM opening")), []uint64{8})
}

func TestRepairOfAnIntactDatabaseWritesNoRow(t *testing.T) {
	repair := func(n *protectedNode) int {
		n.write()
		return statementsOf(func() { n.write(audit.RepairRows{}) })
	}

	// The enrolment has a passkey that refers to it.
	withUsers := newQuietNode(t, writeSampleUsers)
	withoutRows := newQuietNode(t, func(*protectedNode) {})
	expect.Equal(t, "the statements with more rows", repair(withUsers), repair(withoutRows))
}

// On PostgreSQL, the entries of other nodes come with the lock on the head row.
func TestEntriesAfterTheKnownHeadNeedNoStatement(t *testing.T) {
	n := newQuietNode(t, func(n *protectedNode) { n.grow(4) })
	prefetched := 1
	if n.store.Shared() {
		prefetched = 0
	}

	n.must(n.store.Update(t.Context(), func(tx audit.Tx) error {
		tx.Optimistic(audit.Head{Size: 2})
		read(tx.Head())

		var entries []uint64
		leaves := func(from uint64) int {
			entries = nil
			return statementsOf(func() {
				n.must(tx.Leaves(t.Context(), from, 4, func(index uint64, _ []byte) error {
					entries = append(entries, index)
					return nil
				}))
			})
		}
		expect.Equal(t, "the statements from an earlier entry on", leaves(1), 1)
		expect.Equal(t, "the statements from the known head on", leaves(2), prefetched)
		expect.Equal(t, "those entries", entries, []uint64{2, 3})

		refuse := func(uint64, []byte) error { return inject.ErrInjected }
		expect.ErrorIs(t, "a refused entry", tx.Leaves(t.Context(), 2, 4, refuse), inject.ErrInjected)
		return nil
	}))
}

func TestNewAuthorizationsAndChangedAccountsAreKeptInMemory(t *testing.T) {
	var room *forgeryRoom
	var account acme.Account
	n := newQuietNode(t, func(n *protectedNode) {
		room = n.acmeRoom()
		account = room.account()
	})
	ctx, stored := t.Context(), n.store.ACME()

	order := room.newOrder(account.ID, nil, "a.lab")
	n.write(order)
	statements := statementsOf(func() { read(stored.ACMEAuthzByChallenge(ctx, order.New[0].Challenges[0].ID)) })
	expect.Equal(t, "whether a new authorization is read from memory", statements == 0, n.store.DB().Cacheable())

	thirdRead := func() (statements int) {
		for range 3 {
			statements = statementsOf(func() { read(stored.ACMESigner(ctx, account.ID)) })
		}
		return statements
	}
	before := thirdRead()
	n.write(acme.ChangeAccountKey{ID: account.ID, Old: account.Thumbprint, Thumbprint: "new", JWK: account.JWK})
	expect.Equal(t, "the statements for an account after a change of its key", thirdRead(), before)
}

func TestOpenOrdersAreCountedOnlyUnderALimit(t *testing.T) {
	var room *forgeryRoom
	var account string
	n := newQuietNode(t, func(n *protectedNode) {
		room = n.acmeRoom()
		account = room.account().ID
	})

	statements := func(limit int) int {
		order := room.newOrder(account, nil, fmt.Sprintf("limit%d.lab", limit))
		order.MaxOpen = limit
		return statementsOf(func() { n.write(order) })
	}
	expect.Equal(t, "the statements that a limit adds", statements(math.MaxInt16)-statements(0), 1)
}
