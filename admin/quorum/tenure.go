package quorum

import (
	"errors"
	"fmt"
	"slices"
)

// Tenure is the user list in force, with the user lists before it to which users were only added since. A request that names any of them
// can still be decided, by the users of the user list that it names. That is safe, because each of their votes would count under the user
// list in force too, and the quorum is the same. Any other change begins a new tenure, and so cancels all earlier requests.
type Tenure struct {
	digests [][32]byte // oldest first
	inForce *UserList  // nil if only its digest is known
}

// TenureOf returns the tenure of some user lists, oldest first, for a caller who has verified them. It takes at least one.
func TenureOf(digests ...[32]byte) Tenure { return Tenure{digests: digests} }

// First returns the digest of the user list with which the tenure began.
func (t Tenure) First() [32]byte {
	if len(t.digests) == 0 {
		return [32]byte{}
	}
	return t.digests[0]
}

// InForce returns the digest of the user list in force. No proposal matches the zeros of an empty tenure.
func (t Tenure) InForce() [32]byte {
	if len(t.digests) == 0 {
		return [32]byte{}
	}
	return t.digests[len(t.digests)-1]
}

// Includes reports whether requests that name this user list still count.
func (t Tenure) Includes(digest [32]byte) bool { return slices.Contains(t.digests, digest) }

// Trusted returns the digest to check a signed approval against: the digest of its own user list if the tenure includes it, or else the
// digest of the list in force.
func (t Tenure) Trusted(w *SignedApproval) [32]byte {
	if own := w.UserList.Digest(); t.Includes(own) {
		return own
	}
	return t.InForce()
}

// Then returns the tenure after a change. It does not verify the change; [Tenure.Verify] does.
func (t Tenure) Then(c UserListChange) Tenure {
	next := Tenure{inForce: &c.UserList}

	before := t.inForce
	if before == nil && c.SignedApproval.UserList.Digest() == t.InForce() {
		before = &c.SignedApproval.UserList
	}
	if before != nil && c.UserList.OnlyAddsTo(*before) {
		next.digests = slices.Clone(t.digests)
	}

	next.digests = append(next.digests, c.UserList.Digest())
	return next
}

// Verify checks that a change may follow the user list in force. Either its officers approved exactly this successor, or the officers of an
// earlier user list of the tenure approved a list that lacks only the users who were added since.
func (t Tenure) Verify(c UserListChange) error {
	asked := t.Trusted(&c.SignedApproval)
	if asked == t.InForce() || t.inForce == nil {
		return c.Follows(t.InForce())
	}

	// The signed approval has only the digest of what was approved. So that user list is derived from the result, and must lead to it
	// again.
	approved := c.UserList.without(t.inForce.addedTo(c.SignedApproval.UserList))
	approved.Version = c.SignedApproval.UserList.Version + 1
	err := t.verifyMerged(c, approved)
	if err == nil || c.SignedApproval.UserList.RPID != "" {
		return err
	}

	// The relying party may have come with those users too.
	approved.RPID = ""
	approved.Origins = nil
	return t.verifyMerged(c, approved)
}

func (t Tenure) verifyMerged(c UserListChange, approved UserList) error {
	asked := c.SignedApproval.UserList
	if err := (UserListChange{UserList: approved, SignedApproval: c.SignedApproval}).Follows(asked.Digest()); err != nil {
		return err
	}

	merged, err := Merge(asked, approved, *t.inForce)
	if err != nil {
		return fmt.Errorf("%w: list of users, version %d: %w", ErrNotGranted, c.UserList.Version, err)
	}
	if merged.Digest() != c.UserList.Digest() {
		return fmt.Errorf("%w: version %d of the list of users is not the approved list plus the users who were added since",
			ErrNotGranted, c.UserList.Version)
	}
	return c.UserList.Check()
}

// Merge returns the successor of the user list in force for a change that was asked under an earlier user list of its tenure: the approved
// user list, with the users who were added since. It fails if the two do not fit together, as when both add the same person.
func Merge(asked, approved, inForce UserList) (UserList, error) {
	merged := approved
	merged.Version = inForce.Version + 1
	merged.Officers = slices.Concat(approved.Officers, inForce.addedTo(asked))

	// The first person with a passkey brings the relying party.
	if asked.RPID == "" && inForce.RPID != "" {
		if approved.RPID != "" && (approved.RPID != inForce.RPID || !slices.Equal(approved.Origins, inForce.Origins)) {
			return UserList{}, errors.New("passkeys were given another address in the meantime")
		}
		merged.RPID = inForce.RPID
		merged.Origins = inForce.Origins
	}

	if err := merged.Check(); err != nil {
		return UserList{}, err
	}
	return merged, nil
}

// OnlyAddsTo reports whether r is the successor of a user list with further users, and no other change. If there was no relying party, it
// may name one.
func (r UserList) OnlyAddsTo(before UserList) bool {
	// The digest of version 0 does not cover groups, so somebody could claim that it had the groups which came later.
	if before.Version == 0 && before.Check() != nil {
		return false
	}

	added := r.addedTo(before)
	want := before.Successor()
	want.Officers = append(want.Officers, added...)
	if before.RPID == "" {
		want.RPID = r.RPID
		want.Origins = r.Origins
	}

	return len(added) > 0 && want.Digest() == r.Digest()
}

// addedTo returns the users whose names an earlier user list does not have.
func (r UserList) addedTo(earlier UserList) []Officer { return r.without(earlier.Officers).Officers }

func (r UserList) without(users []Officer) UserList {
	r.Officers = slices.DeleteFunc(slices.Clone(r.Officers), func(o Officer) bool {
		return slices.ContainsFunc(users, func(other Officer) bool { return other.Name == o.Name })
	})
	return r
}
