package dbstore_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
	"chancery/test/kit/dbdiff"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/filefaults"
)

func TestRowChangesOfABatchAreStoredTogetherOnPostgres(t *testing.T) {
	var groups []int
	one := func(*dbstore.Tx, change) error {
		groups = append(groups, 1)
		return nil
	}
	all := func(_ *dbstore.Tx, changes []change) { groups = append(groups, len(changes)) }
	store := read(dbstore.Open(t.Context(), ready(t), []dbstore.TableSet{{Writers: []dbstore.Writer{dbstore.WriteTogether(one, all)}}}))
	defer store.Close()

	err := store.Update(t.Context(), func(tx audit.Tx) error { return errors.Join(tx.Apply(change{}, nil), tx.Apply(change{}, nil)) })
	expect.ErrorIs(t, "Update", err, nil)

	want := []int{1, 1}
	if store.Shared() {
		want = []int{2}
	}
	expect.Equal(t, "the row changes of each statement", groups, want)
}

func TestFailureOutsideABatchKeepsItsCause(t *testing.T) {
	rebuild := func(_ context.Context, tx *dbstore.Tx, _ *dbstore.DB) error {
		return tx.Swap("DELETE FROM rate_bucket")
	}
	store := read(dbstore.Open(t.Context(), ready(t), []dbstore.TableSet{{Derived: []dbstore.Derived{{Table: "mine", Rebuild: rebuild}}}}))
	defer store.Close()
	expect.ErrorIs(t, "a rebuild that misses its row", errorOf(store.RebuildDerived(t.Context(), nil)), audit.ErrConflict)

	expect.ErrorIs(t, "a checkpoint", store.PutCheckpoint(t.Context(), 0, "body", ""), nil)
	expect.ErrorIs(t, "another body of its size", store.PutCheckpoint(t.Context(), 0, "other", ""), audit.ErrTampered)
	expect.ErrorIs(t, "a checkpoint beyond the head", store.PutCheckpoint(t.Context(), 1, "body", ""), audit.ErrLost)
}

func TestRowsThatWaitCommitOrFailWithTheirTransaction(t *testing.T) {
	n := newProtectedNode(t, nil)
	n.tamper("CREATE UNIQUE INDEX one_at_a_time ON opening (retain_until)")
	opening := audit.PutOpenings{Openings: []audit.Opening{{Tag: audit.TagAddress, Value: []byte("192.0.2.7")}}}
	stored := func(query string) []uint64 { return read(n.store.DB().Numbers(t.Context(), query)) }

	n.must(n.store.Update(t.Context(), func(tx audit.Tx) error { return tx.Apply(opening, &audit.StoredLeaf{Index: 1}) }))
	expect.Equal(t, "the openings", stored("SELECT idx FROM opening"), []uint64{1})

	err := n.update(func(tx *dbstore.Tx) error {
		read(tx.Exec("INSERT INTO rate_bucket (bucket, full_at) VALUES ('a', 0)"))
		return tx.Apply(opening, &audit.StoredLeaf{Index: 2})
	})
	expect.ErrorIs(t, "a transaction whose waiting row is refused", err, audit.ErrTogether)
	expect.Equal(t, "its other rows", stored("SELECT 1 FROM rate_bucket"), nil)

	n.must(n.update(func(tx *dbstore.Tx) error {
		read(tx.Exec("DELETE FROM opening"))
		return errors.Join(tx.Apply(opening, &audit.StoredLeaf{Index: 3}), tx.Put("UPDATE opening SET idx = 4"))
	}))
	expect.Equal(t, "the openings after a statement on a waiting row", stored("SELECT idx FROM opening"), []uint64{4})
}

func TestRedoLogHasEachKindOfStatement(t *testing.T) {
	r := newRecording(t)
	const insert = "INSERT INTO rate_bucket (bucket, full_at) VALUES (?, 0)"

	r.must(r.update(func(tx *dbstore.Tx) error {
		either := func() error { return tx.Put(insert, "shortcut") }
		return errors.Join(
			tx.Put(insert, "put"),
			tx.Swap(insert, "swap"),
			errorOf(tx.Exec(insert, "exec")),
			tx.Row([]any{new(int)}, insert+" RETURNING full_at", "row"),
			tx.WithShortcut(either, either))
	}))
	r.write(audit.EraseOpenings{Refs: []audit.OpeningRef{{Index: r.signIn(), Tag: audit.TagAddress}}})

	read(dbstore.Replay(t.Context(), r.snapshot, each(r.records()...)))
	expect.Equal(t, "the tables in which the backup differs", dbdiff.Tables(t, r.snapshot, r.copy()), nil)

	err := r.update(func(tx *dbstore.Tx) error {
		return tx.WithShortcut(func() error { return inject.ErrInjected }, func() error { return nil })
	})
	expect.ErrorIs(t, "a shortcut whose portable twin fails", err, inject.ErrInjected)
}

// Without an entry, no intent journal shows a rollback after a power cut.
func TestMarkIsSyncedAfterAChangeWithoutAnEntry(t *testing.T) {
	n := newSQLiteNode(t)
	n.must(n.store.KeepMark(t.Context(), t.TempDir()+"/mark"))
	create := n.createAccounts()
	n.must(create())

	var failures []string
	filefaults.EachFault(t, "Update", func() error {
		err := create()
		failures = append(failures, fmt.Sprint(err))
		return err
	})
	expect.Contains(t, "the failures", strings.Join(failures, "\n"), "sync ")
}

func TestReceiptsMoveToTheirTableInGroupsOf32(t *testing.T) {
	n := newSQLiteNode(t)
	inHead := func(from, to int) int {
		n.must(n.update(func(tx *dbstore.Tx) error {
			for id := from; id < to; id++ {
				n.must(dbstore.Once{Kind: "test", ID: fmt.Sprint(id), Until: sampleEnd}.Use(tx))
			}
			return nil
		}))
		return n.store.Protection().Receipts.Len()
	}

	expect.Equal(t, "the receipts in the head row after 31 uses", inHead(0, 31), 31)
	expect.Equal(t, "those after 32", inHead(31, 32), 0)
}

func TestNonceOfAnotherMessageIsRefusedInABatch(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	writeSampleCluster(n)

	repeated := record.SeenNonce{Key: sha256.Sum256([]byte{1}), R: sampleHash, Message: [32]byte{9}}
	expect.ErrorIs(t, "the nonce", n.ledger.Write(t.Context(), repeated), hsmstore.ErrNonceReused)
}
