package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/shares"
	"chancery/hsmstore/protocol"
)

// A genesis can hand the officers their PINs at once. Both steps come after entry 0, which lists their acts, and before
// [Bootstrap.SealGenesis]. The SO PINs are split last, because an interrupted genesis cannot be resumed without them.

// reasonOfGenesis explains the activation of an offline HSM in the audit log.
const reasonOfGenesis = "creating the CA"

// TryOffline is [Membership.Inspect] for the offline HSM of a genesis. Before entry 0, it also refuses a token that the genesis uses
// otherwise, and tries the SO PIN, because a genesis cannot end without the HSMs that entry 0 lists.
func (bs *Bootstrap) TryOffline(ctx context.Context, cfg HSMConfig) (Candidate, error) {
	cand, err := bs.membership.Inspect(ctx, cfg)
	if err != nil || bs.ledger.Head().Size != 0 {
		return cand, err
	}
	if _, err := bs.membership.joiningHSM(cfg, cand); err != nil {
		return cand, err
	}

	c, err := process.StartCeremony(ctx, process.Launcher{HSM: cfg}, cand.Serial, protocol.Approval{}, true)
	if err != nil {
		return cand, err
	}
	c.End()
	return cand, nil
}

// ActivateOffline lets an offline HSM join, splits a new user PIN among the officers, and keeps the HSM active until
// [Custody.Deactivate]. The grant must list the acts of [Bootstrap.TryOffline]. After a crash it does what is left, with a new user PIN.
func (bs *Bootstrap) ActivateOffline(ctx context.Context, grant *admin.Grant, cfg HSMConfig) error {
	unlock, err := bs.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()

	ms := bs.membership
	auth := ms.approvals.ForGrant(ctx, grant)
	cand, err := bs.cluster.inspect(ctx, auth, cfg)
	if err != nil {
		return err
	}
	m, err := bs.offlineHSM(grant, cfg, cand)
	if err != nil {
		return err
	}
	hasJoined := m.status().State == Inactive

	if err := ms.custody.generateUserPIN(ctx, auth, m, cand); err != nil {
		return err
	}
	if err := ms.startJoining(ctx, grant, m); err != nil {
		return err
	}
	if specs := bs.keys.stillToGenerate(cand.Own); len(specs) > 0 {
		if _, err := bs.lifecycle.generate(ctx, grant, auth, specs); err != nil {
			return err
		}
	}
	if !hasJoined {
		if err := ms.recordActive(ctx, m, "joined"); err != nil {
			return err
		}
	}

	if err := bs.cluster.recordActivation(ctx, m, audit.OpActivate, reasonOfGenesis, time.Now().Add(DefaultActivation)); err != nil {
		return err
	}
	m.proofsOnly.Store(false)
	bs.cluster.resizeQueue()
	bs.cluster.signalUp()
	return nil
}

// offlineHSM returns the offline HSM of a genesis, which an earlier attempt may have enrolled.
func (bs *Bootstrap) offlineHSM(grant *admin.Grant, cfg HSMConfig, cand Candidate) (*hsm, error) {
	other := fmt.Errorf("%w: the audit log was started with another token than %s; continue with that one", ErrToken, cand.Serial)

	if m := bs.cluster.hsm(cfg.Name); m != nil {
		if m.status().Serial != cand.Serial {
			return nil, other
		}
		return m, nil
	}

	if grant.Spend(cand.Acts[0]) != nil {
		return nil, other
	}
	return bs.membership.joiningHSM(cfg, cand)
}

// SplitSOPIN is [Custody.SplitSOPIN] for a genesis, which may have been interrupted during that call or after it.
func (bs *Bootstrap) SplitSOPIN(ctx context.Context, grant *admin.Grant, stored shares.Store, name string, threshold int) error {
	current, next, err := stored.Shares(ctx, name, protocol.PINOfSO)
	if err != nil {
		return err
	}
	if current != nil {
		return nil
	}

	err = bs.membership.custody.SplitSOPIN(ctx, grant, name, threshold)

	// The token has got the PIN of the stored shares, and only the record of that is missing. The next ceremony finds out.
	if next != nil && errors.Is(err, ErrPIN) {
		return nil
	}
	return err
}
