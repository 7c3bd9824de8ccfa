package replica_test

import (
	"errors"
	"fmt"
	"testing"

	"chancery/dbstore/replica"
	"chancery/test/kit/expect"
)

func oneTable(t testing.TB) replica.Schema {
	t.Helper()

	schema, err := replica.NewSchema("CREATE TABLE thing (id TEXT PRIMARY KEY, data BLOB, open BOOLEAN)", []replica.Table{{Name: "thing"}})
	if err != nil {
		t.Fatal(err)
	}
	return schema
}

func TestCapturedChangesGiveTheSameRows(t *testing.T) {
	schema := oneTable(t)
	follower, err := replica.New(schema)
	expect.ErrorIs(t, "New", err, nil)
	defer follower.Close()
	source, err := follower.WorkingCopy()
	expect.ErrorIs(t, "WorkingCopy", err, nil)
	defer source.Close()

	for _, statement := range []string{
		"INSERT INTO thing VALUES ('a', NULL, TRUE), ('b', x'', FALSE), ('c', x'00', NULL), ('d', x'01', NULL)",
		"UPDATE thing SET id = 'e' WHERE id = 'c'",
		"DELETE FROM thing WHERE id = 'd'",
	} {
		changes, err := source.Capture(func() error { return source.Exec(statement) })
		expect.ErrorIs(t, statement, err, nil)
		for _, c := range changes {
			expect.ErrorIs(t, "repeating "+statement, schema.EachChange(c.Append(nil), follower.Apply), nil)
		}
	}

	var rows string
	const query = "SELECT group_concat(id || quote(data) || quote(open), ' ' ORDER BY id) FROM thing"
	expect.ErrorIs(t, "reading", follower.QueryRowContext(t.Context(), query).Scan(&rows), nil)
	expect.Equal(t, "the follower's rows", rows, "aNULL1 bX''0 eX'00'NULL")
}

func FuzzEachChange(f *testing.F) {
	schema := oneTable(f)
	f.Add(replica.Change{Table: schema[0], New: []any{"a", nil, int64(1)}}.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		_ = schema.EachChange(b, func(c replica.Change) error {
			for _, row := range [][]any{c.Old, c.New} {
				if row != nil {
					expect.Equal(t, "columns of a row", len(row), 3)
				}
			}
			return nil
		})
	})
}

func TestMalformedChangeIsRefused(t *testing.T) {
	schema := oneTable(t)
	encoded := replica.Change{Table: schema[0], Old: []any{"a", nil, int64(1)}, New: []any{"b", nil, int64(1)}}.Append(nil)

	for length := 1; length < len(encoded); length++ {
		err := schema.EachChange(encoded[:length], func(replica.Change) error { return nil })
		expect.Error(t, fmt.Sprintf("the first %d bytes", length), err, "malformed")
	}

	unknown := replica.Change{Table: &replica.Layout{Name: "other"}}.Append(nil)
	expect.Error(t, "an unknown table", schema.EachChange(unknown, nil), `protects no table "other"`)

	shortRow := replica.Change{Table: schema[0], Old: []any{"a"}}.Append(nil)
	expect.Error(t, "an old row of one column", schema.EachChange(shortRow, nil), "has 1 columns")

	refused := errors.New("refused")
	expect.ErrorIs(t, "a refused change", schema.EachChange(encoded, func(replica.Change) error { return refused }), refused)
}
