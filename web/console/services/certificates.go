package services

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/admin/sessions"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/revocation"
	"chancery/ops/algorithms"
	"chancery/ops/cas"
)

// Registry lists the CAs and the profiles.
type Registry interface {
	Profiles(ctx context.Context) ([]*certprofile.Profile, error)
	Issuers(ctx context.Context) ([]ca.IssuerInfo, error)
}

// Inventory finds the certificates that were issued.
type Inventory interface {
	// Certificate finds a certificate by its serial in lower-case hex, or refuses
	// with ca.NotFound.
	Certificate(ctx context.Context, serial string) (*ca.Certificate, error)
	// SameKey finds the others that have the key of a certificate and are valid.
	SameKey(ctx context.Context, c *ca.Certificate) ([]*ca.Certificate, error)
	// Certificates finds certificates, newest first. Errors: *certsearch.Error.
	Certificates(ctx context.Context, q ca.Query) (ca.Page, error)
	// Renewal finds the predecessor and successor of a certificate.
	Renewal(ctx context.Context, c *ca.Certificate) (ca.Renewal, error)
	// Expiry counts the certificates that expire on each day of a period.
	Expiry(ctx context.Context, from, until time.Time, within []ca.Scope) ([]ca.ExpiryCount, error)
	// Evidence returns the evidence for an issuance, or audit.ErrNotFound if none was recorded.
	Evidence(ctx context.Context, c *ca.Certificate) (audit.Evidence, error)
}

// SavedViews stores the searches that users have named.
type SavedViews interface {
	// Views lists the searches that a person has named.
	Views(ctx context.Context, kind, subject string) ([]sessions.View, error)
	// Write makes the row changes of package sessions durable, all or none, before it returns nil.
	Write(ctx context.Context, p ...audit.RowChange) error
}

// CRLs has the published revocation lists.
type CRLs interface {
	// CRL returns the newest CRL of a shard of an issuer.
	CRL(ctx context.Context, issuer string, shard uint64, delta bool) (*revocation.Published, error)
}

// Rotations plans the replacement of an issuer with its successor.
type Rotations interface {
	Rotation(ctx context.Context, issuer string) ([]cas.RotationStep, error)
}

// Drills reports on the drills of this node. They are started through the registration authority.
type Drills interface {
	// Progress changes whenever a drill on this node advances.
	Progress() string
}

// Orders counts ACME orders.
type Orders interface {
	// FailedLately counts the orders that failed in the last day, up to a limit.
	FailedLately(ctx context.Context, now time.Time, limit int) (int, error)
}

// SSHNames names the SSH certificates that the audit log mentions.
type SSHNames interface {
	// Principals returns the principals of the certificate with a serial, and the resource that a reader needs access to.
	Principals(ctx context.Context, serial string) ([]string, rbac.Resource, error)
}

// Algorithms reports which algorithms are in use.
type Algorithms interface {
	Report(ctx context.Context, by admin.Principal) (*algorithms.Report, error)
}
