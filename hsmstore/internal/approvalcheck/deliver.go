package approvalcheck

import (
	"context"
	"fmt"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
)

// Deliver tells the signer of the user lists and resolutions that it does not know yet. It does nothing without a separate signer, and
// before there is an audit log.
func (s *Source) Deliver(ctx context.Context) error {
	if s.Signer == nil || s.Ledger.Head().Size == 0 {
		return nil
	}

	genesis, err := s.Ledger.Leaf(ctx, 0)
	if err != nil {
		return fmt.Errorf("reading entry 0: %w", err)
	}

	// An operator's command may found the signer with this entry, and the server's user can write to the database meanwhile.
	if !s.Signer.IsRemote() && !genesis.IsGenesisOf(s.Ledger.ID()) {
		return fmt.Errorf("%w: entry 0 is no longer that of this audit log", audit.ErrTampered)
	}

	d, err := s.delivery(ctx, s.Ledger.ID(), genesis)
	if err != nil {
		return err
	}
	return deliver(s.Signer, d)
}

// Found is [Source.Deliver] for an operator's command that need not have opened the audit log. It also delivers the signing limits that
// entry 0 names. id must be the hash of genesis.
func (s *Source) Found(ctx context.Context, id audit.LedgerID, genesis audit.Leaf, first signlimit.Entries) error {
	d, err := s.delivery(ctx, id, genesis)
	if err != nil {
		return err
	}
	d.FirstSigningLimits = first
	return deliver(s.Signer, d)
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

func deliver(signer *hsmconfig.Signer, d protocol.Delivery) error {
	if !signer.IsRemote() {
		return signer.AsItsUser(func() error { return statelog.Deliver(signer.Folder, d, (*statelog.Account).Found) })
	}

	// The server can read the signer's state log, and so sends only what is new there.
	a, err := statelog.Read(signer.Folder.Authority())
	if err != nil {
		return err
	}
	if err := a.CheckLedger(d.Ledger); err != nil {
		return err
	}
	if d.Resolutions, err = a.Unknown(d); err != nil {
		return fmt.Errorf("%w: %w", audit.ErrTampered, err)
	}
	if len(d.Resolutions) == 0 && a.UserList == d.Current() {
		return nil
	}

	return process.AskService(signer, protocol.OpDeliver, protocol.ServiceRequest{Delivery: &d}, &struct{}{})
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
