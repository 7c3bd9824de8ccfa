package devices

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/ca/san"
	"chancery/enrol/intune"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// EnrolByIntune issues what Intune confirms, and tells Intune the outcome. A certificate of which Intune could not be told is
// revoked, and not released.
func (s *Service) EnrolByIntune(ctx context.Context, r Request, transaction string) (*ca.Certificate, error) {
	if err := checkSeenByIntune(r.CSR); err != nil {
		return nil, err
	}

	p := r.Provisioner
	call := intune.Call{Settings: *p.Intune, Transaction: transaction, CSR: r.CSR}
	if err := s.cfg.Intune.Validate(ctx, call); err != nil {
		return nil, err
	}

	proof := fmt.Sprintf("Intune's tenant %s validated transaction %s", p.Intune.Tenant, audit.Text(transaction, 100))
	cert, err := s.Enrol(ctx, r, &Entitlement{way: ByIntune, proof: proof})
	if err != nil {
		if unsent := s.cfg.Intune.Failed(ctx, call, failureOf(err).Text); unsent != nil {
			s.cfg.Log.Warn("Intune was not told of a refusal", "provisioner", p.Name, "err", unsent)
		}
		return nil, err
	}

	if err := s.cfg.Intune.Succeeded(ctx, call, cert.DER); err != nil {
		withdraw := revocation.Request{Issuer: cert.Issuer, Serial: cert.Serial, Reason: ca.CessationOfOperation, Requester: cert.Requester}
		return nil, errors.Join(err, s.cfg.Revoker.Revoke(context.WithoutCancel(ctx), withdraw))
	}

	return cert, nil
}

// checkSeenByIntune refuses names in places that Intune is not known to check. It compares subject and subject alternative names
// with its profile, and puts a SID among those as a URI (learn.microsoft.com, "Use SCEP certificate profiles with Microsoft Intune").
func checkSeenByIntune(der []byte) error {
	csr, err := certfile.ParseRequest(der)
	if err != nil {
		return refusal.New(refusal.BadCSR, "csr", "it is not a PKCS #10 request (RFC 2986)")
	}
	if slices.ContainsFunc(csr.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(san.OIDSIDExtension) }) {
		return refusal.New(refusal.BadCSR, "csr.extensions", "it has a SID in an extension of its own, which Intune does not check")
	}
	if _, old := certfile.RequestAttribute(csr, certfile.OldExtensionRequest); old {
		return refusal.New(refusal.BadCSR, "csr.attributes",
			"it has its extensions in Microsoft's old attribute, which Intune may not check")
	}

	return nil
}
