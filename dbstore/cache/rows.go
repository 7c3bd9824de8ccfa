// Package cache keeps in memory, bounded, the rows that requests read again and again. It is for a database that only this
// process writes, which tells it of every commit before the writer learns the outcome.
//
// Nothing exists only here, and no change is decided here: each is a compare-and-swap in the database. All methods work on a
// nil receiver, which keeps nothing.
package cache

import (
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// Size is how many rows of one kind a store keeps; all kinds together take about 10 MB.
const Size = 2048

// Rows keeps the most recently read rows of one kind, until they change. Callers must not modify them.
type Rows[V any] struct {
	mu      sync.Mutex
	kept    *simplelru.LRU[string, V]
	reading map[string]*int // the latest read of each key that is in progress and that no change has overtaken
}

// NewRows keeps at most that many.
func NewRows[V any](limit int) *Rows[V] {
	kept, _ := simplelru.NewLRU[string, V](max(limit, 1), nil) // NewLRU refuses only sizes below 1
	return &Rows[V]{kept: kept, reading: map[string]*int{}}
}

// Get returns the kept row, or reads it. Errors are not kept.
func (r *Rows[V]) Get(key string, read func() (V, error)) (V, error) {
	if r == nil {
		return read()
	}
	r.mu.Lock()
	if v, ok := r.kept.Get(key); ok {
		r.mu.Unlock()
		return v, nil
	}
	mine := new(int)
	r.reading[key] = mine
	r.mu.Unlock()

	v, err := read()

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reading[key] == mine {
		delete(r.reading, key)
		if err == nil {
			r.kept.Add(key, v)
		}
	}
	return v, err
}

// Add keeps a row that has just been created.
func (r *Rows[V]) Add(key string, v V) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.kept.Add(key, v)
}

// Peek returns a row if it is kept.
func (r *Rows[V]) Peek(key string) (v V, ok bool) {
	if r == nil {
		return v, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.kept.Get(key)
}

// Forget is called after a row has changed, or may have.
func (r *Rows[V]) Forget(key string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.kept.Remove(key)
	delete(r.reading, key)
}

// Clear forgets all rows.
func (r *Rows[V]) Clear() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.kept.Purge()
	clear(r.reading)
}
