// Package workload lets programs log in, and gives them short tokens that every API accepts.
//
// A [Login] is a policy. It names a method, and for Kubernetes and other issuers of JWTs it lists the roles that their pods and
// jobs get. The methods AppRole and client certificate authenticate a service account instead. A CI job that signs need not know its
// login, which [Service.Exchange] finds.
//
// A token carries its holder and roles under a MAC. If the key of that MAC comes from the HSMs, a login writes nothing. Otherwise the login
// records the token's hash, so that a copy of the database is not enough to forge a token (see [Secret]). A renewal or a revocation is a
// row too (see [State]). Every use of a token reads those rows, and checks the token's origin again: the role in force, the service
// account, the certificate. A revocation therefore takes effect on all nodes at once.
//
// Begin with login.go, where a token is issued, and token.go, where it is checked.
package workload

import (
	"context"
	"crypto/x509"
	"net/http"
	"sync"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/internal/ratelimit"
)

// Ledger has the methods that the service needs from *audit.Ledger.
type Ledger interface {
	Append(ctx context.Context, e audit.Entry, p ...audit.RowChange) (audit.Appended, error)
	Write(ctx context.Context, p ...audit.RowChange) error
}

// Storage reads the rows that the row changes have written.
type Storage interface {
	// States returns the rows that exist, by ID.
	States(ctx context.Context, ids []string) (map[string]State, error)
	// Refusals lists the refusals that are kept, newest first.
	Refusals(ctx context.Context) ([]Refusal, error)
}

// ServiceAccounts are the service accounts. Errors: admin.ErrUnknownServiceAccount, or errors from the storage.
type ServiceAccounts interface {
	ByToken(ctx context.Context, token string) (admin.Principal, error)
	ByID(ctx context.Context, id string) (admin.Principal, error)
	List(ctx context.Context) ([]admin.ServiceAccount, error)
	admin.Creators // of callers that did not present a short token
}

// Config holds the dependencies of a [Service].
type Config struct {
	Ledger          Ledger
	Storage         Storage
	ServiceAccounts ServiceAccounts
	Lineage         admin.Lineage
	Policies        policy.Source
	Secret          func(context.Context) (Secret, error)
	// AdminToken compares a token with the admin token; TokenOver reports whether that is refused by now.
	AdminToken func(token string) bool
	TokenOver  func(context.Context) (bool, error)
	// Trusted reports whether a certificate of this CA is still good for a login.
	Trusted func(ctx context.Context, der []byte) (bool, error)

	OnlyJobs  bool                                    // Vault's API is off, so only [Service.Exchange] uses logins
	Audiences []string                                // for logins that name none
	Client    func(roots *x509.CertPool) *http.Client // to fetch keys
	Loopback  bool                                    // issuers may use http on this machine
	Now       func() time.Time
}

// Service logs programs in.
type Service struct {
	cfg     Config
	records ratelimit.Budget

	mu     sync.Mutex
	set    *policy.Set
	logins []*Login // as read from that set of policies
}

// New returns the service. Issuers are asked for their keys when their first token comes.
func New(cfg Config) *Service { return &Service{cfg: cfg} }
