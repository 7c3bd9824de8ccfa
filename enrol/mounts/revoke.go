package mounts

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Certificate finds a certificate by its serial in hex. Anyone may read the certificates that the mount's roles could have issued; the CA's
// other certificates may name users, and need the permission to read them.
func (s *Service) Certificate(ctx context.Context, c Caller, m *Mount, serial string) (*ca.Certificate, error) {
	found, err := s.cfg.CA.Inventory.Certificate(ctx, "0x"+serial)
	if err != nil && !refusal.Is(err, refusal.NotFound) {
		return nil, err
	}
	if err != nil || len(found.DER) == 0 || !s.covers(ctx, m, found) && !c.May(rbac.ReadCertificates, resourceOf(found)) {
		return nil, refusal.New(refusal.NotFound, "", "certificate with serial %s not found at this mount", refusal.Clip(serial))
	}
	if err := found.Unique(); err != nil {
		return nil, err
	}

	return found, nil
}

func resourceOf(c *ca.Certificate) rbac.Resource {
	return rbac.Resource{Issuer: c.Issuer, Profile: c.Profile}
}

func (s *Service) covers(ctx context.Context, m *Mount, c *ca.Certificate) bool {
	registry := s.cfg.CA.Registry
	by := func(issuer string) bool {
		return issuer == c.Issuer || slices.Contains(registry.Successors(c.Issuer), issuer)
	}
	for _, r := range m.Roles {
		if r.Profile == c.Profile && by(registry.IssuerFor(ctx, r.Profile, m.Issuer)) {
			return true
		}
	}

	if m.Intermediate == nil || c.Profile != ca.BriefCAProfile {
		return false
	}

	issuer, _ := registry.ServingIssuer(ctx, m.Intermediate.Issuer) // the call fails only without a name
	return by(issuer)
}

// Revoke revokes a certificate for its requester, or for a caller who may revoke any. A repeat gives the first revocation.
func (s *Service) Revoke(ctx context.Context, c Caller, m *Mount, serial string) (*ca.Revocation, error) {
	found, err := s.Certificate(ctx, c, m, serial)
	if err != nil {
		return nil, err
	}

	own := found.Requester == c.requester() && c.May(rbac.EnrolCertificates, resourceOf(found))
	if !own && !c.May(rbac.RevokeCertificates, resourceOf(found)) {
		return nil, refusal.New(refusal.Denied, "", "permission denied: %s did not request this certificate, and lacks the role %s",
			c.Requester(), rbac.RegistrationOfficer)
	}

	ofCA, err := found.OfCA()
	if err != nil {
		return nil, err
	}
	if ofCA {
		return nil, refusal.New(refusal.Denied, "", "permission denied: officers vote on the revocation of a CA (chancery ca revoke)")
	}

	if !c.May(rbac.RevokeCertificates, resourceOf(found)) {
		if err := s.checkEndsNoOtherAccount(ctx, c, found); err != nil {
			return nil, err
		}
	}

	ask := revocation.Request{Issuer: found.Issuer, Serial: found.Serial, Requester: c.requester(), Client: c.Address}
	if found.Predecessor {
		ask.Certificate = found.DER
	}
	if !own {
		ask.May = func(renewal *ca.Certificate) error { return c.Require(rbac.RevokeCertificates, resourceOf(renewal)) }
	}

	if err := s.cfg.Revoker.Revoke(ctx, ask); err != nil && !refusal.Is(err, refusal.AlreadyRevoked) {
		return nil, err
	}
	if found, err = s.Certificate(ctx, c, m, serial); err != nil {
		return nil, err
	}
	if found.Revoked == nil {
		return nil, fmt.Errorf("certificate %s is not recorded as revoked after its revocation", found.Serial)
	}

	return found.Revoked, nil
}

// checkEndsNoOtherAccount refuses a requester's revocation of its own certificate if that would revoke another requester's access. Revoking
// a client certificate disables the service account that is bound to its key, and anyone who has seen a CSR can have that key certified.
func (s *Service) checkEndsNoOtherAccount(ctx context.Context, c Caller, found *ca.Certificate) error {
	cert, err := certfile.Parse(found.DER)
	if err != nil {
		return fmt.Errorf("reading certificate %s: %w", found.Serial, err)
	}
	if !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageClientAuth) {
		return nil
	}

	accounts, err := s.cfg.Accounts.LiveServiceAccounts(ctx, s.cfg.Now())
	if err != nil {
		return fmt.Errorf("listing service accounts: %w", err)
	}
	key := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	for _, account := range accounts {
		if account.Kind == admin.ServiceAccountCertificate && account.Secret == key && account.Requester() != c.requester() {
			return refusal.New(refusal.Denied, "", "permission denied: another service account logs in with the key of this certificate, "+
				"so revoking it needs the role %s", rbac.RegistrationOfficer)
		}
	}
	return nil
}
