package quorum

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"chancery/audit/logformat"
)

// SignedApproval is the evidence behind a grant of the officers. It is self-contained: anyone who knows the audit log and the user list
// digest can check it without the server. Its JSON uses base64 for bytes.
type SignedApproval struct {
	Proposal []byte       `json:"proposal"`
	Votes    []VoteRecord `json:"votes"` // the approvals that make the grant, by entry index
	UserList UserList     `json:"roster"`
}

// VoteRecord is one vote as the audit log has it.
type VoteRecord struct {
	Officer   string   `json:"officer"`
	SPKI      []byte   `json:"spki"` // of the key that signed, DER
	Decision  Decision `json:"decision"`
	Signature []byte   `json:"signature"` // ECDSA, DER, of a CLI key; an encoded [Assertion] of a passkey
	Leaf      uint64   `json:"leaf"`      // index of its OpVote entry
}

// Check verifies a signed approval from its bytes alone. It requires that:
//
//   - the proposal belongs to this ledger, and is valid at the time now;
//   - the roster has the digest userListDigest, and the proposal was made for that roster and its rule of decision;
//   - a quorum of its voting officers, none of whom is the requester, signed their approval of exactly this proposal.
//
// It returns the granted acts and the proposal's nonce. Every error wraps [ErrNotGranted].
//
// Check cannot know whether the signed approval was used before. The caller prevents a replay by refusing nonces that it has seen.
func (w *SignedApproval) Check(
	ledger logformat.LedgerID, userListDigest [32]byte, now time.Time,
) (acts []string, nonce [32]byte, err error) {
	p, err := w.CheckFor(nil, ledger, userListDigest, now)
	return p.Acts, p.Nonce, err
}

// CheckFor is [SignedApproval.Check] with the votes of a panel, if there is one, in place of the officers' quorum.
func (w *SignedApproval) CheckFor(panel *Panel, ledger logformat.LedgerID, userListDigest [32]byte, now time.Time) (Proposal, error) {
	if w == nil {
		return Proposal{}, fmt.Errorf("%w: there is no signed approval", ErrNotGranted)
	}

	p, err := DecodeProposal(w.Proposal)
	if err != nil {
		return Proposal{}, fmt.Errorf("%w: %w", ErrNotGranted, err)
	}

	// The signed approval brings its own user list, which counts only because its digest is the digest that the caller trusts.
	userList := w.UserList
	if err := userList.Check(); err != nil {
		return Proposal{}, fmt.Errorf("%w: %w", ErrNotGranted, err)
	}

	digest := userList.Digest()
	switch {
	case p.Ledger != ledger:
		err = fmt.Errorf("the proposal belongs to audit log %x, this is audit log %x", p.Ledger[:8], ledger[:8])
	case digest != userListDigest || p.UserList != userListDigest:
		err = fmt.Errorf("the officers or the quorum are not those in force")
	case p.Policy != userList.PolicyDigest():
		// This policy is the rule of the quorum. [UserList.Policy] says what it adds to the user list's digest.
		err = fmt.Errorf("the proposal was made under another policy")
	case now.Before(p.NotBefore) || !now.Before(p.Expires):
		err = fmt.Errorf("it is %s; the proposal is valid from %s until before %s",
			now.UTC().Format(time.RFC3339), p.NotBefore.Format(time.RFC3339), p.Expires.Format(time.RFC3339))
	default:
		err = w.checkVotes(p, userList.Deciding(panel))
	}

	if err != nil {
		return Proposal{}, fmt.Errorf("%w: %w", ErrNotGranted, err)
	}

	return p, nil
}

// CheckUnder is [SignedApproval.CheckFor] for a request of an earlier user list. Its voters must still have the same keys and be a quorum
// under the user list in force. The current time is not checked.
func (w *SignedApproval) CheckUnder(inForce UserList, panel *Panel, ledger logformat.LedgerID) (Proposal, error) {
	p, _ := DecodeProposal(w.Proposal) // CheckFor refuses a proposal that cannot be read
	p, err := w.CheckFor(panel, ledger, p.UserList, p.NotBefore)
	if err != nil {
		return Proposal{}, err
	}
	if err := w.checkVotes(p, inForce.Deciding(panel)); err != nil {
		return Proposal{}, fmt.Errorf("%w: the officers or the quorum have changed: %w", ErrNotGranted, err)
	}
	return p, nil
}

// checkVotes requires every vote to be valid, and not only a quorum of them. The votes must be in the order of their entries,
// which is the order in which the grant's hash covers them.
func (w *SignedApproval) checkVotes(p Proposal, userList UserList) error {
	voted := map[string]bool{}
	for i, v := range w.Votes {
		o, onUserList := userList.Officer(v.Officer)
		isVoter := onUserList && userList.Votes(o)
		switch {
		case !isVoter || !o.Holds(v.SPKI):
			return fmt.Errorf("vote %d: no voting officer %q has this key in the list of users", i, v.Officer)
		case IsOwnRequest(p.Requester, o.Name):
			return fmt.Errorf("vote %d: officer %s is the requester and cannot approve it", i, o.Name)
		case voted[o.Name]:
			return fmt.Errorf("vote %d: officer %s approved twice", i, o.Name)
		case v.Decision != Approve:
			return fmt.Errorf("vote %d: officer %s did not approve", i, o.Name)
		case i > 0 && v.Leaf <= w.Votes[i-1].Leaf:
			return fmt.Errorf("vote %d: entry indexes must increase", i)
		}

		if err := userList.VerifyVote(o, v.SPKI, Approve, w.Proposal, v.Signature); err != nil {
			return fmt.Errorf("vote %d: %w", i, err)
		}
		voted[o.Name] = true
	}

	return userList.checkApprovals(w.Votes)
}

// Grant returns the hash of the grant that the signed approval supports, see [GrantHash].
func (w *SignedApproval) Grant() [32]byte {
	var leaves []uint64
	for _, v := range w.Votes {
		leaves = append(leaves, v.Leaf)
	}
	return GrantHash(ProposalHash(w.Proposal), leaves)
}

// Evidence returns the signed approval as in TagWarrant: the proposal, then for each vote the SHA-256 of the officer's SPKI DER ‖
// signature.
func (w *SignedApproval) Evidence() [][]byte {
	items := [][]byte{w.Proposal}
	for _, v := range w.Votes {
		officer := sha256.Sum256(v.SPKI)
		items = append(items, append(officer[:], v.Signature...))
	}
	return items
}

// ErrNotGranted is wrapped by every refusal of an act.
var ErrNotGranted = errors.New("the operation is not approved")
