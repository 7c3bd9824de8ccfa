package dbstore_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin/workload"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/hsmstore/record"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
	"chancery/test/kit/inject/filefaults"
)

// createAccounts returns an operation that commits another service account each time, on the calling goroutine.
func (n *protectedNode) createAccounts() func() error {
	var count int
	return func() error {
		count++
		return n.store.Update(n.t.Context(), func(tx audit.Tx) error {
			if _, err := tx.Head(); err != nil {
				return err
			}
			return tx.Apply(tokenAccount(fmt.Sprint("account-", count)), nil)
		})
	}
}

func TestCommitReportsWhatKeepsReadersAndTheMarkFromFollowing(t *testing.T) {
	dbfaults.Enable()
	n := newProtectedNode(t, nodeSecret)
	create := n.createAccounts()

	filefaults.EachFault(t, "Update", create, "github.com/jackc/", "chancery/dbstore.mayBeClosed")
	n.eachFault("Update", create, followsLog)
}

func TestProtectingAnEmptyDatabaseReportsEachFailedStatement(t *testing.T) {
	dbfaults.Enable()
	url := ready(t)

	err := inject.EachFault(t, "Protect", func() error {
		store := read(tables.Open(t.Context(), url))
		defer store.Close()
		return store.Protect(t.Context(), dbstore.Protection{Secret: nodeSecret})
	}, "tables.Open", "dbstore.(*Store).Close", "dbstore.(*protector).load", "dbstore.(*Tx).settle")
	expect.ErrorIs(t, "Protect", err, nil)
}

func TestCompactionReportsEachFailedStatementAndKeepsAllRows(t *testing.T) {
	n := newFaultyNode(t, nodeSecret)
	first := n.store.Protection().First

	for i := 0; n.store.Protection().First == first; i++ {
		n.must(n.apply(workload.PutState{ID: "token", Mark: strings.Repeat("x", 200_000) + fmt.Sprint(i)}))
	}

	n.must(n.start())
	expect.Equal(t, "the account", n.shop().Name, "shop")
}

func TestRowsThatWaitAreStoredBeforeTheCommitOrAStatementOnTheirTable(t *testing.T) {
	n := newFaultyNode(t, nil)
	opening := audit.PutOpenings{Openings: []audit.Opening{{Tag: audit.TagAddress, Value: []byte("192.0.2.7")}}}
	storage := dbfaults.NewStorage(t, n.store)

	n.must(storage.Update(t.Context(), func(tx audit.Tx) error { return tx.Apply(opening, &audit.StoredLeaf{Index: 1}) }))
	n.must(storage.Update(t.Context(), func(tx audit.Tx) error {
		if err := tx.Apply(opening, &audit.StoredLeaf{Index: 2}); err != nil {
			return err
		}
		return tx.(*dbstore.Tx).Put("DELETE FROM opening WHERE idx = 2")
	}))

	expect.Equal(t, "the openings", read(n.store.DB().Numbers(t.Context(), "SELECT idx FROM opening")), []uint64{1})
}

func TestEachStatementIsCounted(t *testing.T) {
	store := read(tables.Open(t.Context(), ready(t)))
	defer store.Close()
	ctx, db := t.Context(), store.DB()
	var count int
	dbstore.AtStatement = func() { count++ }
	defer func() { dbstore.AtStatement = func() {} }()

	for what, statement := range map[string]func() error{
		"a query":         func() error { return errorOf(db.Numbers(ctx, "SELECT 1")) },
		"one row":         func() error { return db.One(ctx, []any{new(int)}, "SELECT 1") },
		"a query of gorm": func() error { return db.ORM(ctx).Raw("SELECT 1").Scan(new(int)).Error },
	} {
		count = 0
		expect.ErrorIs(t, what, statement(), nil)
		expect.Equal(t, "the count of "+what, count, 1)
	}

	count = 0
	err := store.Update(ctx, func(tx audit.Tx) error { return errorOf(tx.(*dbstore.Tx).Exec("DELETE FROM write_probe")) })
	expect.ErrorIs(t, "a transaction", err, nil)
	expect.Equal(t, "the count of BEGIN, one statement and COMMIT", count, 3)
}

func TestLogsAreNotRepairedWithoutAnAuthenticHead(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.commit()
	backups := []*dbstore.DB{n.backUp("")}
	n.stop()
	n.forcibly("DELETE FROM ledger_leaf WHERE idx = 1")

	store := read(tables.Open(t.Context(), n.url))
	defer store.Close()
	expect.Equal(t, "the repaired tables", read(store.RepairLogs(t.Context(), []byte("another secret"), backups)), nil)
}

func TestDamageThatCannotBeExaminedIsNotOnlyInRows(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	inRows := &audit.Violation{Table: "certificate"}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()

	expect.Equal(t, "with a database", n.store.OnlyRowsDamaged(t.Context(), inRows), true)
	expect.Equal(t, "without one", n.store.OnlyRowsDamaged(cancelled, inRows), false)
	expect.Equal(t, "a violation in no table", n.store.OnlyRowsDamaged(t.Context(), &audit.Violation{}), false)
}

func TestMalformedEntriesStopAnAdoptionAndARebuild(t *testing.T) {
	n := newProtectedNode(t, nil)
	read(n.ledger.Begin(t.Context(), audit.Intent{Op: audit.OpSeal}))
	rebuilt := read(n.store.RebuildDerived(t.Context(), nil))
	expect.Equal(t, "whether the index of uses is rebuilt", slices.Contains(rebuilt, "key_use"), false)

	n.commit()
	n.with.Secret = nodeSecret
	n.must(n.start())
	n.forcibly("UPDATE ledger_leaf SET leaf = 'x' WHERE idx = 2")
	expect.Error(t, "Adopt", n.store.Adopt(t.Context(), n.ledger, "upgrade"), "entry 2: invalid leaf")
}

func TestForgedRowsRaiseTheAlarmOfTheirTable(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	writeSampleIssuers(n)
	writeSampleCertificates(n)
	ctx, stored := t.Context(), n.store.CA()
	alarms := func(reading func()) []string {
		since := time.Now()
		reading()
		return n.store.ForgedSince(since)
	}
	own := func() { read(stored.CertificatesAfter(ctx, 0, 9)) }
	expect.Equal(t, "the alarms of intact rows", alarms(own), nil)

	n.tamper("UPDATE certificate SET profile = 'other'; UPDATE serial SET not_after = 1, intent = intent + 1")
	expect.Equal(t, "the alarms of a page", alarms(own), []string{"certificate"})
	expect.Equal(t, "the alarms of one certificate", alarms(func() { _, _ = stored.Certificate(ctx, sampleHash, []byte{2}) }),
		[]string{"certificate"})
	expect.Equal(t, "the alarms of evidence", alarms(func() { _, _ = stored.Evidence(ctx, sampleHash, []byte{2}) }), []string{"serial"})

	var unreserved int
	n.must(stored.Unreserved(ctx, 0, math.MaxInt64, func(uint64, []byte) error {
		unreserved++
		return nil
	}))
	expect.Equal(t, "the certificates without their serial", unreserved, 4)
}

func TestRepeatedCopyOfAKeyIsRefused(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	writeSampleCluster(n)

	expect.ErrorIs(t, "a second copy", n.ledger.Write(t.Context(), record.KeyCopied{ID: sampleID, Member: "b"}), audit.ErrExists)
}
