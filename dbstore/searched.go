package dbstore

import (
	"context"

	"chancery/audit"
)

// searching has a slot for each running search. Searches get half of the read connections, so that issuance, status responses
// and sign-ins always find one, however many pages and exports are searching.
var searching = make(chan struct{}, poolSize()/2)

// TakeSearchSlot waits until a search may run. The caller calls leave when the search has finished.
func TakeSearchSlot(ctx context.Context) (leave func(), err error) {
	select {
	case searching <- struct{}{}:
		return func() { <-searching }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// searched is the audit log as searches read it.
type searched struct{ s LedgerReader }

// Searched returns the audit log for [audit.Find], which shares the same slots.
func (s LedgerReader) Searched() audit.FindStorage { return searched{s} }

func (l searched) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	leave, err := TakeSearchSlot(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return l.s.Leaves(ctx, from, to, fn)
}

func (l searched) Events(ctx context.Context, below uint64, limit int) ([]audit.StoredLeaf, error) {
	leave, err := TakeSearchSlot(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	return l.s.Events(ctx, below, limit)
}
