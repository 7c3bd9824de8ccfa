package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/internal/phrase"
)

// Membership adds, drains, fences, admits and removes HSMs while the others keep signing.
type Membership struct {
	ledger      *audit.Ledger
	keys        *keyring
	cluster     *cluster
	approvals   *approvalcheck.Source
	signingPath *signingPath
	coordinator *coordinator
	custody     *Custody
	backups     *Backups
	lifecycle   *Lifecycle

	inspected sync.Map // profiles of the tokens that [Membership.Inspect] has seen, by serial number
}

// recordActive records that an HSM is active. If it was fenced concurrently, it records that again, so that the last entry says fenced.
func (ms *Membership) recordActive(ctx context.Context, m *hsm, reason string) error {
	if err := ms.cluster.recordStanding(ctx, m, StandingActive, reason); err != nil {
		return err
	}
	if m.status().State != Fenced {
		return nil
	}
	err := phrase.Errorf("%w: HSM %s has been fenced in the meantime", ErrStanding, m.cfg.Name)
	return errors.Join(err, ms.cluster.recordStanding(ctx, m, StandingFenced, "fenced while it was let in"))
}

// Drain takes an HSM out: it gets no new requests, requests in progress finish, then its worker is stopped. It stays out after a restart,
// until [Membership.Admit].
//
// With force, even the last HSM that can sign with some key is taken out.
//
// Draining or fencing takes a second or two to reach the other nodes. Disabling a key and retiring the cluster apply everywhere at
// once.
func (ms *Membership) Drain(ctx context.Context, name, reason string, force bool) error {
	unlock, err := ms.coordinator.lock(ctx, shortLockTimeout)
	if err != nil {
		return err
	}
	defer unlock()

	m, err := ms.cluster.hsmInState(name, Up, Starting, Suspect, Down, Inactive)
	if err != nil {
		return err
	}
	if err := ms.checkNotLast(m); err != nil && !force {
		return err
	}

	// The decision is recorded before it takes effect, so a crash in between leaves the HSM drained.
	if err := ms.cluster.recordStanding(ctx, m, StandingDrained, reason); err != nil {
		return err
	}

	// The HSM is drained by now, even if the end of its activation cannot be recorded.
	unrecorded := ms.cluster.deactivate(ctx, m, "it is drained")

	m.setState(Out, nil)
	ms.cluster.resizeQueue()
	if err := m.awaitIdle(ctx); err != nil {
		m.log.Warn("drained with requests in progress; they are retried elsewhere", "err", err)
	}

	m.halt()
	return unrecorded
}

// checkNotLast refuses to take out the only HSM that can sign with some key.
func (ms *Membership) checkNotLast(m *hsm) error {
	for _, k := range ms.keys.all() {
		if !k.usable() || !k.isOn(m) {
			continue
		}

		// Nobody relies on an offline HSM being up, or on a probe key. Any checkpoint key can sign in place of another.
		if !m.replicates() || k.purpose == audit.PurposeProbe {
			continue
		}
		if k.purpose == audit.PurposeCheckpoint && ms.othersCanSignCheckpoints(m) {
			continue
		}

		if !ms.cluster.anotherCanSign(k, m) {
			return phrase.Errorf("%w: HSM %s is the only one that can sign with key %s now; bring up or add another HSM first",
				ErrStanding, m.cfg.Name, k.name)
		}
	}

	return nil
}

// Fence takes an HSM out at once because it is not to be trusted: its worker is killed, and requests in progress are retried elsewhere. It
// stays fenced after a restart, until [Membership.Admit].
func (ms *Membership) Fence(ctx context.Context, name, reason string) error {
	m, err := ms.cluster.hsmInState(name, Up, Starting, Suspect, Down, Out, Inactive)
	if err != nil {
		return err
	}

	fence := func() {
		m.setState(Fenced, phrase.Errorf("fenced: %s", audit.Text(reason, 200)))
		m.halt()
		ms.cluster.resizeQueue()
	}

	// The fence takes effect before it is recorded, so it holds even if the audit log is down. Fence takes no lock on operations, so an
	// Admit may run meanwhile; the second call undoes that.
	fence()
	err = ms.cluster.recordStanding(ctx, m, StandingFenced, reason)
	fence()
	return err
}

// Admit readmits a drained or fenced HSM: its worker is started, which checks the token's serial number, its probe key and every other key,
// and only if it comes up and each of its keys is proved is the HSM active again.
func (ms *Membership) Admit(ctx context.Context, name, reason string) error {
	unlock, err := ms.coordinator.lock(ctx, shortLockTimeout)
	if err != nil {
		return err
	}
	defer unlock()

	if ms.cluster.retired.Load() {
		return protocol.ErrRetired
	}

	m, err := ms.cluster.hsmInState(name, Out, Fenced)
	if err != nil {
		return err
	}

	// An offline HSM has no worker to start. Its token is checked when officers activate it.
	if m.cfg.Role == RoleOffline {
		err := ms.cluster.recordStanding(ctx, m, StandingActive, reason)
		if err == nil {
			m.setState(Out, nil) // the only way out of the state fenced
			m.goInactive()
		}
		return err
	}

	// The HSM gets no requests from callers until its keys are proved and the decision is recorded.
	was := m.status()
	m.halt()
	m.proofsOnly.Store(true)

	err = ms.cluster.bringUp(ctx, m)
	if err == nil {
		err = ms.proveKeysOn(ctx, m)
	}
	if err == nil {
		err = ms.recordActive(ctx, m, reason)
	}
	if err != nil {
		// The HSM goes back to its earlier state. That is set directly, because bringUp has reset it.
		m.halt()
		m.mu.Lock()
		if m.state != Fenced { // bad signatures or an operator may have fenced it meanwhile
			m.state = was.State
		}
		m.err = err
		m.live.Store(nil)
		m.mu.Unlock()
		return phrase.Errorf("HSM %s is not admitted: %w", name, err)
	}

	m.proofsOnly.Store(false)
	ms.cluster.resizeQueue()
	ms.cluster.signalUp()
	return nil
}

// proveKeysOn proves an HSM's keys on that HSM, except keys that sign in ceremonies only.
func (ms *Membership) proveKeysOn(ctx context.Context, m *hsm) error {
	var held []*Key
	for _, k := range ms.keys.all() {
		if !k.isOn(m) {
			continue
		}
		usableProbeKey := k.purpose == audit.PurposeProbe && k.usable()
		if ms.signingPath.provedRegularly(k) || usableProbeKey {
			held = append(held, k)
		}
	}

	for _, k := range held {
		if err := ms.signingPath.proveOn(ctx, nil, k, m); err != nil {
			return phrase.Errorf("proving key %q: %w", k.name, err)
		}
	}

	return nil
}

// RemoveHSM removes an HSM from the cluster permanently. It must be drained or fenced. The keys on its token are not touched: destroy
// them with the vendor's tools, or wipe the token. Its probe and checkpoint keys count as destroyed from then on; the last HSM with a
// checkpoint key of entry 0 cannot leave. The act is quorum.RemoveHSMAct.
//
// Only the server checks the grant, and "audit verify" does later. A dead HSM that has the only copy of a key cannot be removed, and
// that key cannot be destroyed; fence the HSM and disable the key instead.
func (ms *Membership) RemoveHSM(ctx context.Context, grant *admin.Grant, name string) error {
	unlock, err := ms.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()

	m, err := ms.cluster.hsmInState(name, Out, Fenced, Absent)
	if err != nil {
		return err
	}

	held, ends, err := ms.planRemoval(m, name)
	if err != nil {
		return err
	}
	if err := grant.Spend(quorum.RemoveHSMAct(name, m.status().Serial)); err != nil {
		return fmt.Errorf("HSM %s: %w", name, err)
	}

	// The checkpoint keys are retired first, so that a crash in between leaves an HSM whose removal can be repeated.
	for _, k := range ends {
		if err := ms.endCheckpointKey(ctx, grant, k); err != nil {
			return err
		}
	}

	// The removal and the loss of the HSM's copies commit in one transaction. Memory follows only after that.
	rows := []audit.RowChange{record.SetStanding{HSM: name, To: StandingRemoved}}
	for _, k := range held {
		rows = append(rows, record.KeyGone{ID: k.id, Member: name})
		if k.purpose == audit.PurposeProbe {
			rows = append(rows, record.SetKeyState{
				ID:   k.id,
				From: []KeyState{KeyUnproved, KeyUsable, KeyDisabled, KeyQuarantined},
				To:   KeyDestroyed,
			})
		}
	}

	var f audit.Fields
	f.Hash(audit.TagGrant, grant.Hash())
	f.Text(audit.TagMember, name)
	f.Text(audit.TagSerialNumber, m.status().Serial)
	f.Text(audit.TagState, string(StandingRemoved))
	if _, err := ms.ledger.Append(ctx, audit.Event(audit.OpHSMState, f), rows...); err != nil {
		return fmt.Errorf("removing HSM %s: %w", name, err)
	}

	for _, k := range held {
		k.setHSMs(slices.DeleteFunc(k.HSMs(), func(n string) bool { return n == name }))
		if k.purpose == audit.PurposeProbe {
			k.setState(KeyDestroyed)
		}
	}

	ms.cluster.drop(m)
	return nil
}

// endCheckpointKey records that a key signs no checkpoint from here on: its HSM leaves.
func (ms *Membership) endCheckpointKey(ctx context.Context, grant *admin.Grant, k *Key) error {
	f := k.stateFields(KeyDestroyed, "its HSM is removed")
	f.Hash(audit.TagGrant, grant.Hash())
	to := record.SetKeyState{ID: k.id, From: []KeyState{KeyUnproved, KeyUsable, KeyDisabled, KeyQuarantined}, To: KeyDestroyed}

	// The key stops signing before the entry is written, because no checkpoint that covers the entry may rely on it alone.
	was := k.State()
	k.setState(KeyDestroyed)
	if _, err := ms.ledger.Append(ctx, audit.Event(audit.OpKeyState, f), to); err != nil {
		k.setState(was)
		return fmt.Errorf("recording the destruction of key %q: %w", k.name, err)
	}
	return nil
}
