package quorum

import (
	"fmt"
	"slices"
)

// ChangeRoster is the action that changes the officers, their roles or keys, or the quorum.
const ChangeRoster = "change-roster"

// RosterChange is a user list that followed another user list, with the officers' decision. Anyone who knows the previous user list can
// verify it.
type RosterChange struct {
	Roster  Roster  `json:"roster"`
	Warrant Warrant `json:"warrant"`       // from the previous officers
	Leaf    uint64  `json:"leaf,omitzero"` // its OpRoster entry; 0: it belongs to an earlier audit log
}

// Follows checks that the previous officers approved this user list as their successor. before is the digest of their user list, and the
// signed approval must grant exactly this change. The current time is not checked, because the decision may be years old. To follow a chain
// of changes, use [Tenure.Verify].
func (c RosterChange) Follows(before [32]byte) error {
	if err := c.Roster.Check(); err != nil {
		return fmt.Errorf("list of users, version %d: %w", c.Roster.Version, err)
	}

	p, err := DecodeProposal(c.Warrant.Proposal)
	if err != nil {
		return fmt.Errorf("list of users, version %d: %w", c.Roster.Version, err)
	}

	// The audit log and the time are the proposal's own: a restored CA keeps the user lists that were decided in its predecessor's audit
	// log.
	acts, _, err := c.Warrant.Check(p.Ledger, before, p.NotBefore)
	if err != nil {
		return fmt.Errorf("list of users, version %d: %w", c.Roster.Version, err)
	}

	want := ChangeRosterAct(c.Roster.Version, before, c.Roster.Digest())
	switch {
	case p.Action != ChangeRoster || !slices.Equal(acts, []string{want}):
		return fmt.Errorf("%w: list of users, version %d: the officers did not sign %q", ErrNotGranted, c.Roster.Version, want)
	case c.Roster.Version == 0 || c.Roster.Version != c.Warrant.Roster.Version+1: // the sum may have wrapped around
		return fmt.Errorf("%w: version %d of the list of users cannot follow version %d",
			ErrNotGranted, c.Roster.Version, c.Warrant.Roster.Version)
	}

	return nil
}
