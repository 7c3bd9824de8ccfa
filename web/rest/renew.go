package rest

import (
	"context"
	"errors"

	"chancery/api"
	"chancery/ca/credential"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

// renew handles [api.RenewCertificate], on the admin listener: a client that presents a currently valid certificate from this CA gets a new
// certificate under the same profile: for the same names, the same subject and at most the same lifetime.
func (s *CertificateHandlers) renew(ctx context.Context, c web.Context, body api.RenewRequest) error {
	csr, err := web.ReadCSR(body.CSR)
	if err != nil {
		return err
	}

	cert := web.Presented(c)
	if cert == nil {
		return noCertificateToRenew()
	}
	key, err := web.IdempotencyKey(c)
	if err != nil {
		return err
	}

	issued, err := s.RA.Renew(ctx, ra.Renewal{Certificate: cert.Raw, CSR: csr, Address: web.ClientAddress(c), IdempotencyKey: key})
	if err != nil {
		return renewalProblem(err)
	}

	return s.created(c, csr, issued)
}

// renewalStatus handles [api.ShowRenewalStatus], on the admin listener.
func (s *CertificateHandlers) renewalStatus(ctx context.Context, c web.Context) (api.RenewalStatus, error) {
	cert := web.Presented(c)
	if cert == nil {
		return api.RenewalStatus{}, noCertificateToRenew()
	}

	due, err := s.RA.RenewalDue(ctx, cert.Raw)
	if err != nil {
		return api.RenewalStatus{}, renewalProblem(err)
	}
	return api.RenewalStatus{Due: due.UTC()}, nil
}

func noCertificateToRenew() error {
	return problem.New(problem.Unauthorized,
		"renewal needs the certificate itself as client certificate: it must be from this CA and currently valid, and neither it "+
			"nor its issuer may be revoked")
}

// renewalProblem reports a certificate that is not accepted as a failed authentication.
func renewalProblem(err error) error {
	if denied, ok := errors.AsType[*credential.Denial](err); ok {
		return problem.New(problem.Unauthorized, "this certificate is not accepted as the credential for its renewal: %s", denied.Why)
	}
	if refusal.Is(err, refusal.Denied) {
		return problem.New(problem.Unauthorized, "%s", refusal.As(err).Detail)
	}
	return err
}
