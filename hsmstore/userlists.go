package hsmstore

import (
	"context"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/protocol/statelog"
)

// UserListChanged tells the signer of the user list that has come into force. From then on, no ceremony on this node accepts a signed
// approval of earlier officers, whatever the database says.
//
// After an error, the signer learns of the user list before the next ceremony, or when this is called again. The error wraps
// audit.ErrTampered if the history does not start at entry 0, or if the signer has read another audit log.
func (ms *Membership) UserListChanged(ctx context.Context, h admin.History) error {
	genesis, err := ms.ledger.Leaf(ctx, 0)
	if err != nil {
		return fmt.Errorf("reading entry 0: %w", err)
	}
	first, _ := genesis.Hash(audit.TagRoster)
	if _, err := h.CheckChain(first); err != nil {
		return err
	}
	return ms.approvals.Deliver(ctx)
}

// deliverUserLists is [Membership.UserListChanged] with what another node has put into force.
func (cl *cluster) deliverUserLists(ctx context.Context) error {
	chain, err := cl.approvals.UserListChain(ctx)
	if err != nil {
		return err
	}
	if len(chain.Changes) == 0 {
		return nil
	}
	return cl.approvals.Deliver(ctx)
}

// tellSigner brings the signer up to date before its workers are asked for something that depends on that. A failure is only logged: the
// keys that the signer knows already must work while the database does not.
func (cl *cluster) tellSigner(ctx context.Context) {
	if err := cl.updateSigner(ctx); err != nil {
		cl.log.Warn("the signer could not be told of the officers' decisions", "err", err)
	}
}

// signerWouldRefuse reports whether the signer has not been told of an approved act, as after a delivery that failed. A server that
// asked for the act then would raise a false alarm.
func (cl *cluster) signerWouldRefuse(act string) bool {
	signer := cl.approvals.Signer
	if !signer.IsRemote() {
		return false
	}

	a, err := statelog.Read(signer.Folder.Authority())
	if err == nil && a.Approved(act) {
		return false
	}
	cl.log.Error("the signer has not received an approved request; restart the server once the signer is reachable", "act", act)
	return true
}
