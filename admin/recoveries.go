package admin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"chancery/admin/quorum"
	"chancery/audit"
)

// RecoveryResolutions returns the recoveries of an audit log as a signer takes them, up to the user list in force of h. Officers sign
// recoveries in a file, so their signed approvals are in the audit log and not among the requests.
func RecoveryResolutions(ctx context.Context, ledger audit.RecoveryReader, h History) ([]quorum.Resolution, error) {
	places, err := ledger.Recoveries(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading recoveries: %w", err)
	}

	var all []quorum.Resolution
	for _, at := range places {
		err := ledger.Leaves(ctx, at, at+1, func(_ uint64, entry []byte) error {
			signedApproval, known, err := h.signedApprovalIn(entry)
			if err != nil {
				return fmt.Errorf("%w: the recovery of entry %d: %v", audit.ErrTampered, at, err)
			}
			if known {
				all = append(all, quorum.Resolution{SignedApproval: signedApproval})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	return all, nil
}

// signedApprovalIn rebuilds a signed approval from the [quorum.SignedApproval.Evidence] in an entry, and does not verify it. known is false
// if a user list that h lacks has signed it.
func (h History) signedApprovalIn(entry []byte) (w quorum.SignedApproval, known bool, err error) {
	leaf, err := audit.DecodeLeaf(bytes.Clone(entry))
	if err != nil {
		return w, false, err
	}
	evidence, _ := leaf.Get(audit.TagWarrant)
	items, _ := audit.ParseList(evidence) // a list that is cut short has no items
	if len(items) == 0 {
		return w, false, errors.New("its signed approval cannot be read")
	}

	w.Proposal = items[0]
	proposal, err := quorum.DecodeProposal(w.Proposal)
	if err != nil {
		return w, false, err
	}
	if w.UserList, known = h.WithDigest(proposal.UserList); !known {
		return w, false, nil
	}

	// These votes have no entries, so they count from 0.
	for i, item := range items[1:] {
		vote, ok := approvalIn(w.UserList, item)
		if !ok {
			return w, false, fmt.Errorf("vote %d is not from an officer", i)
		}

		vote.Leaf = uint64(i)
		w.Votes = append(w.Votes, vote)
	}

	return w, true, nil
}

// approvalIn reads one vote of a signed approval's evidence, which is the SHA-256 of an officer's key and then the signature.
func approvalIn(userList quorum.UserList, item []byte) (vote quorum.VoteRecord, ok bool) {
	if len(item) <= sha256.Size {
		return vote, false
	}

	for _, o := range userList.Officers {
		for _, key := range o.Keys() {
			if sha256.Sum256(key) == [sha256.Size]byte(item) {
				return quorum.VoteRecord{Officer: o.Name, SPKI: key, Decision: quorum.Approve, Signature: item[sha256.Size:]}, true
			}
		}
	}

	return vote, false
}
