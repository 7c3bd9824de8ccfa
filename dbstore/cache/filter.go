package cache

import (
	"context"
	"database/sql"
	"hash/maphash"
	"sync"
	"sync/atomic"
)

// Filter is a Bloom filter with one hash function over the keys of a table. It saves the query for most keys that the table does
// not have: a clear bit proves that a key is absent, while a set bit proves nothing. Bits are never cleared, and with a million
// keys a fifth of the absent ones are still looked up.
type Filter struct {
	seed    maphash.Seed
	bits    [filterBits / 32]atomic.Uint32
	loading sync.Mutex
	needed  atomic.Uint64 // counts the calls of Clear, from 1
	loaded  atomic.Uint64 // the value of needed when the last complete load began
}

const filterBits = 1 << 22

// NewFilter returns a filter that reads the table on first use.
func NewFilter() *Filter {
	f := &Filter{seed: maphash.MakeSeed()}
	f.Clear()
	return f
}

// Lacks reports whether the table certainly lacks a key. load must add all keys of the table; while it runs, or if it
// fails, nothing is certain.
func (f *Filter) Lacks(key string, load func(add func(key string)) error) bool {
	if f == nil || !f.ready(load) {
		return false
	}
	word, bit := f.place(key)
	return word.Load()&bit == 0
}

// Each runs a query and calls a function for each row.
type Each func(ctx context.Context, row func(*sql.Rows) error, query string, args ...any) error

// Column returns the load for [Filter.Lacks] from a query with one column.
func Column(ctx context.Context, each Each, query string) func(add func(string)) error {
	return func(add func(string)) error {
		return each(ctx, func(rows *sql.Rows) error {
			var key string
			if err := rows.Scan(&key); err != nil {
				return err
			}
			add(key)
			return nil
		}, query)
	}
}

func (f *Filter) ready(load func(add func(string)) error) bool {
	needed := f.needed.Load()
	if f.loaded.Load() == needed {
		return true
	}
	if !f.loading.TryLock() {
		return false
	}
	defer f.loading.Unlock()

	if load(f.Add) != nil {
		return false
	}

	f.loaded.Store(needed)
	return true
}

// Add is called after a key was stored, or may have been.
func (f *Filter) Add(key string) {
	if f != nil {
		word, bit := f.place(key)
		word.Or(bit)
	}
}

// Clear is called after unknown changes: the table is read again.
func (f *Filter) Clear() {
	if f != nil {
		f.needed.Add(1)
	}
}

func (f *Filter) place(key string) (word *atomic.Uint32, bit uint32) {
	n := maphash.String(f.seed, key) % filterBits
	return &f.bits[n/32], 1 << (n % 32)
}
