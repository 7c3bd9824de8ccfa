package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/hsmstore/drift"
	"chancery/hsmstore/internal/pincheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// DriftChecker compares the tokens with the database and the audit log. [Store.Run] calls it every hour.
type DriftChecker struct {
	ledger      *audit.Ledger
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	signingPath *signingPath
	coordinator *coordinator

	latest         drift.Latest
	checkedVersion atomic.Uint64             // the [Store.KeysVersion] of the last check
	lastProof      map[keyOnWorker]time.Time // when each copy last passed a proof; guarded by the coordinator's lock

	// unclearLogins names the HSMs whose last login failed for another reason than the PIN. A module may have a code of its own for a wrong
	// PIN, and would lock if that were tried every hour. So only hsm check tries these HSMs again.
	unclearLogins sync.Map

	reportedWarnings sync.Map // by HSM, the summary of the warnings in the last check
}

const (
	firstDriftDelay = time.Second
	driftInterval   = time.Hour
	// proofInterval is how often the periodic check has an intact key sign. Each proof is two entries, which would be most of what an
	// idle CA writes.
	proofInterval = 24*time.Hour - driftInterval/2
)

// keyOnWorker is a key as one worker process has loaded it.
type keyOnWorker struct {
	key    KeyID
	worker *process.Link
}

// LastDrift returns the result of the last [DriftChecker.Verify]; ok is false before the first.
func (dc *DriftChecker) LastDrift() (d Drift, ok bool) { return dc.latest.Get() }

// Verify compares every key with the audit log and with the tokens of the HSMs that are up:
//
//   - The audit log must record the key's creation.
//   - Each copy must be present, with the pinned public key and the right attributes and binding.
//   - Each copy must sign a proof, unless the key signs in ceremonies only.
//   - No other object on a token may have one of our labels, or be able to extract keys.
//   - Each token must still accept its user PIN, and its module must report no problem.
//
// A key that differs on an HSM is not used there until it is repaired or a later Verify finds it intact. The findings are in the result,
// and are recorded in the audit log when they change. An error means that the check could not be made.
func (dc *DriftChecker) Verify(ctx context.Context) (Drift, error) { return dc.verify(ctx, 0) }

// verify is Verify, but skips the proof of an intact copy that has passed one within the given time.
func (dc *DriftChecker) verify(ctx context.Context, within time.Duration) (Drift, error) {
	if dc.ledger.ID() == (audit.LedgerID{}) {
		return Drift{}, fmt.Errorf("%w: there is no audit log yet", ErrUnavailable)
	}

	// The lock excludes ceremonies, whose half-finished keys would look like drift.
	unlock, err := dc.coordinator.lock(ctx, shortLockTimeout)
	if err != nil {
		return Drift{}, err
	}
	defer unlock()

	dc.checkedVersion.Store(dc.keys.puts.Load())
	recent := map[keyOnWorker]time.Time{}
	for k, at := range dc.lastProof {
		if time.Since(at) < within {
			recent[k] = at
		}
	}

	dc.lastProof = recent
	d := Drift{At: time.Now().UTC(), Findings: []Finding{}}
	recorded, err := dc.verifyOrigins(ctx, &d)
	if err != nil {
		return d, err
	}

	dc.reportedWarnings.Clear()
	for _, m := range dc.cluster.list() {
		l := m.worker()
		if l == nil || m.proofsOnly.Load() {
			d.Unasked = append(d.Unasked, m.cfg.Name)
			continue
		}

		if err := dc.verifyHSM(ctx, m, l, recorded, &d); err != nil {
			// A worker that exits during the check does not keep the other HSMs from being checked.
			workerEnded := m.worker() != l
			if ctx.Err() != nil || !workerEnded {
				return d, fmt.Errorf("checking the keys of HSM %s: %w", m.cfg.Name, err)
			}
			d.Unasked = append(d.Unasked, m.cfg.Name)
			continue
		}

		d.Asked = append(d.Asked, m.cfg.Name)
		if err := dc.checkPIN(ctx, m, within > 0); err != nil {
			d.Findings = append(d.Findings, Finding{Kind: drift.PIN, HSM: m.cfg.Name, Detail: err.Error()})
		}
	}

	for _, name := range d.Unasked {
		st := dc.cluster.hsm(name).publicStatus()
		notInService := slices.Contains([]State{Out, Inactive, Joining}, st.State)
		if !notInService && st.Standing != StandingFenced {
			d.Unreachable = append(d.Unreachable, name)
		}
	}

	for i, f := range d.Findings {
		d.Findings[i].Remedy = drift.Remedies[f.Kind]
	}

	slices.SortFunc(d.Findings, func(a, b Finding) int { return strings.Compare(a.String(), b.String()) })
	return d, dc.latest.Record(ctx, dc.ledger, dc.log, d)
}

// checkPIN logs in as the next start would. A worker stays logged in when the PIN is changed, so nothing else would notice. A PIN
// that was rejected is not tried again, and neither is a token's last attempt used.
func (dc *DriftChecker) checkPIN(ctx context.Context, m *hsm, periodic bool) error {
	st := m.status()

	// A check that is left out must not clear the finding of the previous one.
	last, _ := dc.latest.Get()
	wasRejected := slices.ContainsFunc(last.Findings, func(f Finding) bool { return f.Kind == drift.PIN && f.HSM == st.Name })
	hasJustLoggedIn := periodic && !wasRejected && time.Since(st.Since) < driftInterval/2
	launcher := m.cfg.Current()
	if hasJustLoggedIn || st.Role == RoleOffline || launcher.PIN == nil {
		return nil
	}

	token := pincheck.Token{Launcher: launcher, Serial: st.Serial}
	if err := token.FindUserPIN(); err != nil {
		return err
	}

	if _, failedBefore := dc.unclearLogins.Load(st.Name); failedBefore && periodic {
		return nil
	}

	// A token that admits no second process says nothing about its PIN.
	err := dc.cluster.logins.Admit(ctx, token)
	if err != nil && !errors.Is(err, ErrPIN) {
		dc.log.Warn("the PIN could not be checked, and is not checked again until chancery hsm check", "hsm", st.Name, "err", err)
		dc.unclearLogins.Store(st.Name, true)
		return nil
	}

	dc.unclearLogins.Delete(st.Name)
	return err
}

// verifyOrigins looks for the entry that records each key's creation, and returns the keys that have one. A key without one
// exists only as a row, which anyone who can write to the database could have added.
func (dc *DriftChecker) verifyOrigins(ctx context.Context, d *Drift) (recorded map[KeyID]bool, err error) {
	recorded = map[KeyID]bool{}
	for _, k := range dc.keys.all() {
		if k.State() == KeyDestroyed {
			continue
		}

		why, err := drift.MissingOrigin(ctx, dc.ledger, k.record())
		if err != nil {
			return nil, err
		}
		if why == "" {
			recorded[k.id] = true
			continue
		}
		d.Findings = append(d.Findings, Finding{Kind: drift.NoOrigin, Key: k.name, Detail: why})
	}

	return recorded, nil
}

// verifyHSM adds the findings about one HSM to d. recorded is the result of verifyOrigins.
func (dc *DriftChecker) verifyHSM(ctx context.Context, m *hsm, l *process.Link, recorded map[KeyID]bool, d *Drift) error {
	ask, cancel := context.WithTimeout(ctx, process.StartTimeout)
	defer cancel()

	// Earlier marks are re-evaluated. An interrupted check leaves them in place, and a key with no recorded origin stays
	// marked throughout.
	before := m.resetDrift(recorded)
	evaluated := false
	defer func() {
		if !evaluated {
			m.restoreDrift(before)
		}
	}()

	if err := m.sendLoad(ask, l, dc.cluster.loadRequest(m.cfg.Name)); err != nil {
		return err
	}

	// The load has made the worker inspect each key's object again.
	bad := m.status().Bad
	for _, k := range dc.keys.all() {
		established := k.State() != KeyDestroyed && k.State() != KeyUnproved
		if !k.isOn(m) || !established {
			continue
		}

		f := Finding{Key: k.name, HSM: m.cfg.Name}
		switch why := bad[k.id]; {
		case !recorded[k.id]:
			m.markDrift(k, "the audit log does not record its creation")
		case strings.HasPrefix(why, protocol.ErrAbsent.Error()):
			f.Kind, f.Detail = drift.Absent, why
		case strings.HasPrefix(why, protocol.ErrUnreadable.Error()):
			f.Kind, f.Detail = drift.Warning, why
		case why != "":
			f.Kind, f.Detail = drift.Changed, why
		case before[k.id] == "" && !dc.lastProof[keyOnWorker{k.id, l}].IsZero():
			// The copy was intact at the last check, and this same worker has proved it recently.
		case dc.signingPath.provedRegularly(k):
			err := dc.signingPath.proveOn(ctx, nil, k, m)
			noneFree := errors.Is(err, ErrBusy) || errors.Is(err, ErrUnavailable)
			canContinue := ctx.Err() == nil && m.worker() == l
			switch {
			case err == nil:
				dc.lastProof[keyOnWorker{k.id, l}] = time.Now()
			case errors.Is(err, errKeyFault) && m.vendor().HasWarnings:
				// The module's warnings say why. There is no damaged copy that could be repaired.
				f.Kind, f.Detail = drift.Warning, err.Error()
				m.markDrift(k, f.Detail)
			case errors.Is(err, errKeyFault), errors.Is(err, errBadSig), errors.Is(err, ErrRefused):
				f.Kind, f.Detail = drift.Unproved, err.Error()
				m.markDrift(k, f.Detail)
			case noneFree && canContinue:
				dc.log.Warn("key was not proved because no HSM was free; the next check will retry",
					"key", k.name, "hsm", m.cfg.Name, "err", err)
			default:
				return err
			}
		}

		if f.Kind != "" {
			d.Findings = append(d.Findings, f)
		}
	}

	evaluated = true
	objects, err := dc.cluster.objectsOn(ctx, m.cfg.Name, protocol.ObjectsRequest{})
	if err != nil {
		return err
	}
	d.Findings = append(d.Findings, drift.Unexplained(m.cfg.Name, objects, dc.keys.records())...)

	warnings, err := m.warnings(ask)
	if err != nil {
		return err
	}
	dc.reportedWarnings.Store(m.cfg.Name, summaryOf(warnings))
	for _, w := range warnings {
		d.Findings = append(d.Findings, Finding{Kind: drift.Warning, HSM: m.cfg.Name, Detail: w.String()})
	}
	return nil
}

// outdated reports whether a key that the last check found unknown may be known by now, as after another node's recovery.
func (dc *DriftChecker) outdated() bool {
	last, _ := dc.latest.Get()
	return dc.checkedVersion.Load() != dc.keys.puts.Load() &&
		slices.ContainsFunc(last.Findings, func(f Finding) bool { return f.Kind == drift.Unknown })
}

// verifyAndLog is Verify for [Store.Run], unless a check is in progress.
func (dc *DriftChecker) verifyAndLog(ctx context.Context) {
	if dc.ledger.ID() == (audit.LedgerID{}) {
		return // genesis is in progress
	}
	if _, err := dc.verify(ctx, proofInterval); err != nil && ctx.Err() == nil {
		dc.log.Error("keys could not be verified", "err", err)
	}
}

// markDrift takes a key out of use on this HSM. Unlike the worker's own verdicts, the mark survives a reload of the keys.
func (m *hsm) markDrift(k *Key, why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.drift == nil {
		m.drift = map[KeyID]string{}
	}
	m.drift[k.id], m.unusable[k.id] = why, why
	m.publishUnusable()
}

// publishUnusable makes m.unusable visible to signing, which reads a copy without the lock. The caller holds m.mu.
func (m *hsm) publishUnusable() {
	if l := m.live.Load(); l != nil {
		m.live.Store(&live{l.link, maps.Clone(m.unusable)})
	}
}

// resetDrift clears the marks of the keys whose creation is recorded, and returns all marks as they were.
func (m *hsm) resetDrift(recorded map[KeyID]bool) map[KeyID]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := maps.Clone(m.drift)
	maps.DeleteFunc(m.drift, func(id KeyID, _ string) bool { return recorded[id] })
	return old
}

// restoreDrift puts back the marks that resetDrift returned, unless a key has a newer one.
func (m *hsm) restoreDrift(old map[KeyID]string) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for id, why := range old {
		if m.drift == nil {
			m.drift = map[KeyID]string{}
		}
		if _, marked := m.drift[id]; !marked {
			m.drift[id], m.unusable[id] = why, why
		}
	}

	m.publishUnusable()
}

// clearDrift clears the mark of one key. The key stays out of use until the next load, in which the worker evaluates it again.
func (m *hsm) clearDrift(k *Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.drift, k.id)
}
