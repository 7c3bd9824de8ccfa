package certificates

import (
	"context"
	"errors"
	"net/http"

	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/internal/refusal"
	"chancery/web"
	"chancery/web/problem"
)

// Renewals decides which certificates renew themselves; *credential.Checker is one.
type Renewals interface {
	// Check refuses with a *credential.Denial.
	Check(ctx context.Context, use credential.Use, der []byte, issuers ...[]byte) (*credential.Proof, error)
	// CountRenewal refuses with a *refusal.Error when a line of certificates renews too often.
	CountRenewal(proof *credential.Proof) (undo func(), err error)
	// Confirm refuses with a *refusal.Error if the certificate was revoked while it was renewed.
	Confirm(ctx context.Context, proof *credential.Proof) error
}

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

	proof, err := s.renewable(ctx, c)
	if err != nil {
		return err
	}
	undo, err := s.Renewals.CountRenewal(proof)
	if err != nil {
		return err
	}

	old := proof.Record
	evidence := audit.Evidence{{Name: "request", Value: "POST /api/v1/renew with the certificate " + old.Serial}}
	issued, err := s.issueFor(ctx, c, ca.Request{
		Profile:   old.Profile,
		Issuer:    old.Issuer,
		CSR:       csr,
		Renews:    proof.Certificate,
		Requester: credential.RenewalPrefix + old.Serial,
		Client:    web.ClientAddress(c),
		Evidence:  append(evidence, proof.Origin.Facts()...),
	})
	if err != nil {
		undo()
		return err
	}

	err = s.Renewals.Confirm(ctx, proof)
	if refusal.Is(err, refusal.Denied) {
		return problem.New(problem.Unauthorized, "%s", refusal.As(err).Detail)
	}
	if err != nil {
		return err
	}

	c.Response().Header().Set("Location", s.certificateURL(issued.Serial))
	return web.WriteJSON(c, http.StatusCreated, answerTo(csr, issued))
}

// renewable returns the client certificate of a request, if it may renew itself.
func (s *Issuance) renewable(ctx context.Context, c web.Context) (*credential.Proof, error) {
	cert := web.Presented(c)
	if cert == nil {
		return nil, problem.New(problem.Unauthorized,
			"renewal needs the certificate itself as client certificate: it must be from this CA and currently valid, and neither it "+
				"nor its issuer may be revoked")
	}

	proof, err := s.Renewals.Check(ctx, credential.RenewByAPI, cert.Raw)
	if denied, ok := errors.AsType[*credential.Denial](err); ok {
		return nil, problem.New(problem.Unauthorized, "this certificate does not renew itself: %s", denied.Why)
	}
	return proof, err
}
