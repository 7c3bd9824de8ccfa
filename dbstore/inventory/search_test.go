package inventory

import (
	"encoding/binary"
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/dbstore"
	"chancery/test/kit/expect"
)

// The tests of package dbstore compare the results of searches with a model. The tests here cover the steps that decide how fast a search
// is, and where a page ends.

const segmentBits = 2

// fixture is a SQLite database with an inventory, and no certificates.
type fixture struct {
	*Reader
	t     *testing.T
	store *dbstore.Store
	done  uint64
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newFixture(t *testing.T) *fixture {
	index := &Index{steps: Steps{First: 5, Few: 3, AtOnce: 5, Round: 2000, Time: time.Hour, SegmentBits: segmentBits}}
	store := must(dbstore.Open(t.Context(), "sqlite:"+filepath.Join(t.TempDir(), "db"), []dbstore.TableSet{TableSet(index)}))
	t.Cleanup(func() { store.Close() })
	return &fixture{Reader: NewReader(store.DB(), index), t: t, store: store}
}

func (f *fixture) update(fn func(*dbstore.Tx) error) error {
	return f.store.Update(f.t.Context(), func(tx audit.Tx) error { return fn(tx.(*dbstore.Tx)) })
}

func (f *fixture) exec(statement string, args ...any) {
	f.t.Helper()
	expect.ErrorIs(f.t, statement, f.update(func(tx *dbstore.Tx) error { return tx.Put(statement, args...) }), nil)
}

// add stores one batch. Places count from 1, and each certificate expires a second after the previous one.
func (f *fixture) add(rows ...ca.InventoryRow) {
	f.t.Helper()
	batch := ca.PutInventory{After: f.done}
	for _, row := range rows {
		f.done++
		row.Done = f.done
		row.Serial = binary.BigEndian.AppendUint64(nil, f.done)
		row.NotAfter = time.Unix(int64(f.done), 0)
		row.Due = row.NotAfter
		copy(row.Chain[:], row.Serial)
		batch.Rows = append(batch.Rows, row)
	}
	expect.ErrorIs(f.t, "storing a batch", f.update(func(tx *dbstore.Tx) error { return tx.Apply(batch, nil) }), nil)
}

// planOf is for terms that are planned without a statement.
func planOf(t *testing.T, terms ...certsearch.Term) *plan {
	return must(NewReader(&dbstore.DB{}, NewIndex()).plan(t.Context(), &ca.Query{Terms: terms}))
}

func TestPlanKnowsThePeriodOfItsResults(t *testing.T) {
	for _, c := range []struct {
		name           string
		from, until    time.Time
		limited, never bool
	}{
		{name: "no limit"},
		{name: "a beginning", from: time.Unix(1, 0), limited: true},
		{name: "an end", until: time.Unix(noEnd-1, 0), limited: true},
		{name: "one second", from: time.Unix(7, 0), until: time.Unix(8, 0), limited: true},
		{name: "no second", from: time.Unix(7, 0), until: time.Unix(7, 0), limited: true, never: true},
	} {
		p := planOf(t, certsearch.Term{Key: certsearch.ByExpiry, From: c.from, Until: c.until})
		expect.Equal(t, "whether a search with "+c.name+" is limited", p.limited(), c.limited)
		expect.Equal(t, "whether a search with "+c.name+" finds nothing", p.never, c.never)
	}
}

func TestPrefixEndsBeforeTheNextOne(t *testing.T) {
	for prefix, want := range map[string][]byte{"\x01\x02": {1, 3}, "\x01\xff": {2}, "\xff\xff": nil} {
		expect.Equal(t, "the end of a prefix", prefixEnd([]byte(prefix)), want)
	}
}

func TestFirstDayIsCountedExactlyUpToTenThousandCertificates(t *testing.T) {
	today := time.Unix(secondsOfDay, 0)
	counts := []ca.ExpiryCount{
		{Day: today, Certificates: 9_999}, {Day: today, Certificates: 1}, {Day: today.AddDate(0, 0, 1), Certificates: 1},
	}
	expect.Equal(t, "10,000 certificates", isExactFrom(counts, today.Add(time.Hour)), true)

	counts[1].Certificates++
	expect.Equal(t, "10,001 certificates", isExactFrom(counts, today.Add(time.Hour)), false)
}

func TestShortestListIsSortedAndUsedOnlyIfItHasFewPlaces(t *testing.T) {
	f := newFixture(t)
	listOf := func(places string) condition {
		return condition{sql: "SELECT value AS done FROM json_each(?)", args: []any{places}}
	}

	for _, c := range []struct {
		name  string
		lists []condition
		want  []int64
	}{
		{"few places", []condition{listOf("[2, 3, 1]")}, []int64{3, 2, 1}},
		{"one more", []condition{listOf("[2, 3, 1, 4]")}, nil},
		{"a shorter list", []condition{listOf("[2, 3, 1]"), listOf("[7, 8]")}, []int64{8, 7}},
	} {
		list, few, err := f.shortestList(t.Context(), &plan{lists: c.lists, until: noEnd}, math.MaxInt64)
		expect.ErrorIs(t, c.name, err, nil)
		expect.Equal(t, c.name, list, c.want)
		expect.Equal(t, "whether a list is used with "+c.name, few, c.want != nil)
	}
}

func TestFullSortedPageContinuesOnlyIfAResultFollows(t *testing.T) {
	f := newFixture(t)
	const walked = 10 // twice Steps.First
	f.add(slices.Repeat([]ca.InventoryRow{{Profile: "few"}}, walked)...)
	f.add(slices.Repeat([]ca.InventoryRow{{Profile: "many"}}, catalog.MaxSorted+2)...)

	for _, c := range []struct {
		name, profile string
		order         catalog.Order
		limit         int
		first, next   int64
	}{
		{"all of few results", "few", catalog.ByName, walked, 1, 0},
		{"all but one of them", "few", catalog.ByName, walked - 1, 1, walked - 1},
		{"many results beyond the first walk", "many", catalog.EndsFirst, 3, walked + 1, walked + 3},
	} {
		p := planOf(t, certsearch.Term{Key: certsearch.ByProfile, Text: c.profile})
		hits, next, err := f.sortedPlaces(t.Context(), p, c.order, 0, c.limit)
		expect.ErrorIs(t, c.name, err, nil)
		expect.Equal(t, "the length of the page with "+c.name, len(hits), c.limit)
		expect.Equal(t, "its first result", hits[0], c.first)
		expect.Equal(t, "where it continues", next, c.next)
	}
}
