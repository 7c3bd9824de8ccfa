package replica_test

import (
	"testing"

	"chancery/dbstore/replica"
	"chancery/test/kit/expect"
)

// SQLite lets a column hold any type, and the log of changes does not tell text from bytes.
func TestValuesHaveTheTypesOfTheirColumns(t *testing.T) {
	schema := oneTable(t)
	empty, err := replica.New(schema)
	expect.ErrorIs(t, "New", err, nil)
	defer empty.Close()

	working, err := empty.WorkingCopy()
	expect.ErrorIs(t, "WorkingCopy", err, nil)
	defer working.Close()

	before, after := []any{"a", []byte("text"), int64(1)}, []any{"a", []byte("text"), int64(0)}
	expect.ErrorIs(t, "inserting", working.Exec("INSERT INTO thing VALUES (x'61', 'text', TRUE)"), nil)
	changes, err := working.Capture(func() error { return working.Exec("UPDATE thing SET open = FALSE") })
	expect.ErrorIs(t, "Capture", err, nil)
	expect.Equal(t, "the captured rows", [][]any{changes[0].Old, changes[0].New}, [][]any{before, after})

	err = schema.EachChange(changes[0].Append(nil), func(c replica.Change) error {
		expect.Equal(t, "the decoded rows", [][]any{c.Old, c.New}, [][]any{before, after})
		return nil
	})
	expect.ErrorIs(t, "EachChange", err, nil)

	rows, err := working.QueryContext(t.Context(), schema[0].SelectAll())
	expect.ErrorIs(t, "selecting", err, nil)
	defer rows.Close()

	rows.Next()
	scanned, err := schema[0].Scan(rows)
	expect.ErrorIs(t, "Scan", err, nil)
	expect.ErrorIs(t, "reading", rows.Err(), nil)
	expect.Equal(t, "the scanned row", scanned, after)
}

func TestClosedReplicaHasNoWorkingCopy(t *testing.T) {
	closed, err := replica.New(oneTable(t))
	expect.ErrorIs(t, "New", err, nil)
	expect.ErrorIs(t, "Close", closed.Close(), nil)

	_, err = closed.WorkingCopy()
	expect.Error(t, "WorkingCopy", err, "connection is already closed")
}
