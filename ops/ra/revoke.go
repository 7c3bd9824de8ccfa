package ra

import (
	"bytes"
	"context"
	"slices"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/internal/serial"
)

// Revocation says why certificates are revoked.
type Revocation struct {
	Reason ca.Reason
	// Comment is the caller's own text, for the audit log.
	Comment string
	// Since is when the key was compromised, or zero. A date is a fact about the key, so it implies SameKey.
	Since time.Time
	// SameKey extends a keyCompromise to the other certificates of the key that the caller may revoke.
	SameKey bool
}

// Revoked is the outcome of revoking one certificate.
type Revoked struct {
	Already    bool              // the certificate was revoked before; its date and reason are unchanged
	Others     int               // valid certificates with the same key that were revoked too
	StillValid []*ca.Certificate // the other certificates of a compromised key, as far as the caller may read them
}

// MayRevoke refuses a certificate that the caller may not revoke. The refusal of a CA certificate, which only officers can revoke
// (P7), has the code [refusal.NeedsApproval].
func MayRevoke(by admin.Principal, cert *ca.Certificate) error {
	if err := by.Require(rbac.RevokeCertificates, cert.Resource()); err != nil {
		return err
	}

	err := cert.EndEntity()
	if refusal.Is(err, refusal.BadReason) {
		return refusal.New(refusal.NeedsApproval, "serial", "%s", refusal.As(err).Detail)
	}
	return err
}

// revocableBy returns [MayRevoke] as a check for package revocation. Like [Service.Find], it hides what the caller may not read.
func (s *Service) revocableBy(by admin.Principal) func(*ca.Certificate) error {
	return func(cert *ca.Certificate) error {
		if !by.May(rbac.ReadCertificates, cert.Resource()) {
			return s.Inventory.Missing(cert.Serial)
		}
		return MayRevoke(by, cert)
	}
}

// FindToRevoke is [Service.Find] for a caller who needs the permission to revoke the certificate. It refuses a serial that two issuers
// have used.
func (s *Service) FindToRevoke(ctx context.Context, by admin.Principal, serial string) (*ca.Certificate, error) {
	cert, err := s.Find(ctx, by, serial)
	if err != nil {
		return nil, err
	}
	if err := by.Require(rbac.RevokeCertificates, cert.Resource()); err != nil {
		return nil, err
	}
	if err := cert.Unique(); err != nil {
		return nil, err
	}
	return cert, nil
}

// PrecheckRevocation refuses a caller if the serial alone shows that they may not revoke the certificate. In all other cases it returns
// nil, and [Service.Revoke] or [Service.Release] decides.
func (s *Service) PrecheckRevocation(ctx context.Context, by admin.Principal, serial string) error {
	if by.May(rbac.RevokeCertificates, rbac.Resource{}) {
		return nil
	}

	cert, err := s.Find(ctx, by, serial)
	identified := err == nil && cert.Unique() == nil && len(cert.DER) > 0
	if !identified {
		return nil
	}
	return by.Require(rbac.RevokeCertificates, cert.Resource())
}

// Identify finds the certificate to revoke by its serial. If that is unknown, as after a restore, or is ambiguous, it uses file, which
// is the certificate itself or "", and reports that it did.
func (s *Service) Identify(ctx context.Context, by admin.Principal, number, file string) (cert *ca.Certificate, byFile bool, err error) {
	cert, err = s.Find(ctx, by, number)
	if err == nil {
		err = cert.Unique()
	}

	serialOnly := err == nil && len(cert.DER) == 0
	needsFile := serialOnly || refusal.Is(err, refusal.NotFound, refusal.BadSerial)
	if file == "" || !needsFile {
		return cert, false, err
	}

	if cert, err = s.FindByFile(ctx, by, file); err != nil {
		return nil, false, err
	}
	if !hasSerial(cert, number) {
		return nil, false, refusal.New(refusal.Invalid, "/certificate", "the certificate has the serial %s, but the URL has another",
			cert.Serial)
	}
	return cert, true, nil
}

// hasSerial reports whether a text is the certificate's serial, in hexadecimal or decimal.
func hasSerial(cert *ca.Certificate, text string) bool {
	given, err := serial.Parse(text)
	if err != nil {
		return false
	}
	own, _ := serial.Parse("0x" + cert.Serial) // a stored serial is well-formed
	return bytes.Equal(own.Octets, given.Octets) || bytes.Equal(own.Octets, given.Decimal)
}

// FindByFile finds the first certificate of a file for a caller who may revoke it, even if the database has lost it.
func (s *Service) FindByFile(ctx context.Context, by admin.Principal, file string) (*ca.Certificate, error) {
	all, err := certfile.Certificates([]byte(file))
	if err != nil {
		return nil, refusal.New(refusal.Invalid, "/certificate", "certificate cannot be read: %s; send it as PEM, or as DER in base64", err)
	}

	cert, err := s.Inventory.CertificateByDER(ctx, all[0])
	if err != nil {
		return nil, err
	}
	if err := by.Require(rbac.RevokeCertificates, cert.Resource()); err != nil {
		return nil, err
	}
	return cert, nil
}

// Revoke revokes a certificate, or puts it on hold. It is safe to repeat. The named certificate is revoked before the others of its
// key, because that blocks the key.
//
// The outcome is also valid with the refusal [refusal.Unpublished], and with a failure that interrupted the revocation of a whole key.
func (s *Service) Revoke(ctx context.Context, by admin.Caller, cert *ca.Certificate, why Revocation) (Revoked, error) {
	if err := MayRevoke(by.Principal, cert); err != nil {
		return Revoked{}, err
	}

	request := revocation.Request{
		Issuer: cert.Issuer, Serial: cert.Serial, Reason: why.Reason, Comment: why.Comment, Since: why.Since,
		Requester: by.Actor(), Client: by.Address,
	}
	if cert.Predecessor {
		request.Certificate = cert.DER
	}
	compromised := why.Reason == ca.KeyCompromise
	wholeKey := compromised && (why.SameKey || !why.Since.IsZero())
	var validBefore []*ca.Certificate
	if wholeKey {
		request.Others = s.revocableBy(by.Principal)
		validBefore, _ = s.Inventory.SameKey(ctx, cert) // only for the count, which must not hold up a revocation
	}

	outcome := s.Revoker.Revoke(ctx, request)
	out := Revoked{Already: revocation.WasRevoked(outcome)}
	if refusal.Is(outcome, refusal.AlreadyRevoked) {
		outcome = nil
	}

	recorded := outcome == nil || refusal.Is(outcome, refusal.Unpublished)
	interrupted := wholeKey && refusal.As(outcome) == nil
	if compromised && (recorded || interrupted) {
		others, err := s.Inventory.SameKey(ctx, cert)
		if err != nil && recorded {
			return Revoked{}, err
		}
		out.StillValid = readable(by.Principal, others)
		out.Others = max(0, len(readable(by.Principal, validBefore))-len(out.StillValid))
	}

	return out, outcome
}

// RevocableWithKey lists the other valid certificates that have the key of cert, and that the caller may revoke.
func (s *Service) RevocableWithKey(ctx context.Context, by admin.Principal, cert *ca.Certificate) ([]*ca.Certificate, error) {
	others, err := s.Inventory.SameKey(ctx, cert)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(others), func(other *ca.Certificate) bool { return MayRevoke(by, other) != nil }), nil
}

// Release ends the hold of a certificate.
func (s *Service) Release(ctx context.Context, by admin.Caller, cert *ca.Certificate, comment string) error {
	if err := by.Require(rbac.RevokeCertificates, cert.Resource()); err != nil {
		return err
	}
	return s.Revoker.Release(ctx,
		revocation.ReleaseRequest{Issuer: cert.Issuer, Serial: cert.Serial, Requester: by.Actor(), Client: by.Address, Comment: comment})
}
