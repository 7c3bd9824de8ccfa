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
// entries say "renewed" and its acts begin like [quorum.RenewServiceAccountAct], since verifiers of earlier releases accept no other grant
// for a service account.

// OfOrganisation reports whether the officers have adopted the account.
func (one ServiceAccount) OfOrganisation() bool { return !one.Adopted.IsZero() }

// IsTransferable reports whether the organisation may have an account with these roles. Without an owner nothing limits them any more, so
// it may have none that administers.
func (one ServiceAccount) IsTransferable() bool {
	return !slices.ContainsFunc(one.Roles, func(a rbac.Assignment) bool { return !slices.Contains(serviceAccountRoles, a.Role) })
}

// organisation is the [Principal.Proposer] of the organisation's accounts, which [Approvals.Room] refuses: any officer might hold the token
// of such an account, and then approve their own request.
const organisation = "organisation"

// AdoptServiceAccountParameters are the parameters of [AdoptAccount].
type AdoptServiceAccountParameters struct {
	Why
	RenewedServiceAccount
}

// Act returns the text that officers sign.
func (p AdoptServiceAccountParameters) Act() string {
	return quorum.Act("renew-machine", p.ID, p.Name, "owner", organisation)
}

// AdoptServiceAccount gives an account to the organisation with its OpServiceAccount entry. An account that is revoked or adopted is
// audit.ErrConflict.
type AdoptServiceAccount struct {
	Account string
	At      time.Time
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (AdoptServiceAccount) RowChange() {}

// adoptable also finds an account whose owner has left: the officers give it its roles again.
func (m *ServiceAccounts) adoptable(ctx context.Context, p AdoptServiceAccountParameters) (ServiceAccount, error) {
	all, err := m.findAsDescribed(ctx, p.RenewedServiceAccount)
	if err != nil {
		return ServiceAccount{}, err
	}

	one := all[0]
	switch {
	case !one.Revoked.IsZero():
		return one, refusal.New(refusal.Closed, "id", "service account %s is already revoked", one.Name)
	case one.OfOrganisation():
		return one, refusal.New(refusal.Closed, "id", "service account %s already belongs to the organisation", one.Name)
	case !one.IsTransferable():
		return one, refusal.New(refusal.NotAllowed, "roles", "an account of the organisation can have only the roles %v",
			serviceAccountRoles)
	}

	return one, nil
}

// MayAdopt refuses what [ServiceAccounts.Adopt] would refuse. Errors: *refusal.Error, and errors from the storage.
func (m *ServiceAccounts) MayAdopt(ctx context.Context, p AdoptServiceAccountParameters) error {
	_, err := m.adoptable(ctx, p)
	return err
}

// Adopt gives an account to the organisation, as officers decided.
func (m *ServiceAccounts) Adopt(ctx context.Context, g *Grant, p AdoptServiceAccountParameters) error {
	one, err := m.adoptable(ctx, p)
	if err != nil {
		return err
	}
	if err := g.Spend(p.Act()); err != nil {
		return err
	}

	f := one.fields("renewed", "officers", one.Name+" belongs to the organisation")
	f.Hash(audit.TagGrant, g.Hash())
	_, err = m.Ledger.Append(ctx, audit.Event(audit.OpServiceAccount, f), AdoptServiceAccount{Account: one.AccountID(), At: m.now()})
	if errors.Is(err, audit.ErrConflict) {
		return refusal.New(refusal.Closed, "id", "service account %s has just changed; try again", one.Name)
	}
	if err != nil {
		return fmt.Errorf("recording the adoption of a service account: %w", err)
	}

	return nil
}

// RotateServiceAccountParameters are the parameters of [RotateAccount]. The requester keeps the token, as for a [PlannedServiceAccount].
type RotateServiceAccountParameters struct {
	Why
	RenewedServiceAccount
	TokenDigest   string `json:"token_digest"`
	Overlap       int32  `json:"overlap_seconds"`
	TokenLifetime int32  `json:"token_lifetime_seconds,omitzero"`
}

// Rotation returns how the token is replaced.
func (p RotateServiceAccountParameters) Rotation() Rotation {
	return Rotation{Overlap: time.Duration(p.Overlap) * time.Second, TokenLifetime: time.Duration(p.TokenLifetime) * time.Second}
}

// Act returns the text that officers sign.
func (p RotateServiceAccountParameters) Act() string {
	how := p.Rotation()
	return quorum.Act("renew-machine", p.ID, p.Name, "token", p.TokenDigest,
		"overlap", how.Overlap.String(), "life", how.TokenLifetime.String())
}

func (m *ServiceAccounts) plannedRotation(ctx context.Context, p RotateServiceAccountParameters) (RotateServiceAccount, error) {
	all, err := m.findAsDescribed(ctx, p.RenewedServiceAccount)
	if err != nil {
		return RotateServiceAccount{}, err
	}
	if one := all[0]; !one.OfOrganisation() {
		return RotateServiceAccount{}, refusal.New(refusal.NotAllowed, "id",
			"service account %s belongs to %s; only its owner can replace its credential", one.Name, one.Owner)
	}
	if err := m.mayRotate(ctx, all[0], p.Rotation()); err != nil {
		return RotateServiceAccount{}, err
	}

	fresh, err := m.newCredential(ctx, p.TokenDigest)
	if err != nil {
		return RotateServiceAccount{}, err
	}

	return all.Rotated(fresh, p.Rotation(), m.now()), nil
}

// MayRotate refuses what [ServiceAccounts.Rotate] would refuse. Errors: *refusal.Error, and errors from the storage.
func (m *ServiceAccounts) MayRotate(ctx context.Context, p RotateServiceAccountParameters) error {
	_, err := m.plannedRotation(ctx, p)
	return err
}

// Rotate gives an account of the organisation a new token, as officers decided.
func (m *ServiceAccounts) Rotate(ctx context.Context, g *Grant, p RotateServiceAccountParameters) (ServiceAccount, error) {
	change, err := m.plannedRotation(ctx, p)
	if err != nil {
		return ServiceAccount{}, err
	}
	if err := g.Spend(p.Act()); err != nil {
		return ServiceAccount{}, err
	}
	f := change.To.fields("renewed", "officers", change.reason())
	f.Hash(audit.TagGrant, g.Hash())
	return m.rotate(ctx, change, f)
}
