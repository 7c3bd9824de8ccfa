// Package serviceaccounts serves the routes that give programs access: API tokens, client certificates, and the token exchange for
// builds.
package serviceaccounts

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/workload"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/feature"
	"chancery/internal/certfile"
	"chancery/internal/ratelimit"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Inventory Inventory
	Machines  Machines
	Rotations Rotations
	Workloads Workloads

	site      web.Site
	exchanges ratelimit.Budget
}

// Routes implements [web.Face].
func (s *Face) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Custom(api.ExchangeToken.Operation, s.token).Of(feature.Signing),
		web.Query(adminapi.ListServiceAccounts, s.machines),
		web.Action(adminapi.CreateServiceAccount, s.makeMachine),
		web.Command(adminapi.RevokeServiceAccount, s.revokeMachine),
		web.Action(adminapi.RotateServiceAccount, s.rotate),
		web.Action(adminapi.RenewOwnToken, s.renewOwnToken),
	}
}

// Machines are the programs that have access to the API.
type Machines interface {
	List(ctx context.Context) ([]admin.Machine, error)
	// NewRenewableToken returns the token, which is shown only now.
	NewRenewableToken(
		ctx context.Context, by admin.Principal, name string, roles []rbac.Assignment, lifetime, tokenLife time.Duration,
	) (token string, m admin.Machine, err error)
	AddCertificate(
		ctx context.Context, by admin.Principal, name string, issuer, spki [32]byte, roles []rbac.Assignment, lifetime time.Duration,
	) (admin.Machine, error)
	Revoke(ctx context.Context, by admin.Principal, id, reason string) error
}

// Rotations replace the credentials of programs.
type Rotations interface {
	EndOverlap(ctx context.Context, by admin.Principal, id, reason string) error
	RotateToken(ctx context.Context, by admin.Principal, id string, how admin.Rotation) (token string, m admin.Machine, err error)
	RotateCertificate(ctx context.Context, by admin.Principal, id string, issuer, spki [32]byte, how admin.Rotation) (admin.Machine, error)
	RenewOwnToken(ctx context.Context, token string, overlap time.Duration) (next string, m admin.Machine, err error)
}

// Inventory finds certificates that were issued.
type Inventory interface {
	// CertificateByDER finds a certificate, including one from the predecessor ledger.
	CertificateByDER(ctx context.Context, der []byte) (*ca.Certificate, error)
}

// Workloads are builds that get access because their CI system vouches for them.
type Workloads interface {
	// Exchange takes the ID token of a build and returns a token of ours. Errors: *workload.Denial, *oidc.TokenError, oidc.ErrAway.
	Exchange(ctx context.Context, idToken, login string) (*workload.Token, error)
	// Record keeps a refusal for administrators, and reports whether it did.
	Record(ctx context.Context, r workload.Refusal) (bool, error)
}

func (s *Face) machines(ctx context.Context, _ web.Context) (adminapi.MachineList, error) {
	all, err := s.Machines.List(ctx)
	if err != nil {
		return adminapi.MachineList{}, err
	}
	out := adminapi.MachineList{Machines: []adminapi.Machine{}}
	for _, m := range all {
		out.Machines = append(out.Machines, machineOf(m))
	}
	return out, nil
}

func (s *Face) makeMachine(ctx context.Context, c web.Context, body adminapi.MachineRequest) (none adminapi.Machine, _ error) {
	if body.Lifetime < 0 || body.Lifetime > web.MaxSeconds {
		return none, problem.New(problem.BadProposal,
			"a service account's access must last 1m to %dh; in the API, lifetime is 60 to %d seconds",
			admin.MaxMachineLife/time.Hour, admin.MaxMachineLife/time.Second).At("/lifetime", "")
	}

	roles, err := web.ReadRoles(body.Roles)
	if err != nil {
		return none, err
	}

	lifetime := time.Duration(body.Lifetime) * time.Second
	if body.Certificate == "" {
		token, m, err := s.Machines.NewRenewableToken(ctx, web.Principal(c), body.Name, roles, lifetime, seconds(body.TokenLifetime))
		if err != nil {
			return none, err
		}
		return withToken(m, token), nil
	}

	if body.TokenLifetime != 0 {
		return none, admin.ErrTokenLifeOfCertificate
	}

	issuer, spki, err := s.clientKey(ctx, body.Certificate)
	if err != nil {
		return none, err
	}
	m, err := s.Machines.AddCertificate(ctx, web.Principal(c), body.Name, issuer, spki, roles, lifetime)
	if err != nil {
		return none, err
	}

	return machineOf(m), nil
}

// clientKey reads a client certificate of this CA: SHA-256 of its issuer's SPKI and of its own.
func (s *Face) clientKey(ctx context.Context, text string) (issuer, spki [32]byte, err error) {
	der, err := web.ReadCertificate(text)
	if err != nil {
		return issuer, spki, err
	}
	found, err := s.Inventory.CertificateByDER(ctx, der)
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

func (s *Face) revokeMachine(ctx context.Context, c web.Context, body adminapi.MachineRevocation) error {
	revoke := s.Machines.Revoke
	if body.Replaced {
		revoke = s.Rotations.EndOverlap
	}
	return revoke(ctx, web.Principal(c), c.Param("id"), body.Reason)
}

func machineOf(m admin.Machine) adminapi.Machine {
	out := adminapi.Machine{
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
