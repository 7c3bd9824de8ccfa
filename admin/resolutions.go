package admin

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
)

// GrantedStorage reads the requests that were approved. Package dbstore implements it.
type GrantedStorage interface {
	// Granted lists at most limit proposals whose grant is recorded after an entry, in the order of these grants.
	Granted(ctx context.Context, after uint64, limit int) ([]Record, error)
	Votes(ctx context.Context, proposal [32]byte) ([]quorum.VoteRecord, error)
}

// Resolutions finds the approved requests that a signer must learn of, and rebuilds their signed approvals from the stored votes. It reads
// each request once, and is safe for concurrent use.
type Resolutions struct {
	Storage GrantedStorage

	mu    sync.Mutex
	read  uint64 // the entry of the last grant that was looked at
	found []quorum.Resolution
}

// All returns the resolutions in the order of their grants, up to the user list in force of h. Read h first: a user list that is newer than
// the list could make a signer pass over a resolution of the officers before it.
func (rs *Resolutions) All(ctx context.Context, h History) ([]quorum.Resolution, error) {
	const page = 500

	rs.mu.Lock()
	defer rs.mu.Unlock()

	for {
		records, err := rs.Storage.Granted(ctx, rs.read, page)
		if err != nil {
			return nil, fmt.Errorf("listing approved requests: %w", err)
		}

		for _, rec := range records {
			later, err := rs.add(ctx, h, rec)
			if err != nil {
				return nil, err
			}
			if later {
				return slices.Clone(rs.found), nil
			}
			rs.read = rec.GrantLeaf
		}

		if len(records) < page {
			return slices.Clone(rs.found), nil
		}
	}
}

// add keeps a request if it is a resolution. later is set if a user list that h does not have yet has decided it.
func (rs *Resolutions) add(ctx context.Context, h History, rec Record) (later bool, err error) {
	p, err := quorum.DecodeProposal(rec.Proposal)
	if err != nil {
		return false, fmt.Errorf("%w: proposal %s: %v", audit.ErrTampered, quorum.ProposalID(rec.Hash), err)
	}
	if !approvalterms.IsResolution(p.Action, rec.Parameters) {
		return false, nil
	}

	userList, known := h.WithDigest(p.UserList)
	if !known {
		return true, nil
	}
	votes, err := rs.Storage.Votes(ctx, rec.Hash)
	if err != nil {
		return false, fmt.Errorf("reading votes: %w", err)
	}

	approvals := slices.DeleteFunc(votes, func(v quorum.VoteRecord) bool { return v.Decision != quorum.Approve })
	deciding, _ := userList.DecidingVotes(approvals) // the signer refuses a signed approval with too few
	signedApproval := quorum.SignedApproval{Proposal: rec.Proposal, Votes: deciding, UserList: userList}
	rs.found = append(rs.found, quorum.Resolution{SignedApproval: signedApproval, Parameters: rec.Parameters})
	return false, nil
}
