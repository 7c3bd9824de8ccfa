package hsmstore

import (
	"context"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/mandate"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// RosterChanged sends all running workers the roster that came into force: from then on a ceremony of theirs accepts no
// warrant of an older one, whatever the database says. The error names the members that could not be told; they learn it at
// their next ceremony, or when this is called again. Errors wrap audit.ErrTampered for a history that does not start at leaf
// 0, and for one that a member knows to be older than what was in force.
func (ms *Membership) RosterChanged(ctx context.Context, h admin.History) error {
	leaf, err := ms.ledger.Leaf(ctx, 0)
	if err != nil {
		return fmt.Errorf("reading leaf 0: %w", err)
	}
	first, _ := leaf.Hash(audit.TagRoster)
	changes, err := h.CheckChain(first)
	if err != nil {
		return err
	}
	return ms.cluster.broadcastRosters(ctx, protocol.NewRosterChain(ms.ledger.ID(), first, changes))
}

// broadcastCurrentRosters is [Membership.RosterChanged] with what another node has put into force.
func (cl *cluster) broadcastCurrentRosters(ctx context.Context) error {
	chain, err := cl.mandates.RosterChain(ctx)
	if err != nil || len(chain.Changes) == 0 {
		return err
	}
	return cl.broadcastRosters(ctx, chain)
}

func (cl *cluster) broadcastRosters(ctx context.Context, chain protocol.RosterChain) error {
	var errs []error
	for _, m := range cl.list() {
		err := mandate.SendRosters(ctx, m.cfg.Member, m.worker(), chain)
		if errors.Is(err, mandate.ErrNotTold) && m.errIfInactive() != nil {
			continue // it learns when it is activated
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("sending the roster to member %s: %w", m.cfg.Name, err))
		}
	}

	return errors.Join(errs...)
}

// sendRostersAtStart sends the rosters to a starting worker. A member that was down when they changed learns of them before
// it signs again.
func (cl *cluster) sendRostersAtStart(ctx context.Context, m *member, l *process.Link) error {
	chain, err := cl.mandates.RosterChain(ctx)
	if err != nil || chain.Roster == "" {
		return err
	}
	return mandate.SendRosters(ctx, m.cfg.Member, l, chain)
}
