package acme

import (
	"context"
	"crypto"
	"time"

	"chancery/acme/attest"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/ca/san"
)

// Status of an account, order, authorization or challenge (RFC 8555 §7.1.6).
type Status string

// The statuses. An order that is pending or ready and an authorization that is pending or valid also expire: see [Order.At],
// [Authz.At].
const (
	Pending     Status = "pending"
	Processing  Status = "processing"
	Ready       Status = "ready"
	Valid       Status = "valid"
	Invalid     Status = "invalid"
	Deactivated Status = "deactivated"
	Expired     Status = "expired"
	Revoked     Status = "revoked"
)

// Account is a registered key (RFC 8555 §7.1.2).
type Account struct {
	ID          string   // 22 base64url characters, like every id here
	Provisioner string   // in whose directory it was created; it is valid only there
	Thumbprint  string   // RFC 7638, SHA-256, base64url; unique per provisioner
	JWK         []byte   // the public key as JSON
	Contact     []string // mailto: URLs
	Status      Status   // valid, deactivated, revoked
	TermsAgreed bool
	Created     time.Time
	Binding     string // the ID of the external account key that it was created with, or ""
	Group       string // that key's group in the provisioner, or ""
}

// Order is a request for one certificate (RFC 8555 §7.1.3).
type Order struct {
	ID          string
	Account     string
	Provisioner string // the account's
	Status      Status // pending, ready, processing, valid, invalid
	Names       []san.Name
	Authzs      []string // one per name, in their order; never changes
	Created     time.Time
	Expires     time.Time

	// What the client asked for besides the names; zero if not requested.
	Profile             string
	NotBefore, NotAfter time.Time
	Replaces            string // certificate, as RFC 9773 §4.1 names it

	CSR    []byte   // DER, in processing only: its personal data should not outlive its use
	Serial string   // of the attempt in progress (processing) or the certificate (valid)
	Error  *Problem // why the order is invalid

	Warning string // of a valid order: see [Prepared]
}

// At returns the status at a moment: an order not finalized in time is invalid.
func (o Order) At(now time.Time) Status {
	open := o.Status == Pending || o.Status == Ready
	expired := !now.Before(o.Expires)
	if open && expired {
		return Invalid
	}
	return o.Status
}

// Authz is an account's authorization for a name (RFC 8555 §7.1.4).
type Authz struct {
	ID         string
	Account    string
	Name       san.Name
	Subdomains bool   // the authorization also covers subdomains (RFC 9444)
	Granted    bool   // no challenge: the name is pre-approved for the account
	Status     Status // pending, valid, invalid, deactivated, revoked
	Created    time.Time
	Expires    time.Time
	Challenges []Challenge
}

// At returns the status at a moment (RFC 8555 §7.1.6).
func (a Authz) At(now time.Time) Status {
	if !now.Before(a.Expires) {
		switch a.Status {
		case Pending:
			return Invalid
		case Valid:
			return Expired
		}
	}
	return a.Status
}

// Challenge is one way to prove control of a name (RFC 8555 §7.1.5).
type Challenge struct {
	ID        string
	Authz     string
	Type      string // see [validation.Method]
	Token     string // 43 base64url characters
	Status    Status // pending, processing, valid, invalid
	Validated time.Time
	Error     *Problem
	Steps     []validation.Step // what the validation did; not for the client
	Attested  *attest.Result    // of a valid device-attest-01
}

// Cursor is a position in the list of an account's orders, newest first. The zero Cursor is the beginning.
type Cursor struct {
	Created time.Time
	ID      string
}

// PendingValidation is a challenge that awaits validation.
type PendingValidation struct {
	Challenge   Challenge
	Account     string
	Provisioner string
	Thumbprint  string // of the account's key
	Name        san.Name

	source string         // the address that asked for it, see sourceOf; "" if Run resumed it
	start  *deferredStart // nil if Run resumed it: the challenge is then stored as processing already
}

// Authority issues and revokes. [FromCA] adapts package ca's authority.
type Authority interface {
	// Prepare checks everything that can be checked without the key. It changes
	// nothing. Errors: *refusal.Error if the requester must change something.
	Prepare(ctx context.Context, r ca.Request) (Prepared, error)
	// Issue signs what was prepared. with.Intent is durable before the key is used; with.Done commits with the certificate. When Issue
	// returns a certificate, it is in the audit log permanently. When it returns an error, with.Intent may have been committed (then the
	// serial is spent) and with.Done was not.
	Issue(ctx context.Context, p Prepared, with ca.RowChanges) (*ca.Certificate, error)
	// Revoke returns when the revocation is durable. Errors: *refusal.Error.
	Revoke(ctx context.Context, r revocation.Request) error
	// CheckValidity refuses times that the profile does not allow; zero means not requested.
	CheckValidity(ctx context.Context, profile string, notBefore, notAfter time.Time) error
	// CheckNames refuses names that the CA would not certify with this profile and issuer, which may be "".
	CheckNames(ctx context.Context, profile, issuer string, names []san.Name) error
	// Chains returns the paths from certificates of an issuer to a root, the default one first. Only the last includes its root.
	Chains(issuer string) ([][][]byte, error)
	// Certificate returns a certificate that was issued, or an error that wraps audit.ErrNotFound or is a *refusal.Error with
	// code refusal.NotFound.
	Certificate(ctx context.Context, serial string) (*ca.Certificate, error)
	// SerialRevoked reports whether the issuer with a key identifier has revoked a serial, even without having its certificate.
	SerialRevoked(ctx context.Context, keyID, serial []byte) (bool, error)
	// Certified reports whether a key has a certificate that is valid or on hold.
	Certified(ctx context.Context, key crypto.PublicKey) (bool, error)
	// CertificateByDER finds the certificate with exactly these bytes.
	CertificateByDER(ctx context.Context, der []byte) (*ca.Certificate, error)
}

// Ledger makes row changes durable. *audit.Ledger implements it.
type Ledger interface {
	// Write commits all of p or nothing. When it returns nil, p survives a crash or power loss. Errors: audit.ErrConflict if a row change
	// found an unexpected state, audit.ErrExists, audit.ErrUnavailable, audit.ErrBusy.
	Write(ctx context.Context, p ...audit.RowChange) error
	// Append is Write with an entry of its own.
	Append(ctx context.Context, e audit.Entry, p ...audit.RowChange) (audit.Appended, error)
	// Refused counts a request that policy or authentication refused. It neither waits nor fails.
	Refused(r audit.Refusal)
}

// Storage reads what is committed: it sees the changes of every Write that has returned. Methods for
// one object return an error that wraps audit.ErrNotFound if there is none.
type Storage struct {
	Accounts  AccountRows
	Orders    OrderRows
	Backlog   BacklogRows
	Inspector Inspector
	Remote    bool // each read takes a round trip
}

// AccountRows reads accounts, external account keys and rate limits.
type AccountRows interface {
	ACMEAccount(ctx context.Context, id string) (Account, error)
	// ACMESigner is ACMEAccount for a caller that needs no contacts, which may be outdated.
	ACMESigner(ctx context.Context, id string) (Account, error)
	// ACMEAccountByKey finds the account of a key with a provisioner; "": with any.
	ACMEAccountByKey(ctx context.Context, provisioner, thumbprint string) (Account, error)
	ACMEBinding(ctx context.Context, id string) (Binding, error)
	// ACMEAfford returns a [*Limited] if a charge would be refused now.
	ACMEAfford(ctx context.Context, charges []Charge) error
}

// OrderRows reads orders, their authorizations, and renewal windows.
type OrderRows interface {
	ACMEOrder(ctx context.Context, id string) (Order, error)
	// ACMEOrders lists orders of an account that are not invalid, newest first, starting after a cursor.
	ACMEOrders(ctx context.Context, account string, after Cursor, limit int) ([]Order, error)
	// ACMEAuthzs returns authorizations with their challenges, in the order of ids.
	ACMEAuthzs(ctx context.Context, ids ...string) ([]Authz, error)
	// ACMEAuthzByChallenge returns the authorization that a challenge belongs to.
	ACMEAuthzByChallenge(ctx context.Context, challenge string) (Authz, error)
	// ACMEValidAuthz returns an authorization of the account, without its challenges, that is valid until after the given time. It is
	// for the name itself, or for one of the domains in above together with its subdomains. It was proved by one of the methods, so
	// a pre-approved authorization, which has no challenge, is never returned.
	ACMEValidAuthz(
		ctx context.Context, account string, name san.Name, above []string, by []validation.Method, until time.Time,
	) (Authz, error)
	// ACMEReplaced reports whether a finalized order replaces this certificate.
	ACMEReplaced(ctx context.Context, certID string) (bool, error)
	// ACMEWindow returns the newest window that was set, since a time, for a certificate or for all certificates of its
	// issuer.
	ACMEWindow(ctx context.Context, serial, issuer string, since time.Time) (renewal.Window, error)
}

// BacklogRows finds what is to be resumed or purged.
type BacklogRows interface {
	// ACMEStaleOrders lists orders that never got a certificate and expired before the
	// given time, oldest first.
	ACMEStaleOrders(ctx context.Context, before time.Time, limit int) ([]string, error)
	// ACMEStaleAuthzs lists authorizations that no order asked for or uses and that expired
	// before the given time.
	ACMEStaleAuthzs(ctx context.Context, before time.Time, limit int) ([]string, error)
	// ACMEProcessingOrders lists orders that a crash or a fault left in processing. It leaves out orders whose intent is still open,
	// because some node may be issuing them.
	ACMEProcessingOrders(ctx context.Context, limit int) ([]Order, error)
	// ACMEProcessingChallenges lists challenges whose validation has no result yet.
	ACMEProcessingChallenges(ctx context.Context, limit int) ([]PendingValidation, error)
}
