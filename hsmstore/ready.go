package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/pincheck"
	"chancery/hsmstore/internal/process"
	"chancery/internal/phrase"
)

// The Ready methods report what a ceremony lacks now and an operator can supply: a PIN, a token, or an HSM that is up. An approved request
// waits for that, so that the votes are not spent. They return nil for a request that is wrong in itself: it is refused when it is made,
// and fails if it has become wrong since.

// checkSOs reports why a ceremony could not log in as the SO on these HSMs.
func (cl *cluster) checkSOs(ctx context.Context, effort admin.Effort, hsms ...*hsm) error {
	var tokens []pincheck.Token
	for _, m := range hsms {
		tokens = append(tokens, pincheck.Token{Launcher: m.cfg, Serial: m.status().Serial, SO: true})
	}
	return cl.logins.Check(ctx, effort, tokens...)
}

// ReadyToGenerate reports what [Lifecycle.GenerateKey] lacks.
func (lc *Lifecycle) ReadyToGenerate(ctx context.Context, effort admin.Effort, spec KeySpec) error {
	hsms, err := lc.hsmsFor(spec)
	if err != nil {
		return nil
	}

	for _, m := range hsms {
		if err := m.errIfInactive(); err != nil {
			return err
		}
		if state := m.status().State; state != Up {
			return phrase.Errorf("HSM %s is %s; all HSMs of a new key must be up", m.cfg.Name, state)
		}
		if err := m.errIfBlocked(ctx); err != nil {
			return err
		}
	}

	return lc.readyToCopy(ctx, effort, spec, originAmong(hsms), hsms)
}

// readyToCopy checks the logins with which a new key gets from its origin to its other HSMs and to the backup recipients.
func (lc *Lifecycle) readyToCopy(ctx context.Context, effort admin.Effort, spec KeySpec, origin *hsm, hsms []*hsm) error {
	var recipients []RecipientRecord
	if lc.backups.whyNone(origin, spec) == "" {
		all, err := lc.backups.Recipients(ctx)
		if err != nil {
			return fmt.Errorf("reading backup recipients: %w", err)
		}
		for _, r := range all {
			if !r.Removed {
				recipients = append(recipients, r)
			}
		}
	}

	if !keybackup.DependsOnDevice(spec.Algorithm, spec.HSMs != nil) {
		if err := lc.backups.ReadyToHold(ctx, effort, spec.Name, spec.Algorithm, recipients); err != nil {
			return err
		}
	}

	// SO PINs are needed only if the key leaves its origin. A weak_unwrap HSM receives keys without its SO.
	var needed []*hsm
	if len(hsms) > 1 || len(recipients) > 0 {
		needed = slices.DeleteFunc(slices.Clone(hsms), func(m *hsm) bool { return m != origin && m.cfg.WeakUnwrap })
	}

	return pincheck.Join(lc.cluster.checkSOs(ctx, effort, needed...), lc.backups.CheckRecipients(ctx, effort, recipients...))
}

// ReadyToImport reports what [Imports.FinishImport] lacks.
func (im *Imports) ReadyToImport(ctx context.Context, effort admin.Effort, id string, spec ImportSpec) error {
	session := im.session(id)

	// Any node may pick up an approved request. A node without the session must leave it to the node that has it.
	if session == nil && im.lifecycle.coordinator.nodes != nil {
		return errors.New("its import session is not on this node, and only the node that has it can run the request; " +
			"if the session is closed or has expired, cancel the request")
	}
	if session == nil {
		return nil
	}

	hsms, err := session.mayImport(spec)
	if err != nil {
		return onlyUnavailable(err)
	}

	key := KeySpec{Name: spec.Name, Purpose: spec.Purpose, Algorithm: spec.Algorithm, HSMs: spec.HSMs}
	return im.lifecycle.readyToCopy(ctx, effort, key, session.hsm, hsms)
}

// onlyUnavailable keeps only ErrUnavailable, the one refusal that waiting can resolve. It is the counterpart of [ignoreUnavailable].
func onlyUnavailable(err error) error {
	if errors.Is(err, ErrUnavailable) {
		return err
	}
	return nil
}

// ReadyToRepair reports what [Lifecycle.Repair] lacks.
func (lc *Lifecycle) ReadyToRepair(ctx context.Context, effort admin.Effort, name, hsmName string) error {
	_, to, from, err := lc.planRepair(name, hsmName)
	if err != nil {
		return onlyUnavailable(err)
	}
	if to.cfg.WeakUnwrap {
		return lc.cluster.checkSOs(ctx, effort, from)
	}
	return lc.cluster.checkSOs(ctx, effort, from, to)
}

// ReadyToExport reports what [Lifecycle.Export] lacks.
func (lc *Lifecycle) ReadyToExport(ctx context.Context, effort admin.Effort, p admin.ExportParameters) error {
	k := lc.keys.lookup(p.Name)
	usable := k != nil && k.usable()
	if usable && lc.cluster.wrappingSource(k) == nil {
		return phrase.Errorf("no HSM that can wrap key %s is up", k.name)
	}
	_, from, err := lc.planExport(p)
	if err != nil {
		return nil
	}
	return lc.cluster.checkSOs(ctx, effort, from)
}

// ReadyToAdopt reports what [Lifecycle.Adopt] lacks.
func (lc *Lifecycle) ReadyToAdopt(name string) error {
	if m := lc.cluster.hsm(name); m != nil && m.worker() == nil {
		return phrase.Errorf("HSM %s is %s; all HSMs of a new key must be up", name, m.status().State)
	}
	return nil
}

// ReadyToDestroy reports what [Lifecycle.Destroy] lacks.
func (lc *Lifecycle) ReadyToDestroy(ctx context.Context, name string) error {
	k, err := lc.keys.require(name)
	if err != nil {
		return nil
	}

	for _, m := range lc.cluster.list() {
		if !k.isOn(m) {
			continue
		}
		if err := m.errIfBlocked(ctx); err != nil {
			return err
		}
	}
	return onlyUnavailable(lc.checkDestroy(k))
}

// ReadyToAdd reports what [Membership.AddHSM] lacks, for the token with a serial number.
func (ms *Membership) ReadyToAdd(ctx context.Context, effort admin.Effort, cfg HSMConfig, serial string) error {
	joining := &hsm{cfg: process.Launcher{HSM: cfg}}
	if p, inspected := ms.inspected.Load(serial); inspected {
		joining.assumeProfile(p.(device.Profile))
	}

	var sources []*hsm
	for _, k := range ms.missingOn(joining) {
		from := ms.cluster.wrappingSource(k)
		if from == nil {
			return phrase.Errorf("no HSM that can wrap key %s is up", k.name)
		}
		if !slices.Contains(sources, from) {
			sources = append(sources, from)
		}
	}

	backups, err := ms.lockedBackupsFor(ctx, joining)
	if err != nil {
		return err
	}
	for _, locked := range backups {
		if err := ms.backups.ReadyToUnlock(ctx, effort, locked); err != nil {
			return err
		}
	}

	// The new token's SO is needed to set the user PIN of an offline HSM, or to receive copies.
	token := pincheck.Token{Launcher: joining.cfg, Serial: serial, Outside: true}
	receivesWithSO := len(sources) > 0 && !cfg.WeakUnwrap
	token.SO = cfg.Role == RoleOffline || receivesWithSO
	return pincheck.Join(ms.cluster.checkSOs(ctx, effort, sources...), ms.cluster.logins.Check(ctx, effort, token))
}

// ReadyToSplit reports what [Custody.SplitSOPIN] lacks.
func (cu *Custody) ReadyToSplit(ctx context.Context, effort admin.Effort, name string) error {
	m := cu.cluster.hsm(name)
	if m == nil {
		return nil
	}
	return cu.cluster.checkSOs(ctx, effort, m)
}
