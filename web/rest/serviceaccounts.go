package rest

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/logins"
	"chancery/admin/workload"
	"chancery/api"
	"chancery/feature"
	"chancery/internal/certfile"
	"chancery/internal/ratelimit"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

// AccessHandlers has the routes for service accounts, logins and tokens.
type AccessHandlers struct {
	RA              *ra.Service
	Logins          *logins.Service
	ServiceAccounts ServiceAccounts
	Workloads       Workloads
	Lineage         Lineage

	site           web.Site
	loginStarts    ratelimit.Budget
	tokenExchanges ratelimit.Budget
}

// Routes implements [web.Handlers].
func (s *AccessHandlers) Routes(site web.Site) []web.Route {
	s.site = site
	return slices.Concat(s.serviceAccountRoutes(), s.lineageRoutes(), s.loginRoutes())
}

func (s *AccessHandlers) serviceAccountRoutes() []web.Route {
	return []web.Route{
		web.Custom(api.ExchangeToken.Operation, s.token).Of(feature.Signing),
		web.Query(adminapi.ListServiceAccounts, s.serviceAccounts),
		web.Action(adminapi.CreateServiceAccount, s.makeServiceAccount),
		web.Command(adminapi.RevokeServiceAccount, s.revokeServiceAccount),
		web.Action(adminapi.RotateServiceAccount, s.rotate),
		web.Action(adminapi.RenewOwnToken, s.renewOwnToken),
	}
}

// Workloads are builds that get access because their CI system vouches for them.
type Workloads interface {
	// Exchange takes the ID token of a build and returns a token of ours. Errors: *workload.Denial, *oidc.TokenError, oidc.ErrUnavailable.
	Exchange(ctx context.Context, idToken, login string) (*workload.Token, error)
	// Record keeps a refusal for administrators, and reports whether it did.
	Record(ctx context.Context, r workload.Refusal) (bool, error)
}

func (s *AccessHandlers) serviceAccounts(ctx context.Context, _ web.Context) (adminapi.ServiceAccountList, error) {
	all, err := s.ServiceAccounts.List(ctx)
	if err != nil {
		return adminapi.ServiceAccountList{}, err
	}
	out := adminapi.ServiceAccountList{ServiceAccounts: []adminapi.ServiceAccount{}}
	for _, m := range all {
		out.ServiceAccounts = append(out.ServiceAccounts, serviceAccountOf(m))
	}
	return out, nil
}

func (s *AccessHandlers) makeServiceAccount(
	ctx context.Context, c web.Context, body adminapi.ServiceAccountRequest,
) (none adminapi.ServiceAccount, _ error) {
	if body.Lifetime < 0 || body.Lifetime > web.MaxSeconds {
		return none, problem.New(problem.BadProposal,
			"a service account's access must last 1m to %dh; in the API, lifetime is 60 to %d seconds",
			admin.MaxServiceAccountLifetime/time.Hour, admin.MaxServiceAccountLifetime/time.Second).At("/lifetime", "")
	}

	roles, err := web.ReadRoles(body.Roles)
	if err != nil {
		return none, err
	}

	lifetime := time.Duration(body.Lifetime) * time.Second
	if body.Certificate == "" {
		token, m, err := s.ServiceAccounts.NewRenewableToken(ctx, web.Principal(c), body.Name, roles, lifetime, seconds(body.TokenLifetime))
		if err != nil {
			return none, err
		}
		return withToken(m, token), nil
	}

	if body.TokenLifetime != 0 {
		return none, admin.ErrTokenLifetimeOfCertificate
	}

	issuer, spki, err := s.clientKey(ctx, body.Certificate)
	if err != nil {
		return none, err
	}
	m, err := s.ServiceAccounts.AddCertificate(ctx, web.Principal(c), body.Name, issuer, spki, roles, lifetime)
	if err != nil {
		return none, err
	}

	return serviceAccountOf(m), nil
}

// clientKey reads a client certificate of this CA: SHA-256 of its issuer's SPKI and of its own.
func (s *AccessHandlers) clientKey(ctx context.Context, text string) (issuer, spki [32]byte, err error) {
	der, err := web.ReadCertificate(text)
	if err != nil {
		return issuer, spki, err
	}
	found, err := s.RA.Inventory.CertificateByDER(ctx, der)
	if err != nil {
		return issuer, spki, err
	}

	cert, err := certfile.Parse(found.DER)
	if err != nil {
		return issuer, spki, fmt.Errorf("reading stored certificate %s: %w", found.Serial, err)
	}
	if !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || found.Revoked != nil || cert.IsCA || len(found.Chain) == 0 {
		return issuer, spki, problem.New(problem.BadParameter,
			"the certificate is not for TLS clients, or is revoked; the profile tls-client issues one").At("/certificate", "")
	}

	over, err := certfile.Parse(found.Chain[0])
	if err != nil {
		return issuer, spki, fmt.Errorf("reading the issuer of certificate %s: %w", found.Serial, err)
	}

	return sha256.Sum256(over.RawSubjectPublicKeyInfo), sha256.Sum256(cert.RawSubjectPublicKeyInfo), nil
}

func (s *AccessHandlers) revokeServiceAccount(ctx context.Context, c web.Context, body adminapi.ServiceAccountRevocation) error {
	revoke := s.ServiceAccounts.Revoke
	if body.Replaced {
		revoke = s.ServiceAccounts.EndOverlap
	}
	return revoke(ctx, web.Principal(c), c.Param("id"), body.Reason)
}

func serviceAccountOf(m admin.ServiceAccount) adminapi.ServiceAccount {
	out := adminapi.ServiceAccount{
		ID:      m.ID,
		Name:    m.Name,
		Kind:    m.Kind,
		Roles:   web.RoleTexts(m.Roles),
		Owner:   m.Owner,
		Created: m.Created,
		Expires: m.Expires,

		Account:       m.AccountID(),
		AccountEnds:   m.End(),
		TokenLifetime: int64(m.TokenLife / time.Second),
		Organisation:  m.OfOrganisation(),
		KeyProblem:    m.KeyProblem,
	}

	if !m.Replaced.IsZero() {
		out.Replaced = &m.Replaced
	}
	if !m.LastUsed.IsZero() {
		out.LastUsed = &m.LastUsed
	}
	if !m.Revoked.IsZero() {
		out.Revoked = &m.Revoked
	}

	return out
}
