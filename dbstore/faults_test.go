package dbstore_test

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/ca/san"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/ops/notifications"
	"chancery/sshca"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
	"chancery/test/kit/tier"
)

// A failed statement that is ignored commits half of a change, or reads as "not revoked". So each statement fails once in these tests,
// and the failure must reach the caller.

// followsLog loads the protected tables. It is tried twice, and a change that it cannot apply counts as tampering.
const followsLog = "dbstore.(*follower).follow"

// newFaultyNode returns a node whose transactions meet each of their faults before they commit.
func newFaultyNode(t *testing.T, secret []byte) *protectedNode {
	dbfaults.Enable()
	n := newProtectedNode(t, secret)
	n.wrap = func(store *tables.Store) audit.Storage {
		store.RecordRedo()
		return dbfaults.NewStorage(t, store)
	}
	n.must(n.start())
	return n
}

// eachFault fails the test unless an operation reports each fault, and then succeeds.
func (n *protectedNode) eachFault(what string, operation func() error, spared ...string) {
	n.t.Helper()
	expect.ErrorIs(n.t, what, inject.EachFault(n.t, what, operation, spared...), nil)
}

func TestEachStoreReportsEachFailedStatement(t *testing.T) {
	tier.Slow(t)
	tier.WithoutRace(t)

	for name, secret := range map[string][]byte{"protected": nodeSecret, "unprotected": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newFaultyNode(t, secret)
			writeSampleRows(n)
			checkReaders(n, allReaders(n), sampleArguments(n))
			n.eachFault("Settings", func() error { return errorOf(n.store.Settings(t.Context(), "")) }, followsLog)
			n.commit(audit.PutRecovery{})
		})
	}
}

func allReaders(n *protectedNode) []any {
	s := n.store
	return []any{
		s.Users(), s.ServiceAccounts(), s.Policies(), s.Logins(), s.Sessions(n.ledger), s.Cluster(), s.Uses(), s.CA(), s.CA().Valid(),
		s.Inventory(), s.History(), s.Jobs(), s.Notifications(), s.Witnesses(), s.Invitations(), s.ACME(), s.Signing(), s.Encryption(),
		s.SSHCertificates(), s.DB().Ledger(), s.DB().Ledger().Searched(),
	}
}

// checkReaders calls each method that takes a context, with each combination of sample arguments.
func checkReaders(n *protectedNode, readers, samples []any) {
	skipped := []string{"Write", "Matching", "ForeignMatching"} // a write, and two that take SQL

	for _, reader := range readers {
		for method, call := range reflect.ValueOf(reader).Methods() {
			signature := call.Type()
			takesContext := signature.NumIn() > 0 && signature.In(0) == reflect.TypeFor[context.Context]()
			if !takesContext || slices.Contains(skipped, method.Name) {
				continue
			}

			faults := &inject.Faults{Spared: []string{
				"cache.(*Filter)",                        // without its filter, a read goes to the database
				"scanning a row in inventory.namesAgree", // an unreadable row is damage
				"archive.whyMissing",                     // it only improves a message
				followsLog,
			}}
			for _, arguments := range combinations(signature, samples) {
				_ = faults.Each(n.t, fmt.Sprintf("%T.%s", reader, method.Name), func() error { // most arguments find nothing
					n.forget()
					return callWith(call, arguments)
				})
			}
		}
	}
}

// forget makes the next reads go to the database and to the archive.
func (n *protectedNode) forget() {
	dbstore.ForTest(n.store.Store).ClearCaches()
	if n.files != nil {
		n.store.SetArchive(n.files.Fresh())
	}
}

func callWith(method reflect.Value, arguments []reflect.Value) error {
	call := method.Call
	if method.Type().IsVariadic() {
		call = method.CallSlice
	}

	results := call(arguments)
	err, _ := results[len(results)-1].Interface().(error)
	return err
}

// sampleArguments returns values that select the rows of [writeSampleRows].
func sampleArguments(n *protectedNode) []any {
	ctx := n.t.Context()
	valid := read(n.store.CA().Certificate(ctx, sampleHash, []byte{2}))
	size := n.ledger.Head().Size
	today := activity.DayOf(sampleTime)

	samples := []any{
		ctx, true, false, 100, "", sampleName, n.name, audit.OpeningsAt(1), []string{"02"}, []string{sampleName},
		quorum.ProposalID(sampleHash), sampleID, sampleHash, valid.SPKI,
		[]byte{2}, []byte{3}, []byte{4}, []byte{6}, uint64(0), valid.Done, size, int64(0), int64(math.MaxInt64),
		sampleTime.Add(-2 * time.Hour), sampleTime, sampleTime.AddDate(0, 1, 0),

		hsmstore.PINOfSO, sshca.Serial(16), sshca.Query{Before: size, Limit: 9}, ca.CRLKey{Issuer: sampleHash},
		catalog.EndsFirst, catalog.ByName, activity.Period{From: today, To: today}, audit.OpeningQuery{To: size}, n.ledger.Head(),
		san.Name{Kind: san.DNS, Value: "one.example"}, validation.Method("http-01"), acme.Charge{Bucket: sampleName, Size: 1},
		&archive.Contents{Leaves: make([][]byte, size)},
		notifications.ReminderQuery{MaxLead: time.Hour, Share: notifications.Share{Num: 1, Den: 3}, To: sampleEnd},

		ca.Query{Limit: 9, At: sampleTime, Exhaustive: &ca.InventoryCheck{}},
	}
	for _, search := range []string{"", "host", "host2.example", "ho", "serial:02", "profile:p", "state:revoked", "expires:<30d"} {
		samples = append(samples, ca.Query{Limit: 9, At: sampleTime, Terms: read(certsearch.Parse(search, sampleTime))})
	}
	return samples
}

// combinations returns the Cartesian product of the samples for each parameter.
func combinations(signature reflect.Type, samples []any) [][]reflect.Value {
	lists := [][]reflect.Value{nil}
	for parameter := range signature.Ins() {
		var longer [][]reflect.Value
		for _, value := range samplesFor(parameter, samples) {
			for _, list := range lists {
				longer = append(longer, append(slices.Clip(list), value))
			}
		}
		lists = longer
	}
	return lists
}

// samplesFor returns the samples of a type. Without any, a slice has all samples of its elements, a callback is a point that fails, and
// any other type has its zero value.
func samplesFor(parameter reflect.Type, samples []any) (values []reflect.Value) {
	for _, sample := range samples {
		if value := reflect.ValueOf(sample); value.Type().AssignableTo(parameter) {
			values = append(values, value)
		}
	}

	switch {
	case len(values) > 0:
		return values
	case parameter.Kind() == reflect.Slice:
		return []reflect.Value{reflect.Append(reflect.Zero(parameter), samplesFor(parameter.Elem(), samples)...)}
	case parameter.Kind() == reflect.Func:
		return []reflect.Value{reflect.MakeFunc(parameter, func([]reflect.Value) []reflect.Value {
			var results []reflect.Value
			for result := range parameter.Outs() {
				value := reflect.New(result).Elem()
				if err, isError := value.Addr().Interface().(*error); isError {
					*err = inject.Point("the callback")
				}
				results = append(results, value)
			}
			return results
		})}
	}
	return []reflect.Value{reflect.Zero(parameter)}
}

func TestAdoptionAndRepairReportEachFailedStatement(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	ctx := t.Context()
	n := newFaultyNode(t, nil)
	faulty := n.wrap
	n.wrap = nil
	n.must(n.start())
	writeSampleRows(n)

	n.wrap = faulty
	n.with.Secret = nodeSecret
	n.must(n.start())
	n.eachFault("Adopt", func() error { return n.store.Adopt(ctx, n.ledger, "upgrade") }, "dbstore.(*Store).Scrub")
	unreadableIsDamage := []string{"scanning a row in inventory.", "scanning a row in acme.checkRows", "scanning a row in sshcerts."}
	n.eachFault("Damaged", func() error { return errorOf(n.store.Damaged(ctx)) }, unreadableIsDamage...)
	n.eachFault("ProtectionBy", func() error { return errorOf(n.store.ProtectionBy(ctx, nodeSecret)) })
	n.eachFault("RebuildDerived", func() error { return errorOf(n.store.RebuildDerived(ctx, nil)) }, followsLog)

	n.tamper("DELETE FROM machine; UPDATE policy SET author = 'mallory'")
	n.must(n.ledger.Write(ctx, audit.RepairRows{}))
	n.expectDamaged()

	backup := n.backUp("")
	n.tamper("DELETE FROM certificate; DELETE FROM serial; DELETE FROM foreign_certificate; DELETE FROM ssh_certificate")
	n.eachFault("RestoreRows", func() error { return errorOf(n.store.RestoreRows(ctx, backup)) })

	n.with = dbstore.Protection{Secret: []byte("the next secret"), AsItIs: true}
	n.salvage = func(store *tables.Store) error {
		n.eachFault("SalvageStrictly", func() error { return store.SalvageStrictly(ctx, nodeSecret, protection.Position{}) })
		return nil
	}
	n.must(n.start())
	n.must(n.store.Adopt(ctx, n.ledger, "a new secret"))
	n.expectDamaged()
}

func TestRepairOfTheLogsReportsEachFailedStatement(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	dbfaults.Enable()
	n := newProtectedNode(t, nodeSecret)
	for range audit.TileWidth {
		n.commit()
	}
	backups := []*dbstore.DB{n.backUp("")}

	n.stop()
	n.forcibly("DELETE FROM ledger_tile; DELETE FROM ledger_leaf WHERE idx = 5; DELETE FROM protected_change")
	store := read(tables.Open(t.Context(), n.url))
	defer store.Close()
	n.eachFault("RepairLogs", func() error { return errorOf(store.RepairLogs(t.Context(), nodeSecret, backups)) })
}

func TestOpeningReportsEachFailedStatement(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	ctx := t.Context()
	dbfaults.Enable()
	n := newProtectedNode(t, nodeSecret)
	n.stop()

	n.eachFault("starting a node", func() error {
		store, err := tables.Open(ctx, n.url)
		if err != nil {
			return err
		}
		defer store.Close()

		if err := store.LockNode(ctx, n.name); err != nil {
			return err
		}
		if err := store.Protect(ctx, n.with); err != nil {
			return err
		}
		if err := store.KeepMark(ctx, n.mark); err != nil {
			return err
		}
		return errorOf(store.Risks(ctx))
	}, "dbstore.(*Store).Close", "dbstore.migrate", followsLog)

	n.eachFault("checking a snapshot", func() error {
		snapshot, err := tables.OpenSnapshot(ctx, n.url)
		if err != nil {
			return err
		}
		defer snapshot.Close()
		return errorOf(snapshot.DamagedSnapshot(ctx, nodeSecret, protection.Position{}))
	}, "dbstore.(*Store).Close")
}

func TestBackupReportsEachFailedStatement(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	dbfaults.Enable()
	r := newRecording(t)
	r.must(r.createAccount("a"))

	r.eachFault("Copy", func() error { return dbstore.Copy(ctx, r.url, filepath.Join(t.TempDir(), "copy.db")) }, "dbstore.migrate")
	r.eachFault("ReadRedo", func() error { return errorOf(r.read()) })
	records := r.records()
	r.eachFault("Replay", func() error { return errorOf(dbstore.Replay(ctx, r.snapshot, each(records...))) })
	r.eachFault("KeepRedo", func() error { return r.store.KeepRedo(ctx, r.name, 1, sampleEnd) })
	r.eachFault("InterruptRedo", func() error { return r.store.InterruptRedo(ctx) })
	r.eachFault("PutCheckpoint", func() error { return r.store.PutCheckpoint(ctx, 1, "body", "note") },
		"dbstore.(*Tx).commitPostgres") // an optimistic commit is tried again
}
