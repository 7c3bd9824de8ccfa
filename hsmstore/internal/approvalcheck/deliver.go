package approvalcheck

import (
	"context"
	"fmt"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/statelog"
)

// Deliver brings the signer up to date. The server shows it the audit log. An operator's command gives it the user lists and resolutions
// directly, because its ceremonies would teach the signer the newest user list before the decisions of earlier lists. It does nothing
// before there is an audit log.
func (s *Source) Deliver(ctx context.Context) error {
	if s.Ledger.Head().Size == 0 {
		return nil
	}
	if s.Signer.IsRemote() {
		return s.Follow(ctx, nil)
	}

	genesis, err := s.Ledger.Leaf(ctx, 0)
	if err != nil {
		return fmt.Errorf("reading entry 0: %w", err)
	}

	// The command may found the signer with this entry, and the server's user can write to the database meanwhile.
	if !genesis.IsGenesisOf(s.Ledger.ID()) {
		return fmt.Errorf("%w: entry 0 is no longer that of this audit log", audit.ErrTampered)
	}

	d, err := s.delivery(ctx, s.Ledger.ID(), genesis)
	if err != nil {
		return err
	}
	return s.Signer.AsItsUser(func() error {
		unlock, err := s.Signer.Folder.Lock(statelog.LockName)
		if err != nil {
			return err
		}
		defer unlock()
		return statelog.Deliver(s.Signer.Folder, d, true)
	})
}

// Found is [Source.Deliver] for an operator's command that need not have opened the audit log. It also delivers the signing limits that
// entry 0 names, and lets the signer follow the audit log. id must be the hash of genesis.
func (s *Source) Found(
	ctx context.Context, id audit.LedgerID, genesis audit.Leaf, start protocol.Start, by follower.Authority,
) (err error) {
	first := start.FirstSigningLimits
	if start.Delivery, err = s.delivery(ctx, id, genesis); err != nil {
		return err
	}

	start.FirstSigningLimits = first
	return s.Signer.AsItsUser(func() error { return follower.Start(s.Signer.Folder, start, by) })
}

// delivery reads all that the officers have decided since entry 0.
func (s *Source) delivery(ctx context.Context, id audit.LedgerID, genesis audit.Leaf) (d protocol.Delivery, err error) {
	chain, history, err := s.chainFrom(ctx, id, genesis)
	if err != nil {
		return d, err
	}
	d.UserListChain = chain

	if s.Resolutions != nil {
		if d.Resolutions, err = s.Resolutions(ctx, history); err != nil {
			return d, err
		}
	}

	list, _ := genesis.Get(audit.TagActs)
	acts, err := audit.ParseList(list)
	if err != nil {
		return d, fmt.Errorf("reading the acts of genesis: %w", err)
	}
	for _, act := range acts {
		d.Genesis = append(d.Genesis, string(act))
	}
	return d, nil
}

// AllResolutions reads what the officers have decided, in the order of the grants. Before there is an audit log there is nothing.
func (s *Source) AllResolutions(ctx context.Context) ([]quorum.Resolution, error) {
	if s.History == nil || s.Resolutions == nil || s.Ledger.Head().Size == 0 {
		return nil, nil
	}

	history, err := s.History(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the officers: %w", err)
	}
	return s.Resolutions(ctx, history)
}
