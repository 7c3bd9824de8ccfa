package inventory

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/dbstore"
	"chancery/test/kit/expect"
)

func TestTrigramsAreThreeCharactersAndNotBytes(t *testing.T) {
	for text, want := range map[string][]string{"ab": nil, "abc": {"abc"}, "büro": {"bür", "üro"}} {
		expect.Equal(t, "the trigrams of "+text, slices.Collect(trigrams(text)), want)
	}
}

func TestOnlyWordsWithATrigramAreLookedUp(t *testing.T) {
	for text, want := range map[string][][]string{"bü": nil, "bür": {{"bür"}}} {
		p := planOf(t, certsearch.Term{Key: certsearch.ByCN, Text: text})
		expect.Equal(t, "the words of "+text, p.words, want)
	}
}

func TestAtMostSixRareTrigramsAreLookedUp(t *testing.T) {
	for _, c := range []struct {
		name  string
		text  string
		usual map[string]int
		want  []string
	}{
		{"a long word", "abcdefghi", nil, []string{"abc", "bcd", "cde", "def", "efg", "fgh"}},
		{"the rarest first", "abcde", map[string]int{"abc": 2, "bcd": 1}, []string{"cde", "bcd", "abc"}},
		{"at the limit and beyond it", "abcde", map[string]int{"abc": usualPart + 1, "bcd": usualPart}, []string{"cde", "bcd"}},
		{"only common ones", "abcd", map[string]int{"abc": 90, "bcd": 80}, []string{"bcd"}},
	} {
		expect.Equal(t, c.name, rarest(c.text, c.usual), c.want)
	}
}

func TestListsAreIntersectedUpToTheirLastNumber(t *testing.T) {
	expect.Equal(t, "equal ends", common([][]byte{{0, 1, 0, 2, 0, 3, 1, 0}, {0, 2, 1, 0}}), []uint16{2, 256})
	expect.Equal(t, "a list that ends early", common([][]byte{{0, 2, 0, 9}, {0, 1, 0, 2, 0, 3}}), []uint16{2})
	expect.Equal(t, "one list", common([][]byte{{0, 7}}), []uint16{7})
}

func TestCommonTrigramsAreCountedOnceAMinute(t *testing.T) {
	f := newFixture(t)
	synctest.Test(t, func(t *testing.T) {
		count := func() int { return must(f.usualParts(t.Context()))["www"] }

		f.add(ca.InventoryRow{CN: "www"})
		expect.Equal(t, "the first count", count(), 1)

		f.add(ca.InventoryRow{CN: "www"})
		time.Sleep(time.Minute - time.Nanosecond)
		expect.Equal(t, "the count within the minute", count(), 1)

		time.Sleep(time.Nanosecond)
		expect.Equal(t, "the count after it", count(), 2)
	})
}

func TestIndexOfNamesIsUsedUnlessItLagsByOverThreeSegments(t *testing.T) {
	f := newFixture(t)
	indexed := f.db.HasTextIndex()

	for _, c := range []struct {
		name         string
		done, before int64
		used         bool
	}{
		{"three segments behind", 10 + 3<<segmentBits, 99, true},
		{"one entry more", 11 + 3<<segmentBits, 99, false},
		{"a page that begins in the index", 11 + 3<<segmentBits, 11, true},
		{"a page that begins just above it", 11 + 3<<segmentBits, 12, false},
	} {
		f.exec("UPDATE inventory_mark SET done = ?, text = 10", c.done)
		p := &plan{words: [][]string{{"www"}}}
		_, _, err := f.addTrigramLists(t.Context(), p, c.before, 9)
		expect.ErrorIs(t, c.name, err, nil)
		expect.Equal(t, c.name, len(p.lists) == 1, c.used && indexed)
	}

	// A batch without rows lets the index catch up.
	f.exec("UPDATE inventory_mark SET done = 0, text = 0")
	f.add(ca.InventoryRow{CN: "www"})
	f.exec("UPDATE inventory_mark SET text = 0")
	expect.Equal(t, "whether names are missing", must(f.NotInInventory(t.Context(), 9)).Names, indexed)

	f.add()
	expect.Equal(t, "whether they are after an empty batch", must(f.NotInInventory(t.Context(), 9)).Names, false)
}

// A backup of PostgreSQL is a SQLite file with the table inventory_part.
func TestPostingsAreReadBySegmentUntilTheyAreMoreThanFew(t *testing.T) {
	f := newFixture(t)
	all := postings{}
	for _, done := range []int64{1, 2, 5, 6, 9} {
		all.add(done, "abcd", segmentBits)
	}
	all.add(10, "abc", segmentBits)
	expect.Error(t, "storing them without their table", f.update(all.insertEach), "no such table")

	f.exec("CREATE TABLE inventory_part (part, segment, places, PRIMARY KEY (part, segment))")
	expect.ErrorIs(t, "storing them", f.update(all.insertEach), nil)

	for _, c := range []struct {
		few  int
		want []int64
		more bool
	}{
		{5, []int64{9, 6, 5, 2, 1}, false},
		{2, []int64{9, 6, 5}, true},
	} {
		f.index.steps.Few = c.few
		found, more, err := f.placesOf(t.Context(), []string{"abc", "bcd"})
		expect.ErrorIs(t, "placesOf", err, nil)
		expect.Equal(t, "the places", found, c.want)
		expect.Equal(t, "whether there are more", more, c.more)
	}
}

// postingsTx is a transaction on PostgreSQL that notes the lists that are inserted into inventory_part.
type postingsTx struct {
	pgx.Tx
	lists [][]byte
}

func (tx *postingsTx) Exec(_ context.Context, query string, args ...any) (pgconn.CommandTag, error) {
	if strings.HasPrefix(query, "INSERT INTO inventory_part") {
		tx.lists = append(tx.lists, args[2].([][]byte)...)
	}
	return pgconn.CommandTag{}, nil
}

func TestConversionIndexesEachImportedCertificateOnce(t *testing.T) {
	from := must(sql.Open("sqlite3", ":memory:"))
	defer from.Close()
	from.SetMaxOpenConns(1)
	must(from.ExecContext(t.Context(), `CREATE TABLE inventory (done, cn, names);
		INSERT INTO inventory VALUES (-7, 'a', 'b'), (-6, 'a', 'b'), (-1, 'a', 'b'), (1, 'a', 'b')`))

	var convert dbstore.Conversion = (&Index{steps: Steps{SegmentBits: segmentBits}}).ConvertToPostgres
	to := &postingsTx{}
	expect.ErrorIs(t, "ConvertToPostgres", convert(t.Context(), from, to), nil)
	expect.Equal(t, "the lists of the segments", to.lists, [][]byte{{0, 1, 0, 2}, {0, 3}})
}
