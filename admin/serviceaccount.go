package admin

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
)

// ServiceAccountKind is how a service account authenticates.
type ServiceAccountKind string

// The kinds of service accounts.
const (
	ServiceAccountToken       ServiceAccountKind = "token"       // a bearer token (RFC 6750)
	ServiceAccountCertificate ServiceAccountKind = "certificate" // a TLS client certificate of this CA (RFC 8446 §4.4.2)
)

// ServiceAccount is one credential of a service account, with the account's roles and the time at which they expire. The code says
// "machine" where users see "service account". An account has two credentials while one replaces the other.
type ServiceAccount struct {
	ID       string // 16 hex digits
	Name     string // 1 to 63 of a-z, 0-9, '.', '_', '-'
	Kind     ServiceAccountKind
	Secret   [32]byte // SHA-256 of the token's secret, or of the certificate's SPKI
	Issuer   [32]byte // of a certificate: SHA-256 of the SPKI of its issuer
	Verifier [32]byte // if not zero, the Subject of a restored or planned token; Secret is random until the token is next presented
	Roles    []rbac.Assignment
	Owner    string    // requester who made it; until it is adopted, it can do no more than they can give
	Created  time.Time // of the account
	Expires  time.Time // of this credential
	LastUsed time.Time // to the minute; zero: never
	Revoked  time.Time // zero: not

	Account       string        // see [ServiceAccount.AccountID]
	AccountEnds   time.Time     // see [ServiceAccount.End]
	TokenLife     time.Duration // of each token, if the account renews its own; otherwise 0
	RenewedItself bool          // the previous token asked for this one, and no person
	Replaced      time.Time     // when the next credential took its place; zero: this is the current one
	Adopted       time.Time     // since when the account belongs to the organisation; zero: it does not

	KeyProblem string `json:"-"` // why its key gives no access, or ""; see [ServiceAccounts.WithKeyProblems]
}

// AccountID returns the ID that stays when credentials change: the ID of the first credential.
func (one ServiceAccount) AccountID() string { return cmp.Or(one.Account, one.ID) }

// End returns when the account expires. Only officers can extend it.
func (one ServiceAccount) End() time.Time {
	if one.AccountEnds.After(one.Expires) {
		return one.AccountEnds
	}
	return one.Expires
}

// HasAccess reports whether the credential is neither revoked nor expired.
func (one ServiceAccount) HasAccess(now time.Time) bool {
	return one.Revoked.IsZero() && one.Expires.After(now)
}

// IsCurrent reports whether this is the credential by which an account with access is listed once.
func (one ServiceAccount) IsCurrent(now time.Time) bool {
	return one.HasAccess(now) && one.Replaced.IsZero()
}

// PutServiceAccount stores a service account with its OpServiceAccount entry. A certificate that belongs to another unrevoked service
// account is audit.ErrExists, and so is the name of a service account that has access.
type PutServiceAccount struct{ ServiceAccount }

// RevokeServiceAccount revokes a service account with its OpServiceAccount entry; an account that is already revoked, or missing, is
// audit.ErrConflict.
type RevokeServiceAccount struct {
	ID      string
	At      time.Time
	Account bool // ID is an account's, and all its credentials are revoked
}

// TouchServiceAccount notes a use; it has no entry.
type TouchServiceAccount struct {
	ID string
	At time.Time
}

// LearnSecret replaces a service account's verifier with its secret; it has no entry.
type LearnSecret struct {
	ID     string
	Secret [32]byte
}

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (PutServiceAccount) RowChange()    {}
func (RevokeServiceAccount) RowChange() {}
func (TouchServiceAccount) RowChange()  {}
func (LearnSecret) RowChange()          {}

// LiveServiceAccounts lists the service accounts that have access at a time. The database implements it.
type LiveServiceAccounts interface {
	LiveServiceAccounts(ctx context.Context, at time.Time) ([]ServiceAccount, error)
}

// ServiceAccountStorage reads the rows that the row changes wrote. Package dbstore implements it.
type ServiceAccountStorage interface {
	// ServiceAccount finds a service account by its ID, or returns audit.ErrNotFound.
	ServiceAccount(ctx context.Context, id string) (ServiceAccount, error)
	// Credentials lists the credentials of the account that has this ID, or a credential with it; none if there is no such account.
	Credentials(ctx context.Context, id string) (Credentials, error)
	// ServiceAccountByCertificate finds the service account that is not revoked, or returns audit.ErrNotFound.
	ServiceAccountByCertificate(ctx context.Context, issuer, spki [32]byte) (ServiceAccount, error)
	// ServiceAccounts lists at most limit service accounts: first the accounts that expire last, then revoked accounts, newest first.
	ServiceAccounts(ctx context.Context, limit int) ([]ServiceAccount, error)
	// LiveServiceAccounts lists the service accounts that are not revoked and expire after the given time.
	LiveServiceAccounts(ctx context.Context, at time.Time) ([]ServiceAccount, error)
}

// ServiceAccounts grants and revokes service account access.
type ServiceAccounts struct {
	Ledger    EnrolmentLedger
	Storage   ServiceAccountStorage
	Approvals *Approvals
	// TokenOver reports whether the admin token is refused: the service accounts it created then lose access too.
	TokenOver func(context.Context) (bool, error)
	// RevokeAdminToken is what [ServiceAccounts.Revoke] does for the ID [quorum.AdminToken]; nil: there is no such ID.
	RevokeAdminToken func(ctx context.Context, by Principal, reason string) error
	// CheckKey returns a [KeyError] if the key (SHA-256 of the SPKI) of an account that was created at a time
	// gives no access any more; nil: every key does.
	CheckKey func(ctx context.Context, spki [32]byte, created time.Time) error
	Lineage  Lineage          // nil: no issuer has a successor
	Now      func() time.Time // nil: time.Now

	mu      sync.Mutex
	touched map[string]time.Time
}

// MaxServiceAccountLifetime is the longest lifetime of a service account's access.
const MaxServiceAccountLifetime = 366 * 24 * time.Hour

// maxServiceAccounts limits the accounts with access. A list has room for two credentials of each, and omits the oldest beyond that.
const maxServiceAccounts = 1000

// ErrUnknownServiceAccount is returned for every invalid credential, whatever is wrong with it.
var ErrUnknownServiceAccount = errors.New("no such access, or it has expired")

func (m *ServiceAccounts) now() time.Time {
	if m.Now != nil {
		return m.Now()
	}
	return time.Now()
}

// tokenPrefix marks our tokens, for scanners of leaked secrets.
const tokenPrefix = "chy_"

// splitToken takes a token apart. Its form is chy_ID_SECRET, with a secret of 64 characters.
func splitToken(token string) (id, secret string, ok bool) {
	rest, ours := strings.CutPrefix(token, tokenPrefix)
	id, secret, _ = strings.Cut(rest, "_")
	return id, secret, ours && len(secret) == 64
}

// ByToken returns the principal of a token. It returns [ErrUnknownServiceAccount], or the errors of the storage.
func (m *ServiceAccounts) ByToken(ctx context.Context, token string) (Principal, error) {
	id, secret, ok := splitToken(token)
	if !ok || len(id) != 16 {
		return Principal{}, ErrUnknownServiceAccount
	}

	// PostgreSQL fails on a NUL in a query, and the JSON of a login can carry one.
	if audit.Text(id, len(id)) != id {
		return Principal{}, ErrUnknownServiceAccount
	}

	// A missing row is not refused yet, so that an unknown ID takes the same steps as a wrong secret.
	one, err := m.Storage.ServiceAccount(ctx, id)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return Principal{}, fmt.Errorf("reading a service account: %w", err)
	}

	isToken := err == nil && one.Kind == ServiceAccountToken

	// Of a restored or planned token the server knows only a verifier, which is a hash of the secret's hash. The first use of the
	// token supplies the secret's hash. If storing that fails, the next request tries again.
	sum := sha256.Sum256([]byte(secret))
	if one.Verifier != [32]byte{} && one.Verifier == (ServiceAccount{ID: id, Secret: sum}).Subject() {
		one.Secret = sum
		_ = m.Ledger.Write(ctx, LearnSecret{ID: id, Secret: sum})
	}

	secretMatches := subtle.ConstantTimeCompare(sum[:], one.Secret[:]) == 1
	if !isToken || !secretMatches {
		return Principal{}, ErrUnknownServiceAccount
	}

	return m.principal(ctx, one)
}

// MACKey returns the key with which the holder of a token authenticates requests to [ServiceAccounts.ByMACKey], for clients that
// cannot send the token. Anyone who can read the database knows it, unlike the token.
func MACKey(token string) ([]byte, error) {
	_, secret, ok := splitToken(token)
	if !ok {
		return nil, errors.New("it is not the API token of a service account; chancery service-account create creates one")
	}
	sum := sha256.Sum256([]byte(secret))
	return macKey(sum), nil
}

func macKey(secret [32]byte) []byte {
	h := hmac.New(sha256.New, secret[:])
	h.Write([]byte("chancery/mac-key/v1"))
	return h.Sum(nil)
}

// ByMACKey returns the principal of the token whose [MACKey] authenticated a request, as reported by made. Errors: as for
// ByToken.
func (m *ServiceAccounts) ByMACKey(ctx context.Context, made func(key []byte) bool) (Principal, error) {
	live, err := m.Storage.LiveServiceAccounts(ctx, m.now())
	if err != nil {
		return Principal{}, fmt.Errorf("listing service accounts: %w", err)
	}

	// The request does not say whose key it used, so every token is tried.
	for _, one := range live {
		if one.Kind == ServiceAccountToken && made(macKey(one.Secret)) {
			return m.principal(ctx, one)
		}
	}
	return Principal{}, ErrUnknownServiceAccount
}

// ByCertificate returns the principal of a client certificate, by the SHA-256 of its issuer's SPKI and of its own: nothing
// else in it counts. The caller must check that it is valid and not revoked. Errors: as for ByToken.
func (m *ServiceAccounts) ByCertificate(ctx context.Context, issuer, spki [32]byte) (Principal, error) {
	// The account may have been created under an earlier issuer, and its certificate renewed by the successor since.
	issuers := [][32]byte{issuer}
	if m.Lineage != nil {
		issuers = append(issuers, m.Lineage.Predecessors(issuer)...)
	}

	for _, by := range issuers {
		one, err := m.Storage.ServiceAccountByCertificate(ctx, by, spki)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return Principal{}, fmt.Errorf("reading a service account: %w", err)
		}
		if err == nil && one.Expires.After(m.now()) {
			return m.principal(ctx, one)
		}
	}

	return Principal{}, ErrUnknownServiceAccount
}

// principal returns a service account that has presented its credential, and notes the use.
func (m *ServiceAccounts) principal(ctx context.Context, one ServiceAccount) (Principal, error) {
	who, err := m.principalWithoutUse(ctx, one)
	if err != nil {
		return Principal{}, err
	}
	m.noteUse(ctx, one, m.now())
	return who, nil
}

// principalWithoutUse returns a service account whose credential gives access, with the roles that its owner can still give.
func (m *ServiceAccounts) principalWithoutUse(ctx context.Context, one ServiceAccount) (Principal, error) {
	if !one.HasAccess(m.now()) {
		return Principal{}, ErrUnknownServiceAccount
	}
	if m.checksKeyOf(one) {
		if err := m.CheckKey(ctx, one.Secret, one.Created); err != nil {
			return Principal{}, err
		}
	}

	roles, err := m.rolesOf(ctx, one)
	if err != nil {
		return Principal{}, err
	}
	if len(roles) == 0 {
		return Principal{}, ErrUnknownServiceAccount
	}

	p := Principal{Kind: ByServiceAccount, Name: one.Name, Owner: one.Owner, Assignments: roles, Created: one.Created, Expires: one.Expires}
	p.OfOrganisation = one.OfOrganisation()
	p.Account = one.AccountID()
	p.Credential = one.ID
	return p.Following(m.Lineage), nil
}

// rolesOf returns the roles of a service account that its owner could still give. They are derived at every use, so an account loses a role
// at the moment when its owner does, and nothing has to be revoked.
func (m *ServiceAccounts) rolesOf(ctx context.Context, one ServiceAccount) (roles []rbac.Assignment, err error) {
	if one.OfOrganisation() {
		return one.Roles, nil
	}
	owner, err := m.owner(ctx, one.Owner)
	if err != nil {
		return nil, err
	}
	if m.isNamesake(owner, one) {
		return nil, nil
	}

	owner = owner.Following(m.Lineage)
	for _, a := range one.Roles {
		if owner.mayGive(a) {
			roles = append(roles, a)
		}
	}
	return roles, nil
}

// Ownerless returns the IDs of the service accounts that have lost a role because their owner may no longer give it.
func (m *ServiceAccounts) Ownerless(ctx context.Context, all []ServiceAccount) (map[string]bool, error) {
	ids := map[string]bool{}
	owners := map[string]Principal{}
	for _, one := range all {
		owner, known := owners[one.Owner]
		if !known {
			var err error
			if owner, err = m.owner(ctx, one.Owner); err != nil {
				return nil, err
			}
			owner = owner.Following(m.Lineage)
			owners[one.Owner] = owner
		}

		lostRole := slices.ContainsFunc(one.Roles, func(a rbac.Assignment) bool { return !owner.mayGive(a) })
		ownerFallsShort := lostRole || m.isNamesake(owner, one)
		if ownerFallsShort && !one.OfOrganisation() {
			ids[one.ID] = true
		}
	}

	return ids, nil
}

// isNamesake reports whether a person has the name of the account's owner, but was put on the user list after that owner had left. Removing
// a person and adding them again is how a stolen laptop is replaced, and it must not revive the accounts that the thief created. A time in
// the future comes from a wrong clock, and is ignored.
func (m *ServiceAccounts) isNamesake(person Principal, one ServiceAccount) bool {
	if person.Kind != ByOfficer {
		return false
	}
	returned := m.Approvals.returnedAt(person.Name)
	return returned.After(one.Created) && !returned.After(m.now())
}

// owner returns the creator of a service account with their current roles. For a creator who no longer has access it returns the zero
// Principal, which may do nothing.
func (m *ServiceAccounts) owner(ctx context.Context, requester string) (Principal, error) {
	if requester == quorum.AdminToken {
		if m.TokenOver != nil {
			over, err := m.TokenOver(ctx)
			if err != nil {
				return Principal{}, err
			}
			if over {
				return Principal{}, nil
			}
		}
		return Principal{Kind: ByAdminToken}, nil
	}

	userList, err := m.Approvals.currentUserList(ctx)
	if err != nil {
		return Principal{}, err
	}

	for _, o := range userList.Officers {
		if quorum.OfficerRequester(o.Name) == requester {
			return PrincipalOf(userList, o), nil
		}
	}

	return Principal{}, nil
}

// serviceAccountRoles are the roles that an administrator can give without having them.
var serviceAccountRoles = []rbac.Role{rbac.RegistrationOfficer, rbac.Enroller, rbac.Signer, rbac.Encrypter, rbac.Decrypter, rbac.Auditor}

// mayGive reports whether a principal can give a role to a service account. To prevent an escalation of privileges, the principal must have
// every permission of that role. The exception is that administrators can give [serviceAccountRoles].
func (p Principal) mayGive(a rbac.Assignment) bool {
	if !p.May(rbac.ManageServiceAccounts, rbac.Resource{}) {
		return false
	}
	if p.isAdministrator() && slices.Contains(serviceAccountRoles, a.Role) {
		return true
	}
	on := rbac.Resource{Issuer: a.Issuer, Profile: a.Profile, Key: a.Key}
	return !slices.ContainsFunc(rbac.Permissions(), func(perm rbac.Permission) bool { return a.AllowsAny(perm) && !p.May(perm, on) })
}

// noteUse notes a use, at most once a minute. A failure to record it does not deny access.
func (m *ServiceAccounts) noteUse(ctx context.Context, one ServiceAccount, now time.Time) {
	m.mu.Lock()

	// The map only saves writes, so it can simply be dropped when it grows.
	if m.touched == nil || len(m.touched) > 10*maxServiceAccounts {
		m.touched = map[string]time.Time{}
	}

	// The stored time can be in the future if the clock ran ahead, and must then be corrected too.
	last := m.touched[one.ID]
	due := now.Sub(last) >= time.Minute && now.Sub(one.LastUsed).Abs() >= time.Minute
	if due {
		m.touched[one.ID] = now
	}
	m.mu.Unlock()
	if due {
		_ = m.Ledger.Write(ctx, TouchServiceAccount{ID: one.ID, At: now})
	}
}

var serviceAccountName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)

// NewToken creates a token, which is shown only once. Errors: *refusal.Error, and errors from the audit log.
func (m *ServiceAccounts) NewToken(
	ctx context.Context, by Principal, name string, roles []rbac.Assignment, lifetime time.Duration,
) (token string, one ServiceAccount, err error) {
	return m.NewRenewableToken(ctx, by, name, roles, lifetime, 0)
}

// NewRenewableToken is NewToken for an account whose tokens last tokenLifetime each, if that is not 0: see [ServiceAccounts.RenewOwnToken].
func (m *ServiceAccounts) NewRenewableToken(
	ctx context.Context, by Principal, name string, roles []rbac.Assignment, lifetime, tokenLifetime time.Duration,
) (token string, one ServiceAccount, err error) {
	if err := checkTokenLifetime(tokenLifetime); err != nil {
		return "", one, err
	}
	token, one = newTokenCredential()
	one.Name = name
	one.Roles = roles
	one.TokenLife = tokenLifetime
	one, err = m.create(ctx, by, one, lifetime)
	return token, one, err
}

// AddCertificate gives access to a client certificate, identified by the SHA-256 of its issuer's SPKI and of its own.
// Errors: as for NewToken.
func (m *ServiceAccounts) AddCertificate(
	ctx context.Context, by Principal, name string, issuer, spki [32]byte, roles []rbac.Assignment, lifetime time.Duration,
) (ServiceAccount, error) {
	return m.create(ctx, by, ServiceAccount{
		Name: name, Kind: ServiceAccountCertificate, Secret: spki, Issuer: issuer, Roles: roles,
	}, lifetime)
}

// checkNew refuses a service account that cannot be created.
func (m *ServiceAccounts) checkNew(ctx context.Context, by Principal, one ServiceAccount, lifetime time.Duration) error {
	if !serviceAccountName.MatchString(one.Name) {
		return refusal.New(refusal.BadProposal, "name",
			"a service account's name must be 1 to 63 of a-z, 0-9, '.', '_', '-', starting with a letter or digit")
	}
	if lifetime < time.Minute || lifetime > MaxServiceAccountLifetime {
		return refusal.New(refusal.BadProposal, "lifetime", "a service account's access must last 1m to %s", MaxServiceAccountLifetime)
	}

	if err := rbac.CheckAssignments(one.Roles); err != nil {
		return refusal.New(refusal.BadProposal, "roles", "%v", err)
	}
	if len(one.Roles) == 0 || len(one.Roles) > quorum.MaxRoles {
		return refusal.New(refusal.BadProposal, "roles", "name 1 to %d roles; allowed: %v", quorum.MaxRoles, rbac.RoleWords())
	}

	for _, a := range one.Roles {
		if !by.mayGive(a) {
			return refusal.New(refusal.NotAllowed, "roles",
				"%s cannot give the role %s to a service account: an administrator can give %v, and their own permissions",
				by.Requester(), a, serviceAccountRoles)
		}
	}

	live, err := m.Storage.LiveServiceAccounts(ctx, m.now())
	if err != nil {
		return fmt.Errorf("listing service accounts: %w", err)
	}

	// Policies name an account by its name, so no two with access may share one. The transaction checks this again.
	for _, o := range live {
		if o.Name == one.Name {
			return refusal.New(refusal.Closed, "name",
				"service account %s already has access, as %s; choose another name, or revoke that first",
				o.Name, o.ID)
		}
	}

	// An account with two credentials counts once.
	live = slices.DeleteFunc(live, func(o ServiceAccount) bool { return !o.Replaced.IsZero() })
	if len(live) >= maxServiceAccounts {
		return refusal.New(refusal.Closed, "", "%d service accounts already have access; revoke some", maxServiceAccounts)
	}

	return nil
}

var errTaken = refusal.New(refusal.Closed, "", "the certificate or the name already belongs to another service account; revoke that first")

func (m *ServiceAccounts) create(ctx context.Context, by Principal, one ServiceAccount, lifetime time.Duration) (ServiceAccount, error) {
	if err := m.checkNew(ctx, by, one, lifetime); err != nil {
		return one, err
	}

	if one.ID == "" {
		one.ID = randomHex(8)
	}
	one.Owner = by.Requester()
	one.Created = m.now().UTC().Truncate(time.Second)
	one.EndAccountAt(one.Created.Add(lifetime.Truncate(time.Second)), one.Created)

	_, err := m.Ledger.Append(ctx, one.event("granted", by, ""), PutServiceAccount{one})
	if errors.Is(err, audit.ErrExists) {
		return one, errTaken
	}
	if err != nil {
		return one, fmt.Errorf("recording a service account: %w", err)
	}

	return one, nil
}

// RestoredFrom returns the entry with which a restore gives a service account of the predecessor its access again.
func (one ServiceAccount) RestoredFrom(origin string) audit.Entry {
	return audit.Event(audit.OpServiceAccount, one.fields("granted", one.Owner, "restored from "+origin))
}

// event returns the entry that records a change to a service account.
func (one ServiceAccount) event(state string, by Principal, reason string) audit.Entry {
	return audit.Event(audit.OpServiceAccount, one.fields(state, by.Requester(), reason))
}

// Subject returns the digest by which entries and manifests name a service account. Unlike Secret, it authenticates no request.
func (one ServiceAccount) Subject() [32]byte {
	if one.Verifier != [32]byte{} {
		return one.Verifier
	}
	return audit.Digest("machine", append([]byte(one.ID), one.Secret[:]...))
}

func (one ServiceAccount) fields(state, by, reason string) (f audit.Fields) {
	f.Hash(audit.TagSubject, one.Subject())
	f.Text(audit.TagRequester, by)
	f.Text(audit.TagState, state)
	f.Text(audit.TagReason, reason)
	roles := [][]byte{}
	for _, a := range one.Roles {
		roles = append(roles, []byte(a.String()))
	}

	f.List(audit.TagRoles, roles...)
	f.Uint64(audit.TagExpires, uint64(one.End().Unix()))
	return f
}

// List returns all service accounts that have access, and former accounts, newest first.
func (m *ServiceAccounts) List(ctx context.Context) ([]ServiceAccount, error) {
	all, err := m.Storage.ServiceAccounts(ctx, 2*maxServiceAccounts)
	if err != nil {
		return nil, fmt.Errorf("listing service accounts: %w", err)
	}
	slices.SortStableFunc(all, func(a, b ServiceAccount) int {
		return cmp.Or(b.Created.Compare(a.Created), strings.Compare(a.AccountID(), b.AccountID()), a.Replaced.Compare(b.Replaced))
	})
	return m.WithKeyProblems(ctx, all)
}

// Revoke revokes all credentials of an account at once, given its ID or the ID of one of its credentials. The ID
// [quorum.AdminToken] revokes the admin token. Errors: *refusal.Error, and errors from the audit log.
func (m *ServiceAccounts) Revoke(ctx context.Context, by Principal, id, reason string) error {
	if id == quorum.AdminToken && m.RevokeAdminToken != nil {
		if err := checkRevocationReason(reason); err != nil {
			return err
		}
		return m.RevokeAdminToken(ctx, by, reason)
	}

	all, err := m.revocable(ctx, by, id, reason)
	if err != nil {
		return err
	}
	return m.revoke(ctx, all[0], by, reason, RevokeServiceAccount{ID: all[0].AccountID(), At: m.now(), Account: true})
}

func checkRevocationReason(reason string) error {
	if audit.Text(reason, 256) != reason || reason == "" {
		return refusal.New(refusal.BadProposal, "reason", "give a reason, in 1 to 256 bytes of plain text; it is recorded in the audit log")
	}
	return nil
}

func (m *ServiceAccounts) revocable(ctx context.Context, by Principal, id, reason string) (Credentials, error) {
	if err := checkRevocationReason(reason); err != nil {
		return nil, err
	}

	all, err := m.credentials(ctx, id)
	if err != nil {
		return nil, err
	}

	switch one := all[0]; {
	case one.RevocableBy(by):
		return all, nil
	case one.OfOrganisation():
		return nil, refusal.New(refusal.NotAllowed, "id",
			"service account %s belongs to the organisation; only an administrator can revoke it", one.Name)
	default:
		return nil, refusal.New(refusal.NotAllowed, "id",
			"service account %s belongs to %s; only its owner or an administrator can revoke it", one.Name, one.Owner)
	}
}

func (m *ServiceAccounts) revoke(ctx context.Context, one ServiceAccount, by Principal, reason string, change RevokeServiceAccount) error {
	_, err := m.Ledger.Append(ctx, one.event("revoked", by, reason), change)
	if errors.Is(err, audit.ErrConflict) {
		return refusal.New(refusal.Closed, "id", "service account %s is already revoked", one.Name)
	}
	if err != nil {
		return fmt.Errorf("recording the revocation of a service account: %w", err)
	}
	return nil
}

// RevocableBy reports whether someone who manages service accounts may revoke this one.
func (one ServiceAccount) RevocableBy(p Principal) bool {
	return p.isAdministrator() || one.ownedBy(p)
}

// ownedBy reports whether the account belongs to this principal, and not to another or to the organisation.
func (one ServiceAccount) ownedBy(p Principal) bool {
	return !one.OfOrganisation() && one.Owner == p.Requester()
}
