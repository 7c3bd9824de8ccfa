package dbstore

import (
	"sync"
	"time"
)

// quietPeriod is the time during which no transaction on a PostgreSQL server has written anything, by whatever role. The audit log reads
// the head row once a second, and that query also returns the server's snapshot, which changes whenever a transaction that has written ends
// (PostgreSQL, "Transaction ID and Snapshot Information Functions").
type quietPeriod struct {
	mu       sync.Mutex
	snapshot string
	from, to time.Time // when the first and the last query with that snapshot ended
}

// quietFor is how long a query vouches for the time after it.
const quietFor = 2 * time.Second

func (q *quietPeriod) note(snapshot string) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.to = time.Now()
	if snapshot != q.snapshot {
		q.snapshot = snapshot
		q.from = q.to
	}
}

// UnchangedSince reports whether nobody has written to the database since a time, so that a check of its rows would find what it found
// then. It may miss a write of the last two seconds. On SQLite, where a check costs no round trips, it is always false.
func (s *Store) UnchangedSince(t time.Time) bool {
	q := s.db.quiet
	if q == nil {
		return false
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Since(q.to) < quietFor && q.from.Before(t)
}
