package audit

import (
	"context"
	"slices"
)

// Electorate is a roster of officers as verifiers see it; package admin has the server's only implementation.
// [cmd/chancery-verify] has a second one.
type Electorate interface {
	// Digest returns what leaf 0, proposals and OpRoster leaves name it by.
	Digest() [32]byte
	// Signer names the officer whose key, by the SHA-256 of its SPKI, signed a decision about a proposal; cli: it is a CLI
	// key. It fails if no officer's key did.
	Signer(key [32]byte, decision uint8, proposal, signature []byte) (officer string, cli bool, err error)
	// Enough reports whether approvals of these officers are sufficient, cli of them by CLI keys; if not, why.
	Enough(officers []string, cli int) error
	// Asked reports whether a requester is this officer, who then has no vote.
	Asked(requester, officer string) bool
}

// RosterRow is a roster as the database holds it.
type RosterRow struct {
	Electorate
	Version uint64
	Leaf    uint64   // its OpRoster leaf; 0: the first roster, and those of an earlier ledger
	Ledger  LedgerID // in which it was decided; zero for the first one
	// Follows reports whether the officers of the roster with this digest approved it; nil for the first one.
	Follows func(before [32]byte) error
}

// rosterReader reads the rosters, oldest first.
type rosterReader interface {
	RosterRows(ctx context.Context) ([]RosterRow, error)
}

// Electorates are the rosters of a database, checked against each other and against leaf 0.
type Electorates struct {
	Rows  []RosterRow
	first int // index in rows of leaf 0's roster
}

// ReadElectorates checks that each roster follows the one before, and that one of them is
// that of leaf 0. A ledger without officers has none.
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
			return e, violate(r.Leaf, "the database holds roster %d after roster %d", r.Version, before.Version)
		}
		if err := r.Follows(before.Digest()); err != nil {
			return e, violate(r.Leaf, "the database contains a roster that the officers did not approve: %v", err)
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

// Changes returns the rosters that came into force on this ledger.
func (e Electorates) Changes() []RosterRow {
	if len(e.Rows) == 0 {
		return nil
	}
	return e.Rows[e.first+1:]
}

// Inherited returns the rosters of earlier ledgers, up to that of leaf 0.
func (e Electorates) Inherited() []RosterRow {
	if len(e.Rows) == 0 {
		return nil
	}
	return e.Rows[:e.first+1]
}

// FollowsPredecessor reports whether the officers of leaf 0 are those of leaf 0 of a predecessor, or
// followed from them by decisions in its ledger.
func (e Electorates) FollowsPredecessor(digest [32]byte, predecessor LedgerID) bool {
	before := e.Inherited()
	at := slices.IndexFunc(before, func(r RosterRow) bool { return r.Digest() == digest })
	return at >= 0 && !slices.ContainsFunc(before[at+1:], func(r RosterRow) bool { return r.Ledger != predecessor })
}

// InForceAt returns the roster in force at an index.
func (e Electorates) InForceAt(index uint64) (found Electorate, ok bool) {
	for i, r := range e.Rows {
		if i <= e.first || r.Leaf < index {
			found, ok = r, true
		}
	}
	return found, ok
}
