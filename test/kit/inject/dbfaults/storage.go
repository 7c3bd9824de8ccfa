package dbfaults

import (
	"context"
	"testing"

	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/test/kit/inject"
)

// Storage is a database for an audit log whose transactions first meet each of their faults, and then commit.
type Storage struct {
	*tables.Store
	t      testing.TB
	faults *inject.Faults
}

// NewStorage wraps a store that was opened after [Enable].
func NewStorage(t testing.TB, store *tables.Store, spared ...string) *Storage {
	spared = append(spared,
		"dbstore.(*Tx).settle",         // the transaction has committed, and must not be repeated
		"dbstore.(*protector).catchUp", // an attempt before the transaction, which tries again
	)
	return &Storage{Store: store, t: t, faults: &inject.Faults{Spared: spared}}
}

// Update implements [audit.Storage].
func (s *Storage) Update(ctx context.Context, fn func(audit.Tx) error) error {
	return s.faults.Each(s.t, "Update", func() error { return s.Store.Update(ctx, fn) })
}
