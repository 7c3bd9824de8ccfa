package hsmstore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/internal/phrase"
)

// Repair recreates the copy of a key on one HSM: what the token has under the key's CKA_ID is destroyed, the key is copied from an HSM with
// a good copy in the usual way, proved, and used there again. Other HSMs keep signing with it meanwhile.
//
// Errors wrap ErrNoKey, quorum.ErrNotGranted, ErrUnavailable (no other HSM has a good copy, or this HSM is not up), ErrPIN.
func (lc *Lifecycle) Repair(ctx context.Context, grant *admin.Grant, name, hsmName string) error {
	unlock, err := lc.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()

	k, m, from, err := lc.planRepair(name, hsmName)
	if err != nil {
		return err
	}

	act := quorum.RepairKeyAct(name, hsmName)
	if err := grant.Spend(act); err != nil {
		return fmt.Errorf("key %q: %w", name, err)
	}
	auth := lc.approvals.ForGrant(ctx, grant)

	// 1. Take the copy out of use. Log in on the source before anything is destroyed, in case that fails.
	m.markDrift(k, "it is being repaired")
	src, err := from.openSource(ctx, auth.For(act))
	if err != nil {
		return err
	}
	defer src.End()

	// 2. Destroy the damaged copy. A crash from here on leaves the HSM without the key, which the drift check reports.
	if err := clearOn(ctx, m, auth.For(act), k); err != nil {
		return err
	}

	// 3. Make a new copy and record it.
	rec := k.record()
	rec.Origin = from.cfg.Name
	err = lc.replicate(ctx, from, src, auth.For(act), map[*hsm][]protocol.KeyObject{m: {k.record().Object()}}, func(c keyCopy) error {
		return lc.recordCopy(ctx, grant, c, &pendingKey{rec: rec})
	})
	if err != nil {
		return err
	}

	// 4. Have the worker load the new copy, and prove it. The mark is cleared first, because it would refuse the proof too.
	m.clearDrift(k)
	if err := lc.cluster.reloadKeys(ctx); err != nil {
		return err
	}
	if err := lc.signingPath.proveOn(ctx, grant, k, m); err != nil {
		m.markDrift(k, "its repair was not proved")
		return fmt.Errorf("proving key %q on HSM %s: %w", name, hsmName, err)
	}

	lc.log.Warn("key is repaired", "key", name, "hsm", hsmName, "from", from.cfg.Name)
	return nil
}

// planRepair finds the key, the HSM, and a source HSM.
func (lc *Lifecycle) planRepair(name, hsmName string) (*Key, *hsm, *hsm, error) {
	k, err := lc.keys.require(name)
	if err != nil {
		return nil, nil, nil, err
	}

	m := lc.cluster.hsm(hsmName)
	ownCheckpointKey := k.purpose == audit.PurposeCheckpoint && k.confined
	switch {
	case m == nil || !slices.Contains(k.HSMs(), hsmName):
		return nil, nil, nil, fmt.Errorf("key %q is not on HSM %q; its HSMs are %v", name, hsmName, k.HSMs())
	case k.State() == KeyDestroyed || k.State() == KeyUnproved:
		return nil, nil, nil, stateError{name, k.ShownState()}
	case k.adopted != nil:
		return nil, nil, nil, phrase.Errorf("key %q was adopted where it is and has no other copy; repair it with the vendor's tools", name)
	case k.purpose == audit.PurposeProbe || ownCheckpointKey:
		return nil, nil, nil, phrase.Errorf("key %q belongs to a single HSM and has no copy; remove the HSM and add it again", name)
	case m.native():
		return nil, nil, nil, phrase.Errorf("HSM %s replicates natively; its vendor's tools restore keys there", hsmName)
	case m.worker() == nil:
		return nil, nil, nil, fmt.Errorf("%w: HSM %s is %s", ErrUnavailable, hsmName, m.status().State)
	}

	for _, from := range lc.cluster.list() {
		if from == m {
			continue
		}
		if from.canSign(k) && from.canWrap() {
			return k, m, from, nil
		}
	}

	return nil, nil, nil, phrase.Errorf("%w: no other HSM that is up has a good copy of key %q; restore it from a backup",
		ErrUnavailable, name)
}

// clearOn destroys an HSM's objects under a key's CKA_ID.
func clearOn(ctx context.Context, m *hsm, auth protocol.Approval, k *Key) error {
	c, err := process.StartCeremony(ctx, m.cfg, m.status().Serial, auth, false)
	if err != nil {
		return err
	}
	defer c.End()
	return c.Do(ctx, protocol.CmdClear, protocol.ClearKey{Name: k.name, HSM: m.cfg.Name, ID: k.id}, &json.RawMessage{})
}
