package certificates

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/enrol"
	"chancery/enrol/devices"
	"chancery/internal/api"
	"chancery/internal/refusal"
	"chancery/web"
	"chancery/web/problem"
)

// renew handles POST /api/v1/renew, on the admin listener: a client that presents a currently valid certificate from this CA
// gets another one under the same profile: for the same names, the same subject and at most the same lifetime.
func (s *Issuance) renew(c web.Context) error {
	var body api.RenewRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	csr, err := web.ReadCSR(body.CSR)
	if err != nil {
		return err
	}
	ctx, cancel := web.Detach(c)
	defer cancel()
	none := problem.New(problem.Unauthorized,
		"renewal needs the certificate itself as client certificate: it must be from this CA and currently valid, and neither it nor its "+
			"issuer may be revoked")
	cert, forClients := web.Presented(c)
	if cert == nil {
		return none
	}
	old, err := s.Inventory.CertificateByDER(ctx, cert.Raw)
	var declined *refusal.Error
	if now := time.Now(); errors.As(err, &declined) || err == nil &&
		(old.Revoked != nil || old.Cut || old.Predecessor || cert.IsCA || now.Before(cert.NotBefore) || now.After(cert.NotAfter)) {
		return none
	}
	if err != nil {
		return err
	}
	if err := s.checkNotByMount(ctx, old); err != nil {
		return err
	}
	if !forClients {
		if err := mayRenewAsServer(cert, old.Requester); err != nil {
			return err
		}
	}
	requester := "renewal:" + old.Serial
	issued, err := s.issueFor(ctx, c,
		ca.Request{Profile: old.Profile, Issuer: old.Issuer, CSR: csr, Renews: cert, Requester: requester, Client: web.ClientAddress(c),
			Evidence: audit.Evidence{{Name: "request", Value: "POST /api/v1/renew with the certificate " + old.Serial},
				{Name: "first-requester", Value: audit.Text(old.Requester, 200)}}})
	if err != nil {
		return err
	}
	c.Response().Header().Set("Location", s.certificateURL(issued.Serial))
	return web.WriteJSON(c, http.StatusCreated, answerTo(csr, issued))
}

// checkNotByMount refuses a certificate that a program got after a login, or under the rules of a mount or provisioner. By
// renewing itself it would outlast their withdrawal.
func (s *Issuance) checkNotByMount(ctx context.Context, old *ca.Certificate) error {
	evidence, err := s.Inventory.Evidence(ctx, old)
	if errors.Is(err, ca.ErrEvidenceGone) {
		return problem.New(problem.Unauthorized, "the evidence of this certificate is gone from the database; request a new one")
	}
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	if strings.HasPrefix(old.Requester, "login:") || evidence.All(enrol.MountFact) != nil {
		return problem.New(problem.Unauthorized, "this certificate was issued after a login or at a PKI mount; ask there for the next one")
	}
	if evidence.All(devices.ProvisionerFact) != nil {
		return problem.New(problem.Unauthorized, "this certificate was issued by EST or SCEP; renew it there")
	}
	return nil
}

// mayRenewAsServer says whether a certificate that is not for TLS clients renews itself. An ACME client has to prove its names
// again, and a key for signing or mail must not outlive the decision to certify it.
func mayRenewAsServer(cert *x509.Certificate, requester string) error {
	switch {
	case !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageServerAuth):
		return problem.New(problem.Unauthorized, "only certificates for TLS servers or clients renew themselves; request a new one")
	case strings.HasPrefix(requester, "acme:"):
		return problem.New(problem.Unauthorized, "this certificate was issued through ACME; renew it with its ACME client")
	case strings.HasPrefix(requester, "server:"):
		return problem.New(problem.Unauthorized, "this is the CA server's own certificate, which it renews itself")
	}
	return nil
}
