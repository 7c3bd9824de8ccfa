package quorum

import (
	"fmt"
	"slices"
)

// ChangeUserList is the action that changes the officers, their roles or keys, or the quorum.
const ChangeUserList = "change-roster"

// UserListChange is a user list that followed another user list, with the officers' decision. Anyone who knows the previous user list can
// verify it.
type UserListChange struct {
	UserList       UserList       `json:"roster"`
	SignedApproval SignedApproval `json:"warrant"`       // from the previous officers
	Leaf           uint64         `json:"leaf,omitzero"` // its OpUserList entry; 0: it belongs to an earlier audit log
}

// Follows checks that the previous officers approved this user list as their successor. before is the digest of their user list, and the
// signed approval must grant exactly this change. The current time is not checked, because the decision may be years old. To follow a chain
// of changes, use [Tenure.Verify].
func (c UserListChange) Follows(before [32]byte) error {
	if err := c.UserList.Check(); err != nil {
		return fmt.Errorf("list of users, version %d: %w", c.UserList.Version, err)
	}

	p, err := DecodeProposal(c.SignedApproval.Proposal)
	if err != nil {
		return fmt.Errorf("list of users, version %d: %w", c.UserList.Version, err)
	}

	// The audit log and the time are the proposal's own: a restored CA keeps the user lists that were decided in its predecessor's audit
	// log.
	acts, _, err := c.SignedApproval.Check(p.Ledger, before, p.NotBefore)
	if err != nil {
		return fmt.Errorf("list of users, version %d: %w", c.UserList.Version, err)
	}

	want := ChangeUserListAct(c.UserList.Version, before, c.UserList.Digest())
	switch {
	case p.Action != ChangeUserList || !slices.Equal(acts, []string{want}):
		return fmt.Errorf("%w: list of users, version %d: the officers did not sign %q", ErrNotGranted, c.UserList.Version, want)
	case c.UserList.Version == 0 || c.UserList.Version != c.SignedApproval.UserList.Version+1: // the sum may have wrapped around
		return fmt.Errorf("%w: version %d of the list of users cannot follow version %d",
			ErrNotGranted, c.UserList.Version, c.SignedApproval.UserList.Version)
	}

	return nil
}
