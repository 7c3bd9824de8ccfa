package web

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/workload"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/web/problem"
)

// Workloads are the programs that have logged in.
type Workloads interface {
	// Principal returns the holder of a short token, or a *workload.Denial.
	Principal(ctx context.Context, token string) (admin.Principal, error)
}

// Logins are the users who are logged in at the command line.
type Logins interface {
	// Principal returns the holder of such a token, or logins.ErrUnknown.
	Principal(ctx context.Context, token string) (admin.Principal, error)
}

// ServiceAccounts are the programs that have access to the API.
type ServiceAccounts interface {
	// ByToken and ByCertificate return the principal, or admin.ErrUnknownServiceAccount.
	ByToken(ctx context.Context, token string) (admin.Principal, error)
	ByCertificate(ctx context.Context, issuer, spki [32]byte) (admin.Principal, error)
}

// Credentials decides whether a certificate still proves anything; *credential.Checker implements it.
type Credentials interface {
	// Check refuses with a *credential.Denial.
	Check(ctx context.Context, use credential.Use, der []byte, issuers ...[]byte) (*credential.Proof, error)
}

// Registry knows the issuers and profiles in force.
type Registry interface {
	// Issuers lists all issuers by name.
	Issuers(ctx context.Context) ([]ca.IssuerInfo, error)
	// Roots returns the certificates of all roots, DER, in any order.
	Roots() [][]byte
}

// authenticate identifies the caller: on the admin listener by the client certificate, otherwise by a bearer token (RFC 6750
// §2.1).
func (s *Server) authenticate(c Context) (admin.Principal, error) {
	h := c.Request().Header.Values("Authorization")
	if c.Get(keyListener) == ListenerAdmin {
		if len(h) > 0 {
			return admin.Principal{}, problem.New(problem.Unauthorized,
				"on this listener the client certificate identifies the caller; omit the Authorization header, or send the request to %s",
				s.site.Base)
		}
		return s.byCertificate(c.Request())
	}

	if len(h) == 0 {
		return admin.Principal{}, problem.New(problem.Unauthorized,
			"the Authorization header is missing; send Authorization: Bearer followed by an API token, "+
				"or in dev by the content of admin.token")
	}

	scheme, token, ok := strings.Cut(h[0], " ")
	if len(h) == 1 && ok && strings.EqualFold(scheme, officerScheme) {
		return s.byOfficer(c, token)
	}
	if len(h) > 1 || !ok || !strings.EqualFold(scheme, "Bearer") || token == "" {
		return admin.Principal{}, problem.New(problem.Unauthorized,
			"the Authorization header must appear once and read: Bearer, one space, the token")
	}

	if s.cfg.AdminToken(token) {
		over, err := s.cfg.TokenOver(c.Request().Context())
		if err != nil {
			return admin.Principal{}, err
		}
		if over {
			return admin.Principal{}, problem.New(problem.Unauthorized,
				"the admin token has expired, was revoked, or was replaced by an administrator; log in as a user with chancery login "+
					"or at %s/console/, or use a service account", s.site.Base)
		}
		return admin.Principal{Kind: admin.ByAdminToken}, nil
	}

	if logins.IsToken(token) {
		p, err := s.cfg.Logins.Principal(c.Request().Context(), token)
		if errors.Is(err, logins.ErrUnknown) {
			err = problem.New(problem.Unauthorized, "this login has expired or was revoked, or your roles or passkeys have changed")
		}
		return p, err
	}

	if workload.IsToken(token) {
		p, err := s.cfg.Workloads.Principal(c.Request().Context(), token)
		if denied, ok := errors.AsType[*workload.Denial](err); ok {
			err = problem.New(problem.Unauthorized, "%s", denied.Told)
		}
		return p, err
	}

	p, err := s.cfg.ServiceAccounts.ByToken(c.Request().Context(), token)
	if errors.Is(err, admin.ErrUnknownServiceAccount) {
		return p, problem.New(problem.Unauthorized,
			"the bearer token gives no access here: it is unknown, revoked or expired, or its owner may no longer grant its roles")
	}

	return p, err
}

// byCertificate returns the service account that is bound to a request's client certificate. The handshake has verified its chain and
// that the client has the key. All else is looked up for each request, as a connection may be old.
func (s *Server) byCertificate(r *http.Request) (admin.Principal, error) {
	none := problem.New(problem.Unauthorized,
		"the client certificate gives no access here: it is not a TLS client certificate from this CA, is not currently valid, "+
			"is revoked, or no service account is bound to it (chancery service-account add-certificate)")
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 || len(r.TLS.VerifiedChains[0]) < 2 {
		return admin.Principal{}, none
	}

	who, err := s.accountOf(r.Context(), r.TLS.VerifiedChains[0])
	if denied, ok := errors.AsType[*credential.Denial](err); ok {
		return admin.Principal{}, problem.New(problem.Unauthorized, "the client certificate gives no access here: %s", denied.Why)
	}
	if errors.Is(err, admin.ErrUnknownServiceAccount) {
		return admin.Principal{}, none
	}
	return who, err
}

func (s *Server) accountOf(ctx context.Context, chain []*x509.Certificate) (admin.Principal, error) {
	cert, issuer := chain[0], chain[1]
	var issuers [][]byte
	for _, one := range chain[1:] {
		issuers = append(issuers, one.Raw)
	}
	if _, err := s.cfg.Credentials.Check(ctx, credential.LogIn, cert.Raw, issuers...); err != nil {
		return admin.Principal{}, err
	}

	return s.cfg.ServiceAccounts.ByCertificate(ctx, sha256.Sum256(issuer.RawSubjectPublicKeyInfo),
		sha256.Sum256(cert.RawSubjectPublicKeyInfo))
}

// ByCertificate returns the service account of a request's client certificate, for a login. Errors: *workload.Denial, and the errors of the
// storage.
func (s *Server) ByCertificate(r *http.Request) (admin.Principal, *x509.Certificate, error) {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return admin.Principal{}, nil, &workload.Denial{
			Told: "client certificate must be supplied; the server asks for one only at the address of its setting listen.programs",
		}
	}

	cert := r.TLS.PeerCertificates[0]
	p, err := s.byCertificate(r)
	if refused, ok := errors.AsType[*problem.Problem](err); ok {
		return p, nil, &workload.Denial{
			Told: refused.Detail, Cause: fmt.Sprintf("the certificate has the serial %x and the issuer %s", cert.SerialNumber, cert.Issuer),
		}
	}

	return p, cert, err
}

// whoami handles GET /api/v1/whoami.
func (s *Server) whoami(_ context.Context, c Context) (api.Whoami, error) {
	p := Principal(c)
	out := api.Whoami{
		Kind:        string(p.Kind),
		Name:        p.Name,
		Requester:   Requester(c),
		Roles:       RoleTexts(p.Assignments),
		Permissions: []rbac.Permission{},
		Login:       p.Login,
		Expires:     p.Expires,
	}

	for _, perm := range rbac.Permissions() {
		if p.MaySome(perm) {
			out.Permissions = append(out.Permissions, perm)
		}
	}

	return out, nil
}
