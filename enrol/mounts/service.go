package mounts

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
)

// Config holds the dependencies of a [Service].
type Config struct {
	CA        *ca.Authority
	Revoker   *revocation.Revoker
	Publisher *revocation.Publisher
	Policies  policy.Source
	Accounts  admin.LiveServiceAccounts
	// KeyAt returns the name of the key that Vault's API serves at a path, or "".
	KeyAt func(ctx context.Context, path string) string
	Dev   bool
	Now   func() time.Time
}

// Service serves the mounts in force. Errors are *[refusal.Error] for the caller's mistakes, else errors from the CA.
type Service struct {
	cfg        Config
	current    atomic.Pointer[mounts]
	generating *semaphore.Weighted
}

type mounts struct {
	set *policy.Set
	all []*Mount
}

// New returns a service.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, generating: semaphore.NewWeighted(int64(max(1, runtime.GOMAXPROCS(0)/2)))}
}

// Mounts lists the mounts in force. Callers do not change them.
func (s *Service) Mounts(ctx context.Context) ([]*Mount, error) {
	set, err := s.cfg.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}
	known := s.current.Load()
	if known == nil || known.set != set {
		known = &mounts{set: set, all: MountsOf(set, s.cfg.Dev)}
		s.current.Store(known)
	}
	return known.all, nil
}

// Find returns the mount that a path is in, or nil, and the rest of the path.
func (s *Service) Find(ctx context.Context, path string) (m *Mount, rest string, err error) {
	all, err := s.Mounts(ctx)
	if err != nil {
		return nil, "", err
	}
	for _, m := range all {
		if rest, within := strings.CutPrefix(path+"/", m.Path+"/"); within {
			return m, strings.TrimSuffix(rest, "/"), nil
		}
	}
	return nil, "", nil
}

// Caller is who asks.
type Caller struct {
	admin.Principal
	Address string
}

// adminRequester is the admin token in the audit log's entries of certificates.
const adminRequester = "api:" + quorum.AdminToken

func (c Caller) requester() string {
	if c.Kind == admin.ByAdminToken {
		return adminRequester
	}
	return c.Requester()
}

func (c Caller) among(requesters []string) bool {
	return workload.Matches(requesters, c.requester()) || workload.Matches(requesters, c.Requester())
}

// values returns the values that name rules can use. A service account has only its name.
func (c Caller) values() map[string]string {
	if c.Kind == admin.ByServiceAccount {
		return map[string]string{"account": c.Name}
	}
	return c.Claims
}

// mayAsk checks both the role of Chancery and the list of the mount.
func (c Caller) mayAsk(what string, requesters []string, on rbac.Resource) error {
	if !c.May(rbac.EnrolCertificates, on) {
		return refusal.New(refusal.Denied, "", "permission denied: %s lacks the role %s for issuer %s and profile %s",
			c.Requester(), rbac.Enroller, on.Issuer, on.Profile)
	}
	if !c.among(requesters) {
		return refusal.New(refusal.Denied, "", "permission denied: %s does not list %s among its requesters", what, c.Requester())
	}
	return nil
}

// RolesOf lists the roles of a mount that a caller may use or read.
func (m *Mount) RolesOf(c Caller) []string {
	return slices.DeleteFunc(m.RoleNames(), func(name string) bool {
		return !c.May(rbac.ReadPolicies, rbac.Resource{}) && !c.among(m.Roles[name].Requesters)
	})
}

// Path returns the name of a mount's issuer, and the certificates from it up to its root.
func (s *Service) Path(ctx context.Context, m *Mount) (issuer string, path [][]byte, err error) {
	issuer = m.Issuer
	if len(m.Roles) > 0 {
		issuer = s.cfg.CA.Registry.IssuerFor(ctx, m.Roles[m.RoleNames()[0]].Profile, m.Issuer)
	} else if m.Intermediate != nil {
		issuer = m.Intermediate.Issuer
	}

	if issuer, err = s.cfg.CA.Registry.ServingIssuer(ctx, issuer); err != nil {
		return "", nil, err
	}

	path, err = s.cfg.CA.Registry.ChainWithRoot(issuer)
	return issuer, path, err
}

// CRLs returns the DER of the CRLs that cover all certificates of a mount's issuer, normally one.
func (s *Service) CRLs(ctx context.Context, m *Mount) (crls [][]byte, err error) {
	issuer, _, err := s.Path(ctx, m)
	if err != nil {
		return nil, err
	}
	own, err := s.cfg.Publisher.OwnCRLs(ctx, issuer)
	for _, crl := range own {
		crls = append(crls, crl.DER)
	}
	return crls, err
}
