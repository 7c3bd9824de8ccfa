package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/hsmstore/internal/process"
)

// The Ready methods report what a ceremony lacks now and an operator can supply: an SO PIN, or a member that is up. An approved
// request waits for that, so that the votes are not spent. They return nil for a request that is wrong in itself: it is refused
// when it is made, and fails if it has become wrong since.

func checkSOPINs(members ...*member) error {
	var missing []error
	for _, m := range members {
		missing = append(missing, m.cfg.CheckSOPIN())
	}
	return errors.Join(missing...)
}

// ReadyToGenerate reports what [Lifecycle.GenerateKey] lacks.
func (lc *Lifecycle) ReadyToGenerate(ctx context.Context, spec KeySpec) error {
	members, err := lc.membersFor(spec)
	if err != nil {
		return nil
	}
	for _, m := range members {
		if err := m.errIfInactive(); err != nil {
			return err
		}
		if state := m.status().State; state != Up {
			return fmt.Errorf("member %s is %s; all members of a new key must be up", m.cfg.Name, state)
		}
	}
	return lc.readyToCopy(ctx, spec, originAmong(members), members)
}

// readyToCopy checks the SO PINs with which a new key gets from its origin to its other members and to the backup recipients.
func (lc *Lifecycle) readyToCopy(ctx context.Context, spec KeySpec, origin *member, members []*member) error {
	var recipients []string
	if spec.backedUp() {
		all, err := lc.backups.Recipients(ctx)
		if err != nil {
			return fmt.Errorf("reading backup recipients: %w", err)
		}
		for _, r := range all {
			if !r.Removed {
				recipients = append(recipients, r.Name)
			}
		}
	}
	var needed []*member
	if len(members) > 1 || len(recipients) > 0 && origin.forBackup().Wraps {
		needed = slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return m != origin && m.cfg.WeakUnwrap })
	}
	return errors.Join(checkSOPINs(needed...), lc.backups.CheckSOPINs(recipients...))
}

// ReadyToImport reports what [Imports.FinishImport] lacks.
func (im *Imports) ReadyToImport(ctx context.Context, id string, spec ImportSpec) error {
	session := im.session(id)
	if session == nil {
		return nil
	}
	members, err := session.mayImport(spec)
	if err != nil {
		return passing(err)
	}
	key := KeySpec{Purpose: spec.Purpose, Algorithm: spec.Algorithm, Members: spec.Members}
	return im.lifecycle.readyToCopy(ctx, key, session.member, members)
}

// passing keeps only the absence of a member. It is the counterpart of [lasting].
func passing(err error) error {
	if errors.Is(err, ErrUnavailable) {
		return err
	}
	return nil
}

// ReadyToRepair reports what [Lifecycle.Repair] lacks.
func (lc *Lifecycle) ReadyToRepair(name, memberName string) error {
	_, to, from, err := lc.planRepair(name, memberName)
	if err != nil {
		return passing(err)
	}
	if to.cfg.WeakUnwrap {
		return checkSOPINs(from)
	}
	return checkSOPINs(from, to)
}

// ReadyToExport reports what [Lifecycle.Export] lacks.
func (lc *Lifecycle) ReadyToExport(p admin.ExportParameters) error {
	_, from, err := lc.planExport(p)
	if err != nil {
		return nil
	}
	return checkSOPINs(from)
}

// ReadyToAdd reports what [Membership.AddMember] lacks.
func (ms *Membership) ReadyToAdd(cfg MemberConfig) error {
	joining := &member{cfg: process.Launcher{Member: cfg}}
	var needed []*member
	for _, k := range ms.missingOn(joining) {
		if from := ms.cluster.wrappingSource(k); from != nil && !slices.Contains(needed, from) {
			needed = append(needed, from)
		}
	}
	if cfg.Role == RoleOffline || len(needed) > 0 && !cfg.WeakUnwrap {
		needed = append(needed, joining)
	}
	return checkSOPINs(needed...)
}

// ReadyToSplit reports what [Custody.SplitSOPIN] lacks.
func (cu *Custody) ReadyToSplit(name string) error {
	m := cu.cluster.member(name)
	if m == nil {
		return nil
	}
	return checkSOPINs(m)
}
