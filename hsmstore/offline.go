package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/shares"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
)

// An offline HSM signs only while a quorum of officers has activated it. Its keys are generated on it, and leave it only for a backup
// that needs as many officers (offline_restore.go).
//
// Its user PIN was generated in the ceremony in which it joined, is stored nowhere, and is split among the officers by Shamir's scheme,
// like an SO PIN (package shares).
//
// To activate the HSM, each officer gives a share to a ceremony process. That process combines them, changes the PIN, splits the new PIN,
// and stays alive as its keeper. No signed approval is needed, because the shares are the officers' consent. The keeper checks against the
// token's state log who may get the new shares.
//
// When a worker or another process starts for the HSM, the server or the signer passes that process's pipe for secrets to the keeper, which
// writes the PIN there. So the server never has the PIN, a worker that dies can be restarted, and the activation ends with the keeper.

// How long an activation may last.
const (
	DefaultActivation = time.Hour
	MaxActivation     = protocol.MaxActivation

	endInterval = time.Second // how often to check whether an activation has expired
)

// activation is the time in which an offline HSM can sign.
type activation struct {
	until  time.Time // zero while the HSM joins
	ended  chan struct{}
	keeper *process.Ceremony
}

// replicates reports whether keys are copied to an HSM and from it.
func (m *hsm) replicates() bool { return m.cfg.Role != RoleOffline }

// offlineHolder returns the offline HSM that holds a key, nil if there is none. It passes over a lost HSM that has a successor.
func (cl *cluster) offlineHolder(k *Key) (holder *hsm) {
	for _, m := range cl.list() {
		if m.cfg.Role == RoleOffline && k.isOn(m) && (holder == nil || holder.isGivenUp()) {
			holder = m
		}
	}
	return holder
}

// errIfInactive returns nil unless officers must activate the HSM first.
func (m *hsm) errIfInactive() error {
	if m.status().State != Inactive {
		return nil
	}
	return &InactiveError{m.cfg.Name}
}

// Offline names the offline HSM that holds the key, or is "". The error is an [InactiveError] unless the key can be used now.
func (k *Key) Offline() (hsmName string, inactive error) {
	m := k.signingPath.cluster.offlineHolder(k)
	if m == nil {
		return "", nil
	}
	if m.isGivenUp() { // it too waits for officers
		return m.cfg.Name, &InactiveError{m.cfg.Name}
	}
	return m.cfg.Name, m.errIfInactive()
}

// Activate starts to activate an offline HSM, and returns as soon as officers can give their shares with [Custody.GiveShare]. With the last
// share the HSM comes up, and stays so for lasts (0: DefaultActivation). Errors wrap ErrNoHSM, ErrStanding, ErrPIN, ErrToken, ErrModule.
//
// While the HSM is active, it and its user PIN are as exposed as any other HSM and PIN. The PIN changes only at the next activation, so
// after the last activation the PIN must be changed with the vendor's tools. The HSM's SO PIN should be split into shares too.
func (cu *Custody) Activate(ctx context.Context, name, reason string, lasts time.Duration) (Collection, error) {
	m := cu.cluster.hsm(name)
	switch {
	case m == nil:
		return Collection{}, fmt.Errorf("%w: %q", ErrNoHSM, name)
	case m.cfg.Role != RoleOffline:
		return Collection{}, fmt.Errorf("%w: HSM %s is not offline; only HSMs of role offline are activated", ErrStanding, name)
	case lasts < 0 || lasts > MaxActivation:
		return Collection{}, fmt.Errorf("%w: an activation lasts at most %v", ErrStanding, MaxActivation)
	case !cu.shares.HasStore() || cu.approvals.History == nil:
		return Collection{}, fmt.Errorf("%w: there are no officers who hold the PIN of HSM %s", ErrStanding, name)
	}

	if _, err := cu.cluster.hsmInState(name, Inactive); err != nil {
		return Collection{}, err
	}
	if lasts == 0 {
		lasts = DefaultActivation
	}

	waiting := make(chan Collection, 1)
	failed := make(chan error, 1)
	wanted := &shares.Activation{Reason: reason, Lasts: lasts, Waiting: func(c Collection) { waiting <- c }}

	// If an activation is already waiting for shares, the caller joins it. The duration must be the same, because the officers
	// who have given their shares agreed to that one.
	for _, one := range cu.Collecting() {
		switch {
		case one.HSM != name || one.Lasts() == 0:
		case one.Minutes != wanted.Minutes():
			return Collection{}, fmt.Errorf(
				"%w: HSM %s is waiting for the shares of an activation of %d minutes, until %s; "+
					"request the same duration, or try again later", ErrStanding, name, one.Minutes, one.Expires.UTC().Format(time.RFC3339))
		default:
			return one, nil
		}
	}

	if !m.activating.CompareAndSwap(false, true) {
		return Collection{}, fmt.Errorf("%w: HSM %s is being activated", ErrStanding, name)
	}

	// The officers may take minutes, so the activation outlives the caller's context.
	cu.cluster.background(func(ctx context.Context) {
		defer m.activating.Store(false)
		err := cu.activate(ctx, m, wanted)
		if err != nil && ctx.Err() == nil {
			m.log.Error("offline HSM is not activated", "err", err)
			m.mu.Lock()
			m.err = err
			m.mu.Unlock()
		}
		failed <- err
	})

	select {
	case c := <-waiting:
		return c, nil
	case err := <-failed:
		return Collection{}, err
	case <-ctx.Done():
		return Collection{}, ctx.Err()
	}
}

// activate waits for the officers and brings the HSM up.
func (cu *Custody) activate(ctx context.Context, m *hsm, wanted *shares.Activation) error {
	cu.cluster.tellSigner(ctx)
	chain, err := cu.approvals.UserListChain(ctx)
	if err != nil {
		return err
	}

	cfg := m.cfg

	// The process starts without a PIN, and gets it from the shares.
	cfg.WithKeeper = nil
	p, err := process.StartCeremony(ctx, cfg, m.status().Serial, protocol.Approval{UserListChain: chain}, false)
	if err != nil {
		return err
	}
	if err := cu.shares.Collect(ctx, cfg.HSM, p, wanted); err != nil {
		p.End()
		return err
	}

	// The lock is taken only now, so that other operations could run while the officers gave their shares. One of those operations may have
	// drained, fenced or removed the HSM, so its state is checked again.
	unlock, err := cu.coordinator.lock(ctx, approvedLockTimeout)
	if err != nil {
		p.End()
		return err
	}
	defer unlock()

	now, err := cu.cluster.hsmInState(m.cfg.Name, Inactive)
	if err == nil && now != m {
		err = fmt.Errorf("%w: HSM %s has been replaced", ErrStanding, m.cfg.Name)
	}
	if err != nil {
		p.End()
		return err
	}

	until := time.Now().Add(wanted.Lasts)
	if err := m.setKeeper(ctx, p, until); err != nil {
		return err
	}

	// Record it in the audit log before any key can be used.
	if err = cu.cluster.recordActivation(ctx, m, audit.OpActivate, wanted.Reason, until); err == nil {
		err = cu.cluster.bringUp(ctx, m)
	}
	if err != nil {
		return errors.Join(err, cu.cluster.deactivate(context.WithoutCancel(ctx), m, "it did not come up"))
	}

	cu.cluster.resizeQueue()
	cu.cluster.signalUp()
	cu.cluster.background(func(ctx context.Context) { cu.deactivateAt(ctx, m, until) })
	return nil
}

// deactivateAt deactivates an HSM when its activation expires.
func (cu *Custody) deactivateAt(ctx context.Context, m *hsm, until time.Time) {
	m.mu.Lock()
	a := m.activation
	m.mu.Unlock()
	if a == nil {
		return
	}

	over := time.NewTicker(endInterval)
	defer over.Stop()

	for !protocol.Expired(until, time.Now()) {
		select {
		case <-over.C:
		case <-a.ended:
			return
		case <-ctx.Done():
			return
		}
	}

	if err := cu.cluster.deactivate(ctx, m, "its time is over"); err != nil {
		m.log.Error("the end of an activation is not recorded", "err", err)
	}
}

// Deactivate stops the worker of an offline HSM, and the process that keeps its PIN. Requests in progress finish first. Errors wrap
// ErrNoHSM, ErrStanding; the HSM is inactive even if the audit log did not accept the entry.
func (cu *Custody) Deactivate(ctx context.Context, name, reason string) error {
	m, err := cu.cluster.hsmInState(name, Up, Starting, Suspect, Down)
	if err != nil {
		return err
	}
	if m.cfg.Role != RoleOffline {
		return fmt.Errorf("%w: HSM %s is not offline; to take it out: chancery hsm drain %s", ErrStanding, name, name)
	}
	return cu.cluster.deactivate(ctx, m, reason)
}

func (cl *cluster) deactivate(ctx context.Context, m *hsm, reason string) error {
	m.deactivateMu.Lock() // a second caller waits until the HSM is inactive
	defer m.deactivateMu.Unlock()

	m.mu.Lock()
	a := m.activation
	m.mu.Unlock()
	if a == nil {
		return nil // the HSM is inactive already
	}

	// No new request reaches the worker from here on, and requests in progress get time to finish.
	m.live.Store(nil)
	if err := m.awaitIdle(ctx); err != nil {
		m.log.Warn("deactivated with requests in progress", "err", err)
	}

	m.goInactive()
	return cl.recordActivation(ctx, m, audit.OpDeactivate, reason, time.Time{})
}

func (cu *Custody) deactivateAll(ctx context.Context, reason string) {
	for _, m := range cu.cluster.list() {
		if err := cu.cluster.deactivate(ctx, m, reason); err != nil {
			m.log.Error("the end of an activation is not recorded", "err", err)
		}
	}
}

// recordActivation records that an HSM was activated or deactivated, in the audit log and in the HSM's state log. If the server is killed,
// the state log tells the next start that the end of an activation is missing in the audit log.
func (cl *cluster) recordActivation(ctx context.Context, m *hsm, op audit.Op, reason string, until time.Time) error {
	var f audit.Fields
	f.Text(audit.TagReason, audit.Text(reason, 500))
	f.Text(audit.TagMember, m.cfg.Name)
	f.Text(audit.TagSerialNumber, m.status().Serial)
	if op == audit.OpActivate {
		f.Uint64(audit.TagExpires, uint64(until.Unix()))
	}

	a, err := statelog.Read(m.cfg.NotesPath() + protocol.StateLogSuffix)
	if err != nil {
		return err
	}

	// The state log says "active" before the audit log does and "inactive" after it, so a crash in between cannot leave an activation in
	// the audit log that the next start overlooks.
	if op == audit.OpActivate {
		if err := a.Append("active"); err != nil {
			return err
		}
	}

	if _, err := cl.ledger.Append(context.WithoutCancel(ctx), audit.Event(op, f)); err != nil {
		return fmt.Errorf("recording that offline HSM %s was activated or deactivated: %w", m.cfg.Name, err)
	}
	if op == audit.OpDeactivate {
		return a.Append("inactive")
	}

	return nil
}

// recordCrashedActivations records the end of activations that a crash of this node has ended.
func (cu *Custody) recordCrashedActivations(ctx context.Context) {
	for _, m := range cu.cluster.list() {
		if m.cfg.Role != RoleOffline || m.status().State == Absent {
			continue
		}

		a, err := statelog.Read(m.cfg.NotesPath() + protocol.StateLogSuffix)
		if err == nil && a.Active {
			err = cu.cluster.recordActivation(ctx, m, audit.OpDeactivate, "the server ended while it was active", time.Time{})
		}
		if err != nil {
			m.log.Error("the end of an activation is not recorded", "err", err)
		}
	}
}

// generateUserPIN gives the token of a joining offline HSM a new user PIN, and splits it among the officers. The ceremony process stays as
// its keeper for the rest of the joining. It needs the SO PIN.
func (cu *Custody) generateUserPIN(ctx context.Context, auth protocol.Approval, m *hsm, cand Candidate) error {
	if !cu.shares.HasStore() || cu.approvals.History == nil {
		return fmt.Errorf("%w: there are no officers to split the PIN of HSM %s among", ErrStanding, m.cfg.Name)
	}

	userLists, err := cu.approvals.History(ctx)
	if err != nil {
		return fmt.Errorf("reading the officers: %w", err)
	}

	userList := userLists.Current()
	if n := len(userList.ShareHolders()); n < userList.Quorum {
		return fmt.Errorf(
			"%w: the PIN of an offline HSM is held in shares, of which %d are needed, and %d officers have a CLI key for one; "+
				"give others one first: chancery people change", ErrStanding, userList.Quorum, n)
	}

	cfg := m.cfg
	cfg.WithKeeper = nil
	p, err := process.StartCeremony(ctx, cfg, cand.Serial, auth.For(cand.Acts...), true)
	if err != nil {
		return err
	}
	if err := cu.shares.RotatePIN(ctx, cfg.Name, p, PINOfUser, userList.Quorum); err != nil {
		p.End()
		return err
	}

	return m.setKeeper(ctx, p, time.Time{})
}

// setKeeper makes a ceremony process that knows the PIN its keeper.
func (m *hsm) setKeeper(ctx context.Context, p *process.Ceremony, until time.Time) error {
	if err := p.Do(ctx, protocol.CmdKeep, struct{}{}, &struct{}{}); err != nil {
		p.End()
		return err
	}
	m.endKeeper()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.activation = &activation{until: until, ended: make(chan struct{}), keeper: p}
	return nil
}

// endKeeper stops the process that keeps the PIN.
func (m *hsm) endKeeper() {
	m.mu.Lock()
	a := m.activation
	m.activation = nil
	m.mu.Unlock()
	if a != nil {
		close(a.ended)
		a.keeper.End()
	}
}

// goInactive stops the keeper and the worker of an offline HSM. It records nothing.
func (m *hsm) goInactive() {
	m.endKeeper()
	m.halt()
	m.setState(Inactive, nil)
	m.cluster.resizeQueue()
}

// withKeeper calls start with the keeper, which is to write the PIN into the pipe of a new process.
func (m *hsm) withKeeper(start func(keeper *process.Ceremony) error) error {
	m.mu.Lock()
	a := m.activation
	m.mu.Unlock()
	if a == nil {
		return &InactiveError{m.cfg.Name}
	}

	err := start(a.keeper)
	if errors.Is(err, protocol.ErrNoKeeper) {
		return fmt.Errorf("%w (%v)", &InactiveError{m.cfg.Name}, err)
	}
	return err
}
