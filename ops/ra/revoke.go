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
	// Since is when the key was compromised, or zero.
	Since time.Time
	revocation.Extent
}

func (r Revocation) scope() revocation.Scope {
	return revocation.Scope{Extent: r.Extent, Reason: r.Reason, Since: r.Since}
}

// Revoked is the outcome of revoking one certificate.
type Revoked struct {
	Already    bool              // the certificate was revoked before; its date and reason are unchanged
	Also       []*ca.Certificate // what the revocation has covered
	StillValid []*ca.Certificate // the other certificates of a compromised key, as far as the caller may read them
	Delayed    []string          // see [revocation.Revoker.Delays]
}

// MayRevoke refuses a certificate that the caller may not revoke. The refusal of a CA certificate, which only officers can revoke
// (P7), has the code [refusal.NeedsApproval].
func MayRevoke(by admin.Principal, cert *ca.Certificate) error {
	if err := by.Require(rbac.RevokeCertificates, cert.Resource()); err != nil {
		return err
	}

	err := cert.EndEntity()
	if refusal.Is(err, refusal.BadReason) {
		return refusal.New(refusal.NeedsApproval, "serial", "%s", refusal.As(err).Phrase())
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

// Identify finds the certificate to revoke by its serial. If that is unknown, as after a restore, is ambiguous, or leads to another
// certificate, it uses file, which is the certificate itself or "", and reports that it did.
func (s *Service) Identify(ctx context.Context, by admin.Principal, number, file string) (cert *ca.Certificate, byFile bool, err error) {
	cert, err = s.Find(ctx, by, number)
	if err == nil {
		err = cert.Unique()
	}

	serialOnly := err == nil && len(cert.DER) == 0
	isAnother := err == nil && holdsAnother(file, cert)
	needsFile := serialOnly || isAnother || refusal.Is(err, refusal.NotFound, refusal.BadSerial)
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

// holdsAnother reports whether a file begins with a certificate other than cert. An imported certificate can have the serial of one that
// was issued here, and is then found only by its file.
func holdsAnother(file string, cert *ca.Certificate) bool {
	all, err := certfile.Certificates([]byte(file))
	return err == nil && !bytes.Equal(all[0], cert.DER)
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

// Revoke revokes a certificate or puts it on hold, with all that this covers. It is safe to repeat.
//
// The outcome is also valid with the refusals [refusal.Unpublished] and [refusal.WrongState], and with a failure that interrupted it.
func (s *Service) Revoke(ctx context.Context, by admin.Caller, cert *ca.Certificate, why Revocation) (Revoked, error) {
	if err := MayRevoke(by.Principal, cert); err != nil {
		return Revoked{}, err
	}

	request := revocation.Request{
		Issuer: cert.Issuer, Serial: cert.Serial, Reason: why.Reason, Comment: why.Comment, Since: why.Since, Extent: why.Extent,
		Requester: by.Actor(), Client: by.Address, May: s.revocableBy(by.Principal),
	}
	if cert.Predecessor {
		request.Certificate = cert.DER
	}

	also, outcome := s.Revoker.RevokeListing(ctx, request)
	out := Revoked{Already: revocation.WasRevoked(outcome), Also: also}
	out.Delayed = s.Revoker.Delays(append(slices.Clip(also), cert))
	if refusal.Is(outcome, refusal.AlreadyRevoked) {
		outcome = nil
	}

	recorded := outcome == nil || refusal.Is(outcome, refusal.Unpublished)
	interrupted := refusal.As(outcome) == nil
	if why.Reason == ca.KeyCompromise && (recorded || interrupted) {
		others, err := s.Inventory.SameKey(ctx, cert)
		if err != nil && recorded {
			return out, err
		}
		out.StillValid = readable(by.Principal, others)
	}

	return out, outcome
}

// Release ends the hold of a certificate, and of the others in its renewal chain, which it returns.
func (s *Service) Release(ctx context.Context, by admin.Caller, cert *ca.Certificate, comment string) (also []*ca.Certificate, err error) {
	if err := by.Require(rbac.RevokeCertificates, cert.Resource()); err != nil {
		return nil, err
	}

	also, err = s.heldWith(ctx, by.Principal, cert)
	if err != nil {
		return nil, err
	}

	// The named certificate comes last, so that a release that was interrupted can be repeated.
	all := slices.Clip(also)
	if isHeld(cert) || len(also) == 0 {
		all = append(all, cert)
	}

	for _, one := range all {
		request := revocation.ReleaseRequest{
			Issuer: one.Issuer, Serial: one.Serial, Requester: by.Actor(), Client: by.Address, Comment: comment,
		}
		if err := s.Revoker.Release(ctx, request); err != nil {
			return nil, err
		}
	}
	return also, nil
}

func isHeld(c *ca.Certificate) bool {
	return c.Revoked != nil && c.Revoked.Reason == ca.CertificateHold
}

// heldWith returns the other certificates on hold in the renewal chain of a certificate. The caller must be allowed to release all.
func (s *Service) heldWith(ctx context.Context, by admin.Principal, cert *ca.Certificate) (held []*ca.Certificate, err error) {
	if cert.Predecessor {
		return nil, nil
	}

	members, err := s.Inventory.Chains(ctx, []string{cert.Serial})
	if err != nil {
		return nil, err
	}

	for _, m := range members {
		if !isHeld(m.Certificate) {
			continue
		}
		if err := by.Require(rbac.RevokeCertificates, m.Resource()); err != nil {
			return nil, err
		}
		m.Revoked = nil // as it is about to be
		held = append(held, m.Certificate)
	}
	return held, nil
}
