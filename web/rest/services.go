package rest

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/revocation"
	"chancery/internal/dn"
)

// The interfaces in this file are used by several topics. The others are beside their handlers.

// Authority signs with the keys of the CAs.
type Authority interface {
	// CreateCSR creates the DER CSR with which an issuer's key asks another CA for a certificate.
	CreateCSR(ctx context.Context, key string, subject dn.Name, requester string) ([]byte, error)
}

// Registry knows the CAs and the profiles.
type Registry interface {
	// Profile returns the active request profile of that name. Errors: *refusal.Error.
	Profile(ctx context.Context, name string) (*certprofile.Profile, error)
	// IssuerCertificate returns the certificate of an issuer, DER.
	IssuerCertificate(name string) ([]byte, error)
	// Issuers lists all issuers by name.
	Issuers(ctx context.Context) ([]ca.IssuerInfo, error)
}

// Revoker blocks keys. Certificates are revoked through [ra.Service].
type Revoker interface {
	// BlockKey and UnblockKey decide whether a public key gets certificates; BlockedKeys lists the keys that do not, newest first.
	BlockKey(ctx context.Context, c revocation.KeyChange) error
	UnblockKey(ctx context.Context, c revocation.KeyChange) error
	BlockedKeys(ctx context.Context, before uint64, limit int) ([]ca.BlockedKey, error)
}

// Approvals holds the requests for approval, and the users who decide them.
type Approvals interface {
	Terms(ctx context.Context) (admin.Terms, error)
	// WithTerms returns the parameters that an officer who asks must sign.
	WithTerms(ctx context.Context, action string, parameters []byte) ([]byte, error)
	// Propose returns once the proposal is durable and in the audit log.
	Propose(ctx context.Context, a admin.Ask) (*admin.Approval, error)
	// Vote returns once the vote is durable and in the audit log; the last vote that was needed starts the operation, which continues after
	// the response.
	Vote(ctx context.Context, id string, v admin.Ballot) (*admin.Approval, error)
	Cancel(ctx context.Context, id, reason string) (*admin.Approval, error)
	Show(ctx context.Context, id string) (*admin.Approval, error)
	// List returns the newest proposals in a state, or in all ("").
	List(ctx context.Context, state admin.State) ([]*admin.Approval, error)
	// UserLists returns all user lists up to the user list in force.
	UserLists(ctx context.Context) (admin.History, error)
}

// ServiceAccounts manages the service accounts.
type ServiceAccounts interface {
	List(ctx context.Context) ([]admin.ServiceAccount, error)
	// NewRenewableToken returns the token, which is shown only now.
	NewRenewableToken(
		ctx context.Context, by admin.Principal, name string, roles []rbac.Assignment, lifetime, tokenLifetime time.Duration,
	) (token string, m admin.ServiceAccount, err error)
	AddCertificate(
		ctx context.Context, by admin.Principal, name string, issuer, spki [32]byte, roles []rbac.Assignment, lifetime time.Duration,
	) (admin.ServiceAccount, error)
	Revoke(ctx context.Context, by admin.Principal, id, reason string) error
	EndOverlap(ctx context.Context, by admin.Principal, id, reason string) error
	RotateToken(ctx context.Context, by admin.Principal, id string, how admin.Rotation) (token string, m admin.ServiceAccount, err error)
	RotateCertificate(ctx context.Context, by admin.Principal, id string, issuer, spki [32]byte, how admin.Rotation) (admin.ServiceAccount,
		error)
	RenewOwnToken(ctx context.Context, token string, overlap time.Duration) (next string, m admin.ServiceAccount, err error)
	// ByMACKey is for clients that authenticate a request with admin.MACKey of their token.
	ByMACKey(ctx context.Context, made func(key []byte) bool) (admin.Principal, error)
}
