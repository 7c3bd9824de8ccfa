package audit

import (
	"context"
	"slices"
)

// RosterRow is a roster as the database holds it.
type RosterRow struct {
	Electorate
	Version uint64
	Leaf    uint64   // index of its OpRoster entry; 0 for the first roster, and for those of an earlier ledger
	Ledger  LedgerID // in which it was decided; zero for the first one
	Grant   [32]byte // of the warrant that is stored with it
	// Verify returns an error unless the officers approved this roster to follow the one before it. The first has none.
	Verify func() error
	// InTenure reports whether a digest is that of this roster, or of an earlier one to which people were only added since.
	InTenure func(digest [32]byte) bool
}

// rosterReader reads the rosters, oldest first.
type rosterReader interface {
	RosterRows(ctx context.Context) ([]RosterRow, error)
}

// Electorates are the rosters of a database, checked against each other and against entry 0.
type Electorates struct {
	Rows  []RosterRow
	first int // position in Rows of the roster that entry 0 names
}

// ReadElectorates reads the rosters and checks their chain of trust: each must have been approved by the officers of the one
// before, and one of them must have the digest leaf0, from entry 0. A ledger without officers has no rosters.
func ReadElectorates(ctx context.Context, src rosterReader, leaf0 [32]byte) (e Electorates, err error) {
	if e.Rows, err = src.RosterRows(ctx); err != nil {
		return e, err
	}

	e.first = -1
	for i, r := range e.Rows {
		if r.Digest() == leaf0 {
			e.first = i
		}
		if i == 0 {
			continue
		}

		before := e.Rows[i-1]
		if r.Version != before.Version+1 {
			return e, violate(r.Leaf, "the database holds version %d of the list of users after version %d", r.Version, before.Version)
		}
		if err := r.Verify(); err != nil {
			return e, violate(r.Leaf, "the database contains a list of users that the officers did not approve: %v", err)
		}
	}

	if len(e.Rows) > 0 && e.first < 0 {
		return e, violate(0, "the officers or the quorum in the database are not those that it names")
	}

	return e, nil
}

// WithDigest finds a roster by its digest.
func (e Electorates) WithDigest(digest []byte) (Electorate, bool) {
	for _, r := range e.Rows {
		if d := r.Digest(); string(d[:]) == string(digest) {
			return r, true
		}
	}
	return nil, false
}

// InTenure reports whether the requests of a roster still count while another is in force.
func (e Electorates) InTenure(asked, inForce [32]byte) bool {
	return slices.ContainsFunc(e.Rows, func(r RosterRow) bool { return r.Digest() == inForce && r.InTenure(asked) })
}

// Changes returns the rosters that came into force on this ledger.
func (e Electorates) Changes() []RosterRow {
	if len(e.Rows) == 0 {
		return nil
	}
	return e.Rows[e.first+1:]
}

// Inherited returns the rosters of earlier ledgers, up to that of entry 0.
func (e Electorates) Inherited() []RosterRow {
	if len(e.Rows) == 0 {
		return nil
	}
	return e.Rows[:e.first+1]
}

// FollowsPredecessor is for a ledger that was restored from a predecessor. It reports whether its first roster descends from the
// predecessor's first, which has the given digest, through changes that were all decided in the predecessor.
func (e Electorates) FollowsPredecessor(digest [32]byte, predecessor LedgerID) bool {
	before := e.Inherited()
	at := slices.IndexFunc(before, func(r RosterRow) bool { return r.Digest() == digest })
	return at >= 0 && !slices.ContainsFunc(before[at+1:], func(r RosterRow) bool { return r.Ledger != predecessor })
}

// InForceAt returns the roster in force at an index.
func (e Electorates) InForceAt(index uint64) (found Electorate, ok bool) {
	for i, r := range e.Rows {
		if i <= e.first || r.Leaf < index {
			found = r
			ok = true
		}
	}
	return found, ok
}
