package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
)

// An account of the organisation keeps its Owner, and so the requester name that policies list, but no longer depends on that person. Its
// entries say "renewed" and its acts begin like [quorum.RenewMachineAct], since verifiers of earlier releases accept no other grant for a
// service account.

// OfOrganisation reports whether the officers have adopted the account.
func (one Machine) OfOrganisation() bool { return !one.Adopted.IsZero() }

// organisation is the [Principal.Proposer] of the organisation's accounts, which [Board.Room] refuses: any officer might hold the token of
// such an account, and then approve their own request.
const organisation = "organisation"

// AdoptMachineParameters are the parameters of [AdoptAccount].
type AdoptMachineParameters struct {
	Why
	RenewedMachine
}

// Act returns the text that officers sign.
func (p AdoptMachineParameters) Act() string {
	return quorum.Act("renew-machine", p.ID, p.Name, "owner", organisation)
}

// AdoptMachine gives an account to the organisation with its OpMachine entry. An account that is revoked or adopted is audit.ErrConflict.
type AdoptMachine struct {
	Account string
	At      time.Time
}

// Projection marks the type as audit.Projection; dbstore applies it.
func (AdoptMachine) Projection() {}

// adoptable also finds an account whose owner has left: the officers give it its roles again.
func (m *Machines) adoptable(ctx context.Context, p AdoptMachineParameters) (Machine, error) {
	all, err := m.findAsDescribed(ctx, p.RenewedMachine)
	if err != nil {
		return Machine{}, err
	}

	one := all[0]
	switch {
	case !one.Revoked.IsZero():
		return one, refusal.New(refusal.Closed, "id", "service account %s is already revoked", one.Name)
	case one.OfOrganisation():
		return one, refusal.New(refusal.Closed, "id", "service account %s already belongs to the organisation", one.Name)
	case slices.ContainsFunc(one.Roles, func(a rbac.Assignment) bool { return !slices.Contains(machineRoles, a.Role) }):
		// Without an owner nothing limits its roles any more, so it may have none that administers.
		return one, refusal.New(refusal.NotAllowed, "roles", "an account of the organisation can have only the roles %v", machineRoles)
	}

	return one, nil
}

// MayAdopt refuses what [Machines.Adopt] would refuse. Errors: *refusal.Error, and errors from the storage.
func (m *Machines) MayAdopt(ctx context.Context, p AdoptMachineParameters) error {
	_, err := m.adoptable(ctx, p)
	return err
}

// Adopt gives an account to the organisation, as officers decided.
func (m *Machines) Adopt(ctx context.Context, g *Grant, p AdoptMachineParameters) error {
	one, err := m.adoptable(ctx, p)
	if err != nil {
		return err
	}
	if err := g.Spend(p.Act()); err != nil {
		return err
	}

	f := one.fields("renewed", "officers", one.Name+" belongs to the organisation")
	f.Hash(audit.TagGrant, g.Hash())
	_, err = m.Ledger.Append(ctx, audit.Event(audit.OpMachine, f), AdoptMachine{Account: one.AccountID(), At: m.now()})
	if errors.Is(err, audit.ErrConflict) {
		return refusal.New(refusal.Closed, "id", "service account %s has just changed; try again", one.Name)
	}
	if err != nil {
		return fmt.Errorf("recording the adoption of a service account: %w", err)
	}

	return nil
}

// RotateMachineParameters are the parameters of [RotateAccount]. The requester keeps the token, as for a [PlannedMachine].
type RotateMachineParameters struct {
	Why
	RenewedMachine
	TokenDigest string `json:"token_digest"`
	Overlap     int32  `json:"overlap_seconds"`
	TokenLife   int32  `json:"token_lifetime_seconds,omitzero"`
}

// Rotation returns how the token is replaced.
func (p RotateMachineParameters) Rotation() Rotation {
	return Rotation{Overlap: time.Duration(p.Overlap) * time.Second, TokenLife: time.Duration(p.TokenLife) * time.Second}
}

// Act returns the text that officers sign.
func (p RotateMachineParameters) Act() string {
	how := p.Rotation()
	return quorum.Act("renew-machine", p.ID, p.Name, "token", p.TokenDigest,
		"overlap", how.Overlap.String(), "life", how.TokenLife.String())
}

func (m *Machines) plannedRotation(ctx context.Context, p RotateMachineParameters) (RotateMachine, error) {
	all, err := m.findAsDescribed(ctx, p.RenewedMachine)
	if err != nil {
		return RotateMachine{}, err
	}
	if one := all[0]; !one.OfOrganisation() {
		return RotateMachine{}, refusal.New(refusal.NotAllowed, "id",
			"service account %s belongs to %s; only its owner can replace its credential", one.Name, one.Owner)
	}
	if err := m.mayRotate(ctx, all[0], p.Rotation()); err != nil {
		return RotateMachine{}, err
	}

	fresh, err := m.newCredential(ctx, p.TokenDigest)
	if err != nil {
		return RotateMachine{}, err
	}

	return all.Rotated(fresh, p.Rotation(), m.now()), nil
}

// MayRotate refuses what [Machines.Rotate] would refuse. Errors: *refusal.Error, and errors from the storage.
func (m *Machines) MayRotate(ctx context.Context, p RotateMachineParameters) error {
	_, err := m.plannedRotation(ctx, p)
	return err
}

// Rotate gives an account of the organisation a new token, as officers decided.
func (m *Machines) Rotate(ctx context.Context, g *Grant, p RotateMachineParameters) (Machine, error) {
	change, err := m.plannedRotation(ctx, p)
	if err != nil {
		return Machine{}, err
	}
	if err := g.Spend(p.Act()); err != nil {
		return Machine{}, err
	}
	f := change.To.fields("renewed", "officers", change.reason())
	f.Hash(audit.TagGrant, g.Hash())
	return m.rotate(ctx, change, f)
}
