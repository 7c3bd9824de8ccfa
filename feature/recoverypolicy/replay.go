package recoverypolicy

import (
	"context"
	"errors"
	"slices"
	"time"

	"chancery/audit"
)

// Replayer turns a lost event into the change that repeats it. It writes nothing, and may correct the entry's fields.
//
// [ErrNothing] passes over the entry, and audit.ErrUnavailable or audit.ErrTampered ends the recovery. Any other error is reported to the
// officers as the reason why the entry is not recovered.
type Replayer func(ctx context.Context, e *Entry, report Report) (Change, error)

// ErrNothing ends the replay of an entry that needs no repeating.
var ErrNothing = errors.New("there is nothing to repeat")

// ErrMismatch refuses a line of the journal that contradicts itself or the request that it claims.
var ErrMismatch = errors.New("it is not what the officers approved, or the journal was changed")

// Change holds what is needed to repeat a lost entry, besides the entry itself.
type Change struct {
	Rows     []audit.RowChange
	Says     string             // to the officers
	Optional bool               // a conflict means that there is nothing to do: it is gone, or already so
	Then     func(index uint64) // is called once the entry is back
}

// Report tells the officers what does not come back.
type Report struct {
	// NotBack adds a line.
	NotBack func(format string, args ...any)
	// Unsigned notes a credential that an administrator gave in the lost time. No officer signed for it, so it must be created again.
	Unsigned func(id, what string)
	// Ended retracts such a note, because the credential was also revoked in the lost time.
	Ended func(id string)
}

// Entry is a lost entry as the journal claims it.
type Entry struct {
	audit.Leaf
	Rows []audit.RowChange
}

// Text returns a field, or "".
func (e *Entry) Text(t audit.Tag) string {
	b, _ := e.Get(t)
	return string(b)
}

// Digest returns a field that holds a hash, or zeros.
func (e *Entry) Digest(t audit.Tag) [32]byte {
	h, _ := e.Hash(t)
	return h
}

// Has reports whether the entry has a field.
func (e *Entry) Has(t audit.Tag) bool {
	_, ok := e.Get(t)
	return ok
}

// Set replaces a field, or removes it if the value is empty.
func (e *Entry) Set(t audit.Tag, value []byte) {
	f := audit.Fields(slices.DeleteFunc(slices.Clone(e.Fields), func(f audit.Field) bool { return f.Tag == t }))
	f.Bytes(t, value)
	e.Fields = f.Sorted()
}

// RowTime returns the entry's time for a row that revokes access. It is never stored as 0, which means that nothing was revoked.
func (e *Entry) RowTime() time.Time { return time.Unix(max(e.Time.Unix(), 1), 0) }

// First returns the first of the rows that has a type.
func First[P audit.RowChange](rows []audit.RowChange) (row P, ok bool) {
	for _, p := range rows {
		if row, ok = p.(P); ok {
			break
		}
	}
	return row, ok
}
