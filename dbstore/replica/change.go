package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"chancery/dbstore/dbkey"
)

// Change is what has happened to one row. Old is nil for an insert, and New for a deletion.
type Change struct {
	Table    *Layout
	Old, New []any
}

// Redacted returns the change as the database's own table gets it.
func (c Change) Redacted() Change {
	return Change{Table: c.Table, Old: c.Table.Redacted(c.Old), New: c.Table.Redacted(c.New)}
}

// Inverse returns the change that undoes c.
func (c Change) Inverse() Change { return Change{Table: c.Table, Old: c.New, New: c.Old} }

// Growth returns by how many bytes the change lengthens an encoding of all rows as inserts.
func (c Change) Growth() int64 {
	size := func(row []any) int64 {
		if row == nil {
			return 0
		}
		return int64(len(Change{Table: c.Table, New: row}.Append(nil)))
	}
	return size(c.New) - size(c.Old)
}

// Run carries the change out with statements that both databases understand.
func (c Change) Run(exec func(statement string, args ...any) error) error {
	l := c.Table
	keyIsGone := c.Old != nil && (c.New == nil || !Equal(l.KeyOf(c.Old), l.KeyOf(c.New)))
	if keyIsGone {
		if err := exec(l.remove, l.KeyOf(c.Old)...); err != nil {
			return err
		}
	}
	if c.New == nil {
		return nil
	}
	return exec(l.Upsert.One(), l.Arguments(c.New)...)
}

// Arguments returns the values of a row for a statement. PostgreSQL takes no number for a Boolean.
func (l *Layout) Arguments(row []any) []any {
	args := slices.Clone(row)
	for i, value := range args {
		if n, isNumber := value.(int64); isNumber && l.types[i] == "BOOLEAN" {
			args[i] = n != 0
		}
	}
	return args
}

// KeyOf returns the values that identify a row.
func (l *Layout) KeyOf(row []any) []any {
	key := make([]any, len(l.Key))
	for i, column := range l.Key {
		key[i] = row[slices.Index(l.Columns, column)]
	}
	return key
}

// Equal reports whether two rows have the same values.
func Equal(a, b []any) bool {
	return bytes.Equal(dbkey.AppendValues(nil, a), dbkey.AppendValues(nil, b))
}

// Append encodes the change as three lists: the table's name, the old row and the new row.
func (c Change) Append(b []byte) []byte {
	b = dbkey.AppendValues(b, []any{c.Table.Name})
	b = dbkey.AppendValues(b, c.Old)
	return dbkey.AppendValues(b, c.New)
}

// EachChange calls fn for the changes that [Change.Append] has put into b.
func (s Schema) EachChange(b []byte, fn func(Change) error) (err error) {
	for len(b) > 0 {
		var c Change
		if c.Table, b, err = s.cutTable(b); err != nil {
			return err
		}
		if c.Old, b, err = c.Table.cutRow(b); err != nil {
			return err
		}
		if c.New, b, err = c.Table.cutRow(b); err != nil {
			return err
		}

		if err := fn(c); err != nil {
			return err
		}
	}
	return nil
}

func (s Schema) cutTable(b []byte) (l *Layout, rest []byte, err error) {
	list, rest, err := dbkey.CutValues(b)
	if err != nil {
		return nil, nil, err
	}
	if len(list) != 1 {
		return nil, nil, errors.New("a change names no table")
	}

	name, _ := list[0].([]byte)
	l = s.Named(string(name))
	if l == nil {
		return nil, nil, fmt.Errorf("this version protects no table %q", name)
	}
	return l, rest, nil
}

func (l *Layout) cutRow(b []byte) (row []any, rest []byte, err error) {
	row, rest, err = dbkey.CutValues(b)
	if err != nil {
		return nil, nil, err
	}
	if row != nil && len(row) != len(l.Columns) {
		return nil, nil, fmt.Errorf("a row of %s has %d columns, and this version %d", l.Name, len(row), len(l.Columns))
	}

	l.normalize(row)
	return row, rest, nil
}
