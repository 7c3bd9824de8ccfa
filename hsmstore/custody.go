package hsmstore

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/mandate"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// Custody manages the PINs that officers hold in shares: split SO PINs, and the user PINs that activate offline members.
type Custody struct {
	cluster     *cluster
	mandates    *mandate.Source
	coordinator *coordinator
	shares      *shareCollector
}

// Collecting lists the ceremonies that are waiting for people.
func (cu *Custody) Collecting() []Collection {
	cu.shares.collections.mu.Lock()
	defer cu.shares.collections.mu.Unlock()
	out := []Collection{}
	for _, c := range cu.shares.collections.open {
		one := c.Collection
		one.Have = slices.Clone(c.Have)
		out = append(out, one)
	}
	slices.SortFunc(out, func(a, b Collection) int { return bytes.Compare([]byte(a.ID), []byte(b.ID)) })
	return out
}

// GiveShare hands an officer's share, sealed by [ShareSet.OpenFor], to the ceremony that waits for it. A share that does not
// match its commitment is refused and costs no PIN attempt. A caller who disconnects does not end the ceremony for the
// others.
func (cu *Custody) GiveShare(ctx context.Context, id, officer, set string, box []byte) error {
	cu.shares.collections.mu.Lock()
	c := cu.shares.collections.open[id]
	cu.shares.collections.mu.Unlock()
	if c == nil || c.Device {
		return fmt.Errorf("%w: no ceremony %q is waiting for shares; list them: chancery hsm share", ErrNoMember, audit.Text(id, 64))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return fmt.Errorf("%w: ceremony %q already has its shares", ErrNoMember, audit.Text(id, 64))
	}
	var v protocol.ShareVerdict
	if err := c.proc.Do(context.WithoutCancel(ctx), protocol.CmdShare, protocol.GivenShare{Set: set, Box: box}, &v); err != nil {
		c.gone.Do(func() { close(c.dead) })
		return err
	}
	if v.Why != "" {
		return fmt.Errorf("%w: officer %s: %s", ErrRefused, audit.Text(officer, 64), v.Why)
	}
	cu.shares.collections.mu.Lock()
	holds := slices.ContainsFunc(c.Sets, func(set ShareSet) bool { return set.Boxes[officer] != nil })
	if holds && !slices.Contains(c.Have, officer) {
		c.Have = append(c.Have, officer)
	}
	cu.shares.collections.mu.Unlock()
	if v.Enough {
		c.once.Do(func() { close(c.full) })
	}
	return nil
}

// SplitSOPIN changes the SO PIN of a member to one that M of the officers hold in shares. It needs the current PIN, or the
// current shares. The act is admin.RotateSOPINAct.
func (cu *Custody) SplitSOPIN(ctx context.Context, grant *admin.Grant, name string, threshold int) error {
	unlock, err := cu.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()
	m, err := cu.cluster.memberInState(name, Up, Out, Down, Suspect, Inactive)
	if err != nil {
		return err
	}
	if m.cfg.DeviceSO {
		return protocol.DeviceSOError(name)
	}
	if cu.shares.stored == nil || cu.mandates.History == nil {
		return fmt.Errorf("%w: there are no officers to split the SO PIN of member %s among", ErrStanding, name)
	}
	act := admin.RotateSOPINAct(name, threshold)
	if err := grant.Spend(act); err != nil {
		return fmt.Errorf("member %s: %w", name, err)
	}
	cfg := m.cfg
	if m.errIfInactive() != nil { // the SO does not need the user PIN, which nobody has now
		cfg.LendPIN = nil
	}
	p, err := process.StartCeremony(ctx, cfg, m.status().Serial, cu.mandates.ForGrant(ctx, grant).For(act), true)
	if err != nil {
		return err
	}
	defer p.End()
	return cu.shares.rotatePIN(ctx, name, p, PINOfSO, threshold)
}
