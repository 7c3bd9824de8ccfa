package audit

import (
	"context"
	"slices"
)

// UserListRow is a user list as the database holds it.
type UserListRow struct {
	Electorate
	Version uint64
	Leaf    uint64   // index of its OpUserList entry; 0 for the first user list, and for the user lists of an earlier audit log
	Ledger  LedgerID // the audit log in which the user list was decided; zero for the first user list
	Grant   [32]byte // the grant of the signed approval that is stored with the user list
	// Verify returns an error unless the officers approved this user list to follow the previous user list. The first user list has none.
	Verify func() error
	// InTenure reports whether a digest belongs to this user list, or to an earlier user list to which users were only added since.
	InTenure func(digest [32]byte) bool
}

// userListReader reads the user lists, oldest first.
type userListReader interface {
	UserListRows(ctx context.Context) ([]UserListRow, error)
}

// Electorates are the user lists of a database, checked against each other and against entry 0.
type Electorates struct {
	Rows  []UserListRow
	first int // position in Rows of the user list that entry 0 names
}

// ReadElectorates reads the user lists and checks their chain of trust: each must have been approved by the officers of the previous user
// list, and one of them must have the digest leaf0, from entry 0. An audit log without officers has no user lists.
func ReadElectorates(ctx context.Context, src userListReader, leaf0 [32]byte) (e Electorates, err error) {
	if e.Rows, err = src.UserListRows(ctx); err != nil {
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

// WithDigest finds a user list by its digest.
func (e Electorates) WithDigest(digest []byte) (Electorate, bool) {
	for _, r := range e.Rows {
		if d := r.Digest(); string(d[:]) == string(digest) {
			return r, true
		}
	}
	return nil, false
}

// InTenure reports whether the requests of a user list still count while another user list is in force.
func (e Electorates) InTenure(asked, inForce [32]byte) bool {
	return slices.ContainsFunc(e.Rows, func(r UserListRow) bool { return r.Digest() == inForce && r.InTenure(asked) })
}

// Changes returns the user lists that came into force on this audit log.
func (e Electorates) Changes() []UserListRow {
	if len(e.Rows) == 0 {
		return nil
	}
	return e.Rows[e.first+1:]
}

// Inherited returns the user lists of earlier audit logs, up to the user list of entry 0.
func (e Electorates) Inherited() []UserListRow {
	if len(e.Rows) == 0 {
		return nil
	}
	return e.Rows[:e.first+1]
}

// FollowsPredecessor is for an audit log that was restored from a predecessor. It reports whether its first user list descends from the
// predecessor's first user list, which has the given digest, through changes that were all decided in the predecessor.
func (e Electorates) FollowsPredecessor(digest [32]byte, predecessor LedgerID) bool {
	before := e.Inherited()
	at := slices.IndexFunc(before, func(r UserListRow) bool { return r.Digest() == digest })
	return at >= 0 && !slices.ContainsFunc(before[at+1:], func(r UserListRow) bool { return r.Ledger != predecessor })
}

// InForceAt returns the user list in force at an index.
func (e Electorates) InForceAt(index uint64) (found Electorate, ok bool) {
	for i, r := range e.Rows {
		if i <= e.first || r.Leaf < index {
			found = r
			ok = true
		}
	}
	return found, ok
}
