package hsmstore

import (
	"context"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
)

// UserListChanged sends the user list that has come into force to all running workers. From then on, no ceremony on their tokens accepts a
// signed approval of earlier officers, whatever the database says.
//
// The error names the HSMs that could not be told. They learn of the user list at their next ceremony, or when this is called again. It
// wraps audit.ErrTampered if the history does not start at entry 0, or if an HSM knows a later user list.
func (ms *Membership) UserListChanged(ctx context.Context, h admin.History) error {
	genesis, err := ms.ledger.Leaf(ctx, 0)
	if err != nil {
		return fmt.Errorf("reading entry 0: %w", err)
	}
	first, _ := genesis.Hash(audit.TagRoster)
	changes, err := h.CheckChain(first)
	if err != nil {
		return err
	}
	return ms.cluster.broadcastUserLists(ctx, protocol.NewUserListChain(ms.ledger.ID(), first, changes))
}

// broadcastCurrentUserLists is [Membership.UserListChanged] with what another node has put into force.
func (cl *cluster) broadcastCurrentUserLists(ctx context.Context) error {
	chain, err := cl.approvals.UserListChain(ctx)
	if err != nil {
		return err
	}
	if len(chain.Changes) == 0 {
		return nil
	}
	return cl.broadcastUserLists(ctx, chain)
}

// tellSigner brings the signer up to date before its workers are asked for something that depends on that. A failure is only logged: the
// keys that the signer knows already must work while the database does not.
func (cl *cluster) tellSigner(ctx context.Context) {
	if err := cl.updateSigner(ctx); err != nil {
		cl.log.Warn("the signer could not be told of the officers' decisions", "err", err)
	}
}

// signerWouldRefuse reports whether there is a signer that has not been told of an approved act, as after a delivery that failed.
// Asking for it then would raise a false alarm.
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

func (cl *cluster) broadcastUserLists(ctx context.Context, chain protocol.UserListChain) error {
	if cl.approvals.Signer != nil {
		return cl.approvals.Deliver(ctx)
	}

	var errs []error
	for _, m := range cl.list() {
		err := approvalcheck.SendUserLists(ctx, m.cfg.HSM, m.worker(), chain)
		if errors.Is(err, approvalcheck.ErrNotTold) && m.errIfInactive() != nil {
			continue // the HSM learns when it is activated
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("sending the list of users to HSM %s: %w", m.cfg.Name, err))
		}
	}

	return errors.Join(errs...)
}

// sendUserListsAtStart sends the user lists to a starting worker. An HSM that was down when they changed learns of them before it signs
// again.
func (cl *cluster) sendUserListsAtStart(ctx context.Context, m *hsm, l *process.Link) error {
	if cl.approvals.Signer != nil {
		return nil // the HSM was told before the worker started
	}

	chain, err := cl.approvals.UserListChain(ctx)
	if err != nil {
		return err
	}
	if chain.UserList == "" { // there is no audit log yet
		return nil
	}
	return approvalcheck.SendUserLists(ctx, m.cfg.HSM, l, chain)
}
