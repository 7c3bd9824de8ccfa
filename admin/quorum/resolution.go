package quorum

import (
	"fmt"

	"chancery/audit/logformat"
)

// Resolution is an approved request whose effect lasts, such as the adoption of a key. A signer records it once, and so knows what the
// officers have decided without trusting the database.
type Resolution struct {
	SignedApproval SignedApproval `json:"warrant"`
	Parameters     []byte         `json:"parameters"` // canonical JSON
}

// Check verifies that the officers of a user list approved exactly these parameters in an audit log, and returns their proposal. The
// current time is not checked, so that a node which was off can catch up. Every error wraps [ErrNotGranted].
func (r Resolution) Check(ledger logformat.LedgerID, userList [32]byte) (Proposal, error) {
	p, err := DecodeProposal(r.SignedApproval.Proposal)
	if err != nil {
		return Proposal{}, fmt.Errorf("%w: %w", ErrNotGranted, err)
	}

	// The audit log keeps the signed approval of a recovery without its parameters, and a signer needs only its act.
	bareRecovery := p.Action == recoverAction && len(r.Parameters) == 0
	if !bareRecovery && ParametersDigest(r.Parameters) != p.Parameters {
		return Proposal{}, fmt.Errorf("%w: the parameters are not those that were signed", ErrNotGranted)
	}
	return r.SignedApproval.CheckFor(nil, ledger, userList, p.NotBefore)
}
