package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
)

// How long a credential keeps working after it was replaced.
const (
	DefaultOverlap = 24 * time.Hour
	MaxOverlap     = 30 * 24 * time.Hour
)

// Rotation says how the credential of an account is replaced.
type Rotation struct {
	Overlap       time.Duration
	TokenLifetime time.Duration // from now on the account renews its own tokens, and each lasts this long; 0: as before
}

// RetireCredentials expires the credentials of an account at a time, except Keep, which lasts until Ends. It makes none last longer.
type RetireCredentials struct {
	Account, Keep string
	At, Ends      time.Time
}

// RotateServiceAccount retires the credentials of an account and adds To, with its OpServiceAccount entry. Only Retire.Keep stays beside
// To, so the table does not grow. It is audit.ErrConflict if From has changed, and audit.ErrExists as [PutServiceAccount] is.
type RotateServiceAccount struct {
	From, To ServiceAccount
	Retire   RetireCredentials
}

// ReplayRotation is [RotateServiceAccount] for a recovery, which cannot read what it has restored so far. So To gets the expiry, the
// adoption and, unless it has one, the token lifetime that the account has by then. It is audit.ErrConflict if the account is revoked.
type ReplayRotation struct {
	To     ServiceAccount
	Retire RetireCredentials
}

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (RetireCredentials) RowChange()    {}
func (RotateServiceAccount) RowChange() {}
func (ReplayRotation) RowChange()       {}

// Credentials are the credentials of one account, the newest first: one, or two.
type Credentials []ServiceAccount

// Rotated returns the change that replaces the newest credential with a fresh one. Only the kind, the ID and the secrets are
// taken from fresh; the rest comes from the account.
func (all Credentials) Rotated(fresh ServiceAccount, how Rotation, now time.Time) RotateServiceAccount {
	now = now.UTC().Truncate(time.Second)
	from := all[0]
	to := from
	to.ID = fresh.ID
	to.Kind = fresh.Kind
	to.Secret = fresh.Secret
	to.Issuer = fresh.Issuer
	to.Verifier = fresh.Verifier
	to.LastUsed = time.Time{}
	to.Replaced = time.Time{}
	to.RenewedItself = false
	to.Account = from.AccountID()
	to.TokenLife = cmp.Or(how.TokenLifetime, from.TokenLife)

	if to.Kind != ServiceAccountToken {
		to.TokenLife = 0
	}

	to.EndAccountAt(from.End(), now)
	retire := RetireCredentials{Account: to.Account, Keep: from.ID, At: now, Ends: now.Add(how.Overlap)}

	// Normally the credential that is replaced lasts for the overlap. If the program never got it, the credential before it must stay
	// instead.
	if all.newestNeverArrived(now) {
		retire.Keep = all[1].ID
	}

	return RotateServiceAccount{From: from, To: to, Retire: retire}
}

// newestNeverArrived reports whether the program still depends on the older credential, as after a response that was lost.
func (all Credentials) newestNeverArrived(now time.Time) bool {
	if len(all) < 2 {
		return false
	}
	newest, older := all[0], all[1]
	return newest.LastUsed.IsZero() && older.HasAccess(now)
}

// EndAccountAt sets the expiry times of a credential that begins now.
func (one *ServiceAccount) EndAccountAt(end, now time.Time) {
	one.AccountEnds, one.Expires = end, end
	if own := now.Add(one.TokenLife); one.TokenLife > 0 && own.Before(end) {
		one.Expires = own
	}
}

// credentials finds an account by its ID, or by the ID of one of its credentials.
func (m *ServiceAccounts) credentials(ctx context.Context, id string) (Credentials, error) {
	all, err := m.Storage.Credentials(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("reading a service account: %w", err)
	}
	if len(all) == 0 {
		return nil, refusal.New(refusal.NoSuchItem, "id", "there is no service account with this id")
	}
	return all, nil
}

func newTokenCredential() (token string, one ServiceAccount) {
	secret := randomHex(32)
	one = ServiceAccount{ID: randomHex(8), Kind: ServiceAccountToken, Secret: sha256.Sum256([]byte(secret))}
	return tokenPrefix + one.ID + "_" + secret, one
}

// RotatableBy reports whether someone may get a new credential of this account without a vote. An administrator may not: policies
// trust the account's name, and only its owner is barred from approving its requests.
func (one ServiceAccount) RotatableBy(p Principal) bool {
	return one.ownedBy(p) && p.May(rbac.ManageServiceAccounts, rbac.Resource{})
}

// RotateToken gives the owner of an account a new token for it, which is shown only once. Errors: as for NewToken.
func (m *ServiceAccounts) RotateToken(ctx context.Context, by Principal, id string, how Rotation) (string, ServiceAccount, error) {
	token, fresh := newTokenCredential()
	one, err := m.rotateAsOwner(ctx, by, id, fresh, how)
	if err != nil {
		return "", one, err
	}
	return token, one, nil
}

// RotateCertificate is RotateToken for a client certificate, identified as for AddCertificate.
func (m *ServiceAccounts) RotateCertificate(
	ctx context.Context, by Principal, id string, issuer, spki [32]byte, how Rotation,
) (ServiceAccount, error) {
	return m.rotateAsOwner(ctx, by, id, ServiceAccount{
		ID: randomHex(8), Kind: ServiceAccountCertificate, Secret: spki, Issuer: issuer,
	}, how)
}

func (m *ServiceAccounts) rotateAsOwner(
	ctx context.Context, by Principal, id string, fresh ServiceAccount, how Rotation,
) (ServiceAccount, error) {
	all, err := m.credentials(ctx, id)
	if err != nil {
		return ServiceAccount{}, err
	}

	switch one := all[0]; {
	case one.OfOrganisation():
		return one, refusal.New(refusal.NotAllowed, "id",
			"service account %s belongs to the organisation; the officers decide on its new token", one.Name)
	case !one.RotatableBy(by):
		return one, refusal.New(refusal.NotAllowed, "id",
			"service account %s belongs to %s; only its owner can replace its credential", one.Name, one.Owner)
	case fresh.Kind != ServiceAccountToken && how.TokenLifetime != 0:
		return one, ErrTokenLifetimeOfCertificate
	}

	if err := m.mayRotate(ctx, all[0], how); err != nil {
		return ServiceAccount{}, err
	}

	change := all.Rotated(fresh, how, m.now())
	return m.rotate(ctx, change, change.To.fields("granted", by.Requester(), change.reason()))
}

// ErrTokenLifetimeOfCertificate refuses a request that a client certificate be renewed like a token.
var ErrTokenLifetimeOfCertificate error = refusal.New(refusal.BadProposal, "token_lifetime", "a client certificate has no token lifetime")

// RenewOwnToken exchanges a token for its successor. It takes the token and not a principal, so that nothing derived from a token,
// such as an AWS access key or a short token, can be turned into one.
//
// A thief gains no time by it: the account expires when users said that it would. Nor can two holders both continue: once the successor is
// in use, its predecessor cannot renew, and expires. Errors: as for ByToken and NewToken.
func (m *ServiceAccounts) RenewOwnToken(ctx context.Context, token string, overlap time.Duration) (string, ServiceAccount, error) {
	by, err := m.ByToken(ctx, token)
	if err != nil {
		return "", ServiceAccount{}, err
	}

	id := token[len(tokenPrefix):][:16]
	all, err := m.credentials(ctx, id)
	if err != nil {
		return "", ServiceAccount{}, err
	}

	// The previous token may ask again if it asked for the newest one, and that was never used: the response may have been lost.
	one := all[0]
	isCurrent := one.ID == id && one.Replaced.IsZero()
	newestWasSelfRenewed := one.RenewedItself && one.Replaced.IsZero()
	holdsPrevious := all.newestNeverArrived(m.now()) && all[1].ID == id
	isRetry := newestWasSelfRenewed && holdsPrevious
	switch {
	case one.TokenLife == 0:
		return "", one, refusal.New(refusal.NotAllowed, "",
			"service account %s may not renew its own token; its owner can allow it: chancery service-account rotate --token-lifetime",
			one.Name)
	case !isCurrent && !isRetry:
		return "", one, refusal.New(refusal.Closed, "",
			"this token was already replaced; use the new one, and if you did not ask for it, revoke service account %s", one.Name)
	}

	how := Rotation{Overlap: overlap}
	if err := m.mayRotate(ctx, one, how); err != nil {
		return "", one, err
	}

	next, fresh := newTokenCredential()
	change := all.Rotated(fresh, how, m.now())

	// The caller's token keeps working for the overlap, even if its use could not be noted.
	change.Retire.Keep = id
	change.To.RenewedItself = true
	one, err = m.rotate(ctx, change, change.To.fields("granted", by.Requester(), change.reason()))
	if err != nil {
		return "", one, err
	}

	return next, one, nil
}

func checkTokenLifetime(lifetime time.Duration) error {
	inRange := lifetime >= time.Minute && lifetime <= MaxServiceAccountLifetime
	if lifetime != 0 && !inRange {
		return refusal.New(refusal.BadProposal, "token_lifetime", "a token must last 1m to %s", MaxServiceAccountLifetime)
	}
	return nil
}

// Check refuses durations that are out of range. Errors: *refusal.Error.
func (how Rotation) Check() error {
	if how.Overlap < 0 || how.Overlap > MaxOverlap {
		return refusal.New(refusal.BadProposal, "overlap", "the overlap must be 0s to %s", MaxOverlap)
	}
	return checkTokenLifetime(how.TokenLifetime)
}

func (m *ServiceAccounts) mayRotate(ctx context.Context, one ServiceAccount, how Rotation) error {
	if err := how.Check(); err != nil {
		return err
	}
	if err := m.checkAlive(one); err != nil {
		return err
	}
	return m.checkOwned(ctx, one)
}

// checkAlive refuses an account that is revoked or has expired.
func (m *ServiceAccounts) checkAlive(one ServiceAccount) error {
	switch {
	case !one.Revoked.IsZero():
		return refusal.New(refusal.Closed, "id", "service account %s is already revoked", one.Name)
	case !one.End().After(m.now()):
		return refusal.New(refusal.Closed, "id", "service account %s has expired; renew it first", one.Name)
	}
	return nil
}

// checkOwned refuses an account that has lost all its roles with its owner.
func (m *ServiceAccounts) checkOwned(ctx context.Context, one ServiceAccount) error {
	roles, err := m.rolesOf(ctx, one)
	if err != nil {
		return err
	}
	if len(roles) == 0 {
		return refusal.New(refusal.Closed, "id",
			"the owner of service account %s may no longer grant its roles; create a new one", one.Name)
	}
	return nil
}

func (c RotateServiceAccount) reason() string {
	return fmt.Sprintf("credential %s of %s replaces %s", c.To.ID, c.To.Name, c.Retire.Keep)
}

func (m *ServiceAccounts) rotate(ctx context.Context, change RotateServiceAccount, f audit.Fields) (ServiceAccount, error) {
	_, err := m.Ledger.Append(ctx, audit.Event(audit.OpServiceAccount, f), change)
	switch {
	case errors.Is(err, audit.ErrConflict):
		return ServiceAccount{}, refusal.New(refusal.Closed, "id", "service account %s has just changed; try again", change.To.Name)
	case errors.Is(err, audit.ErrExists):
		return ServiceAccount{}, errTaken
	case err != nil:
		return ServiceAccount{}, fmt.Errorf("recording a service account's new credential: %w", err)
	}
	return change.To, nil
}

// EndOverlap revokes the credential that an account's current credential has replaced. Errors: as for Revoke.
func (m *ServiceAccounts) EndOverlap(ctx context.Context, by Principal, id, reason string) error {
	all, err := m.revocable(ctx, by, id, reason)
	if err != nil {
		return err
	}
	if len(all) < 2 || !all[1].Revoked.IsZero() {
		return refusal.New(refusal.Closed, "id", "service account %s has no replaced credential to revoke", all[0].Name)
	}
	return m.revoke(ctx, all[1], by, reason, RevokeServiceAccount{ID: all[1].ID, At: m.now()})
}
