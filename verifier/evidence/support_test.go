package evidence

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// The period of these tests is one day, and has the entries 100 to 200.
var (
	noon    = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	theSpan = span{from: noon.Add(-12 * time.Hour), until: noon.Add(12 * time.Hour), first: 100, last: 200}
)

type fields = map[leaf.Tag]string

func eventAt(index uint64, op leaf.Op, values fields) check.Entry {
	l := &leaf.Leaf{Kind: leaf.Event, Op: op, Time: noon.UnixMicro()}
	for tag, value := range values {
		l.Fields = append(l.Fields, leaf.Field{Tag: tag, Value: []byte(value)})
	}
	return check.Entry{Index: index, Leaf: l}
}

func encodeList(items ...[]byte) string {
	var encoded []byte
	for _, item := range items {
		encoded = binary.BigEndian.AppendUint16(encoded, uint16(len(item)))
		encoded = append(encoded, item...)
	}
	return string(encoded)
}

// openIn returns an opener of tables in a folder.
func openIn(t *testing.T, dir string) opener {
	return func(name string, columns ...string) *table {
		one := newTable(toFolder(dir), name, columns...)
		t.Cleanup(func() { one.close() })
		return one
	}
}

// expectColumn compares one column of a table, from top to bottom.
func expectColumn(t *testing.T, of *table, column string, want ...string) {
	t.Helper()

	var got []string
	for _, row := range of.head {
		got = append(got, row[slices.Index(of.columns, column)])
	}
	if !slices.Equal(got, want) {
		t.Errorf("the column %q of %s.csv = %q, want %q", column, of.name, got, want)
	}
}
