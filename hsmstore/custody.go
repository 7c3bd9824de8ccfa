package hsmstore

import (
	"context"
	"fmt"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/shares"
	"chancery/hsmstore/protocol"
)

// Custody manages the PINs that officers hold in shares: split SO PINs, and the user PINs that activate offline HSMs.
//
// The officers' shares of a PIN go only to the node that asked for them.
//
// Without a separate signer, an attacker in the server can steal the keys of a ceremony by having them wrapped for a key of their own,
// and learns the PINs that are used. Other keys are not part of that transfer. An SO PIN from shares changes after the ceremony, but
// the user PINs and an SO PIN from a file do not.
type Custody struct {
	cluster     *cluster
	approvals   *approvalcheck.Source
	coordinator *coordinator
	shares      *shares.Collector
}

// Collecting lists the ceremonies that are waiting for officers.
func (cu *Custody) Collecting() []Collection { return cu.shares.Collecting() }

// GiveShare hands an officer's share, encrypted by [ShareSet.OpenFor], to the ceremony that waits for it. A share that does not match its
// commitment is refused and costs no PIN attempt.
func (cu *Custody) GiveShare(ctx context.Context, id, officer, set string, box []byte) error {
	return cu.shares.Give(ctx, id, officer, set, box)
}

// SplitSOPIN changes the SO PIN of an HSM to one that M of the officers hold in shares. It needs the current PIN, or the current shares.
// The act is quorum.RotateSOPINAct.
func (cu *Custody) SplitSOPIN(ctx context.Context, grant *admin.Grant, name string, threshold int) error {
	unlock, err := cu.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()

	m, err := cu.cluster.hsmInState(name, Up, Out, Down, Suspect, Inactive)
	if err != nil {
		return err
	}
	if m.cfg.DeviceSO {
		return protocol.DeviceSOError(name)
	}
	if !cu.shares.HasStore() || cu.approvals.History == nil {
		return fmt.Errorf("%w: there are no officers to split the SO PIN of HSM %s among", ErrStanding, name)
	}

	act := quorum.RotateSOPINAct(name, threshold)
	if err := grant.Spend(act); err != nil {
		return fmt.Errorf("HSM %s: %w", name, err)
	}

	// Nobody has the user PIN of an inactive HSM, and the SO does not need it.
	cfg := m.cfg
	if m.errIfInactive() != nil {
		cfg.WithKeeper = nil
	}

	p, err := process.StartCeremony(ctx, cfg, m.status().Serial, cu.approvals.ForGrant(ctx, grant).For(act), true)
	if err != nil {
		return err
	}
	defer p.End()

	// The PIN changes, so earlier logins no longer show that the configured PIN is right.
	defer cu.cluster.logins.Forget()

	return cu.shares.RotatePIN(ctx, name, p, PINOfSO, threshold)
}
