package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
)

// RenewServiceAccountsParameters are the parameters of [RenewServiceAccounts].
type RenewServiceAccountsParameters struct {
	Why
	ServiceAccounts []RenewedServiceAccount `json:"machines"`
	Until           time.Time               `json:"until"`
}

// RenewedServiceAccount tells officers whose access they extend. Its credential and its roles stay as they are.
type RenewedServiceAccount struct {
	ID    string   `json:"id"`
	Name  string   `json:"name"`
	Owner string   `json:"owner"`
	Roles []string `json:"roles"`
}

// RenewServiceAccount gives the account with this ID a later expiry, with its OpServiceAccount entry. Its current credential lasts as long,
// or, if the account renews its own tokens, for one more token's lifetime. It is audit.ErrConflict if the account is revoked or expires
// later already, or if it had expired and another account has its name.
type RenewServiceAccount struct {
	ID          string
	At, Expires time.Time
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (RenewServiceAccount) RowChange() {}

// MaxRenewed is how many service accounts one request renews: officers read them all.
const MaxRenewed = 50

// renewalWindow bounds the time in which the server asks for an account's renewal. That time begins this long before the account expires,
// but not before the last third of its lifetime, and lasts until this long afterwards. An account with a shorter lifetime is meant to
// expire.
const renewalWindow = 30 * 24 * time.Hour

// Renewed returns the service account as a request for its renewal names it.
func (one ServiceAccount) Renewed() RenewedServiceAccount {
	r := RenewedServiceAccount{ID: one.AccountID(), Name: one.Name, Owner: one.Owner}
	for _, a := range one.Roles {
		r.Roles = append(r.Roles, a.String())
	}
	return r
}

// dueForRenewal reports whether a service account is near its expiry and still needed. An account that may decrypt counts as needed even if
// it is idle, as it may be the account that restores backups.
func (one ServiceAccount) dueForRenewal(now time.Time) bool {
	lifetime := one.End().Sub(one.Created)
	if !one.Replaced.IsZero() || lifetime < renewalWindow {
		return false
	}

	nearItsEnd := one.End().Sub(now) <= min(renewalWindow, lifetime/3)
	decrypts := slices.ContainsFunc(one.Roles, func(a rbac.Assignment) bool { return a.Role == rbac.Decrypter })
	used := one.LastUsed.After(one.End().Add(-MaxServiceAccountLifetime))
	needed := used || decrypts
	return nearItsEnd && needed
}

// DueForRenewal lists the service accounts whose renewal the server asks for, earliest expiry first.
func (m *ServiceAccounts) DueForRenewal(ctx context.Context) (due []ServiceAccount, err error) {
	now := m.now()
	recent, err := m.Storage.LiveServiceAccounts(ctx, now.Add(-renewalWindow))
	if err != nil {
		return nil, fmt.Errorf("listing service accounts: %w", err)
	}
	recent = slices.DeleteFunc(recent, func(one ServiceAccount) bool { return !one.dueForRenewal(now) })
	if len(recent) == 0 {
		return nil, nil
	}

	all, err := m.List(ctx)
	if err != nil {
		return nil, err
	}

	for _, one := range recent {
		// A younger account of the same name has replaced this account, even if the younger account is revoked by now.
		if slices.ContainsFunc(all, func(o ServiceAccount) bool { return o.Name == one.Name && o.Created.After(one.Created) }) {
			continue
		}

		roles, err := m.rolesOf(ctx, one)
		if err != nil {
			return nil, err
		}
		if len(roles) > 0 {
			due = append(due, one)
		}
	}

	slices.SortFunc(due, func(a, b ServiceAccount) int { return a.End().Compare(b.End()) })
	return due, nil
}

// MayRenew refuses a renewal that would not work, or that describes a service account wrongly. Errors: *refusal.Error, and errors from the
// storage.
func (m *ServiceAccounts) MayRenew(ctx context.Context, p RenewServiceAccountsParameters) error {
	now := m.now()
	if len(p.ServiceAccounts) == 0 || len(p.ServiceAccounts) > MaxRenewed {
		return refusal.New(refusal.BadProposal, "machines", "name 1 to %d service accounts", MaxRenewed)
	}
	if lifetime := p.Until.Sub(now); lifetime < time.Minute || lifetime > MaxServiceAccountLifetime+maxSkew {
		return refusal.New(refusal.BadProposal, "until", "a service account's access must last 1m to %s", MaxServiceAccountLifetime)
	}

	live, err := m.Storage.LiveServiceAccounts(ctx, now)
	if err != nil {
		return fmt.Errorf("listing service accounts: %w", err)
	}

	for _, asked := range p.ServiceAccounts {
		one, err := m.renewable(ctx, asked, p.Until)
		if err != nil {
			return err
		}
		if at := slices.IndexFunc(live,
			func(o ServiceAccount) bool { return o.Name == one.Name && o.AccountID() != one.AccountID() }); at >= 0 {
			return refusal.New(refusal.Closed, "name",
				"service account %s already has access, as %s; choose another name, or revoke that first",
				one.Name, live[at].ID)
		}

		// The renewed account may have expired, and will have access again. A later account in this request must not share its name.
		live = append(live, one)
	}

	return nil
}

// findAsDescribed finds the account that a request names, if the request describes it truthfully.
func (m *ServiceAccounts) findAsDescribed(ctx context.Context, asked RenewedServiceAccount) (Credentials, error) {
	all, err := m.credentials(ctx, asked.ID)
	if err != nil {
		return nil, err
	}

	// Officers decide on the name, owner and roles that they read, so these must match the account with that ID.
	actual := all[0].Renewed()
	sameAccount := actual.Name == asked.Name && actual.Owner == asked.Owner
	if !sameAccount || !slices.Equal(actual.Roles, asked.Roles) {
		return nil, refusal.New(refusal.NoSuchItem, "id", "there is no service account with this id")
	}
	return all, nil
}

// renewable finds a service account that a renewal would give access until a time.
func (m *ServiceAccounts) renewable(ctx context.Context, asked RenewedServiceAccount, until time.Time) (ServiceAccount, error) {
	all, err := m.findAsDescribed(ctx, asked)
	if err != nil {
		return ServiceAccount{}, err
	}

	one := all[0]
	if !one.Revoked.IsZero() {
		return one, refusal.New(refusal.Closed, "id", "service account %s is already revoked", one.Name)
	}
	if err := m.checkOwned(ctx, one); err != nil {
		return one, err
	}
	if !until.After(one.End()) {
		return one, refusal.New(refusal.Closed, "until", "service account %s already has access until %s",
			one.Name, one.End().Format(time.RFC3339))
	}

	return one, nil
}

// RenewalResult is the outcome for the service accounts of a renewal, by name.
type RenewalResult struct {
	Renewed []string `json:"renewed"`
	Skipped []string `json:"skipped,omitempty"` // revoked, replaced or renewed since the request was made
}

// Renew extends the access of service accounts, as officers decided. The acts are RenewServiceAccountAct.
func (m *ServiceAccounts) Renew(ctx context.Context, g *Grant, p RenewServiceAccountsParameters) (result RenewalResult, err error) {
	for _, asked := range p.ServiceAccounts {
		// Each account is renewed by an act and an entry of its own. An account that has changed since the vote is skipped, so that it does
		// not cost the others their renewal.
		err := m.renew(ctx, g, asked, p.Until)
		switch {
		case err == nil:
			result.Renewed = append(result.Renewed, asked.Name)
		case refusal.Is(err, refusal.Closed), errors.Is(err, audit.ErrConflict):
			result.Skipped = append(result.Skipped, asked.Name)
		default:
			return result, fmt.Errorf("renewing service account %s: %w", asked.Name, err)
		}
	}

	if len(result.Renewed) == 0 {
		return result, fmt.Errorf("nothing was renewed: %s changed since the request was made", strings.Join(result.Skipped, ", "))
	}

	return result, nil
}

func (m *ServiceAccounts) renew(ctx context.Context, g *Grant, asked RenewedServiceAccount, until time.Time) error {
	one, err := m.renewable(ctx, asked, until)
	if err != nil {
		return err
	}
	if err := g.Spend(quorum.RenewServiceAccountAct(asked.ID, one.Name, until)); err != nil {
		return err
	}

	one.AccountEnds = until
	f := one.fields("renewed", "officers", "")
	f.Hash(audit.TagGrant, g.Hash())
	_, err = m.Ledger.Append(ctx, audit.Event(audit.OpServiceAccount, f),
		RenewServiceAccount{ID: one.AccountID(), At: m.now(), Expires: until})
	return err
}
