// Package approvalcheck turns a grant into the evidence that a ceremony process checks for itself: the officers' signed approval, and the
// chain of user lists that shows who the officers are. Package statelog has the checking side.
package approvalcheck

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
)

// Source reads the data from which an Approval is built.
type Source struct {
	Ledger      *audit.Ledger
	Signer      *hsmconfig.Signer
	History     func(context.Context) (admin.History, error)                      // nil: the officers never change
	Resolutions func(context.Context, admin.History) ([]quorum.Resolution, error) // nil: there are none

	// Only the server needs these, to show the signer the audit log.
	Request func(ctx context.Context, id string) (admin.Record, error)
	Start   func(context.Context) (protocol.Start, error) // without its delivery

	followOnce sync.Once
	following  chan struct{} // a lock whose wait ends with the context; it guards forkShown
	forkShown  uint64        // the size of the head with which the signer was told of a fork
	followed   atomic.Pointer[time.Time]
	shown      atomic.Uint64 // the signer has read at least this many entries
}

// ForGrant returns the Approval of a grant. All its ceremonies share the grant's session, because a ceremony process refuses a signed
// approval that it has seen in another session.
func (s *Source) ForGrant(ctx context.Context, grant *admin.Grant) protocol.Approval {
	var m protocol.Approval
	if w, ok := grant.SignedApproval(); ok {
		m = protocol.Approval{SignedApproval: w, Session: grant.Session()}
	}

	// An error travels inside the Approval, and keeps any ceremony from starting with it.
	m.UserListChain, m.Err = s.UserListChain(ctx)
	if m.Err == nil {
		m.Err = s.Deliver(ctx)
	}
	return m
}

// UserListChain returns the user lists from entry 0 to the user list in force, as the database has them. Before genesis there are none.
func (s *Source) UserListChain(ctx context.Context) (protocol.UserListChain, error) {
	if s.Ledger.Head().Size == 0 {
		return protocol.UserListChain{}, nil
	}

	genesis, err := s.Ledger.Leaf(ctx, 0)
	if err != nil {
		return protocol.UserListChain{}, fmt.Errorf("reading entry 0: %w", err)
	}

	chain, _, err := s.chainFrom(ctx, s.Ledger.ID(), genesis)
	return chain, err
}

// chainFrom reads the user lists, and returns them as a chain from the user list that entry 0 names, and as they are stored.
func (s *Source) chainFrom(
	ctx context.Context, id audit.LedgerID, genesis audit.Leaf,
) (chain protocol.UserListChain, h admin.History, err error) {
	if s.History != nil {
		if h, err = s.History(ctx); err != nil {
			return chain, h, fmt.Errorf("reading the officers: %w", err)
		}
	}

	first, _ := genesis.Hash(audit.TagRoster)
	var changes []quorum.UserListChange
	if len(h.Changes) > 0 {
		if changes, err = h.CheckChain(first); err != nil {
			return chain, h, err
		}
	}
	return protocol.NewUserListChain(id, first, changes), h, nil
}
