package adopt

import (
	"bytes"
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/crlentry"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// ImportRequest asks to import certificates that were signed elsewhere with the key of an issuer that is, or is to be, adopted.
type ImportRequest struct {
	Issuer       string // the name of the issuer or of its key
	Certificates []ca.ForeignCertificate
	Evidence     [32]byte // SHA-256 of the record that lists the certificates
	DryRun       bool     // only check
	Requester    string
	Client       string
}

// ImportResult is the outcome of an [ImportRequest].
type ImportResult struct {
	Kept    int // certificates, including those already known
	Revoked int // newly revoked; in a dry run, the certificates that would be
	Already int // were already revoked
	Refused []ImportRefusal
}

// ImportRefusal is a certificate that cannot be imported, by its index in the request.
type ImportRefusal struct {
	Place int
	Why   error // a [*refusal.Error]
}

// ImportCertificates imports certificates that another CA issued with an issuer's key, with one entry for all and one for each
// revocation. It is safe to repeat: existing certificates and revocations are kept. Refused items are skipped and the rest imported.
func (s *Service) ImportCertificates(ctx context.Context, r ImportRequest) (res ImportResult, err error) {
	key, err := s.signerOf(r.Issuer)
	if err != nil {
		return res, err
	}

	// A refusal concerns one certificate, which is skipped. Any other error ends the import.
	var good []ca.ForeignCertificate
	for i, c := range r.Certificates {
		if err := s.checkCertificate(ctx, key, &c); err != nil {
			var denial *refusal.Error
			if !errors.As(err, &denial) {
				return res, err
			}
			res.Refused = append(res.Refused, ImportRefusal{i, denial})
			continue
		}
		good = append(good, c)
	}

	res.Kept = len(good)
	if r.DryRun {
		return res, s.countRevoked(ctx, key.spki, good, &res)
	}
	if len(good) == 0 {
		return res, nil
	}

	// The certificates commit first, and then each revocation with its own entry. After a crash in between, some certificates
	// lack their revocation until the import is repeated.
	put, err := ca.NewPutForeign(key.spki, good...)
	if err != nil {
		return res, err
	}
	if _, err := s.ledger.Append(ctx, importEntry(key.spki, r, good), put); err != nil {
		return res, fmt.Errorf("storing certificates of another CA: %w", err)
	}

	err = s.revokeAll(ctx, key.spki, r, good, &res)
	if res.Revoked > 0 {
		s.registry.RequestCRL()
	}

	return res, err
}

// importEntry returns the audit log entry of an import.
func importEntry(issuer [32]byte, r ImportRequest, imported []ca.ForeignCertificate) audit.Entry {
	var list []byte
	for _, c := range imported {
		list = fmt.Appendf(list, "%x %d %x\n", c.Serial, c.NotAfter.Unix(), sha256.Sum256(c.DER))
	}

	var f audit.Fields
	f.Hash(audit.TagIssuer, issuer)
	f.Text(audit.TagIssuerName, r.Issuer)
	f.Text(audit.TagRequester, r.Requester)
	f.Uint64(audit.TagCount, uint64(len(imported)))
	f.Hash(audit.TagForeign, r.Evidence)
	f.Hash(audit.TagSubject, audit.Digest("import", list))

	e := audit.Event(audit.OpImport, f)
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: r.Client}}
	return e
}

// countRevoked counts what would be revoked.
func (s *Service) countRevoked(ctx context.Context, issuer [32]byte, all []ca.ForeignCertificate, res *ImportResult) error {
	for _, c := range all {
		if c.Revoked == nil {
			continue
		}

		state, err := s.storage.Certificates.SerialState(ctx, issuer, c.Serial)
		if err != nil {
			return fmt.Errorf("checking whether %x is revoked: %w", c.Serial, err)
		}

		if state.Revoked == nil {
			res.Revoked++
		} else {
			res.Already++
		}
	}

	return nil
}

// signer is the public side of the key that signed the certificates of an import.
type signer struct {
	keyName string
	spki    [32]byte
	subject []byte
	public  crypto.PublicKey
}

// signerOf finds the key of an adopted issuer, or of an issuer that is to be adopted.
func (s *Service) signerOf(name string) (signer, error) {
	if is, err := s.issuer(name); err == nil {
		if is.Adoption == nil {
			return signer{}, refusal.New(refusal.Invalid, "issuer",
				"the issuer was created here, so no other CA has signed with its key; "+
					"revoke by the certificate itself (chancery cert revoke)")
		}
		return signer{keyName: is.KeyName, spki: is.SPKI, subject: is.Certificate.RawSubject, public: is.Certificate.PublicKey}, nil
	}

	// The caller's permission was checked for this name, and does not extend to an issuer of another name that has the key.
	key, err := s.keys.Key(name)
	isIssuerKey := err == nil && key.Purpose() == audit.PurposeIssuer && !s.registry.UsesKey(name)
	if !isIssuerKey {
		return signer{}, refusal.New(refusal.NotFound, "issuer", "there is no issuer or issuer key named %q", refusal.Clip(name))
	}
	return signer{keyName: key.Name(), spki: key.SPKIHash(), subject: key.Subject(), public: key.Public()}, nil
}

// checkCertificate checks one record of an import, and completes it from the certificate itself or from an earlier import.
func (s *Service) checkCertificate(ctx context.Context, key signer, c *ca.ForeignCertificate) error {
	bad := func(field, format string, args ...any) error {
		return refusal.New(refusal.BadCSR, field, format, args...)
	}

	if c.DER != nil {
		cert, err := certfile.Parse(c.DER)
		if err != nil {
			return bad("certificate", "it cannot be read as a certificate (RFC 5280 §4.1)")
		}

		serial := cert.SerialNumber.Bytes()

		// An issuer that is not adopted yet has no certificate here, so the signature is checked with the bare key.
		issuer := &x509.Certificate{PublicKey: key.public}
		switch signatureErr := issuer.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature); {
		case cert.SerialNumber.Sign() < 0:
			return bad("serial", "it must be positive and at most 20 bytes (RFC 5280 §4.1.2.2)")
		case !bytes.Equal(cert.RawIssuer, key.subject):
			return bad("certificate", "another CA issued it: %s", refusal.Clip(dn.Text(cert.RawIssuer)))
		case certpath.CannotCheck(signatureErr):
			return bad("certificate", "its signature has an algorithm that is no longer secure, or unknown (%s); for such a certificate, "+
				"give only the serial and expiry", cert.SignatureAlgorithm)
		case signatureErr != nil:
			return bad("certificate", "it is not signed by key %s", key.keyName)
		case len(c.Serial) > 0 && !bytes.Equal(c.Serial, serial):
			return bad("serial", "the certificate has a different one: %x", serial)
		}

		c.Serial = serial
		c.NotAfter = cert.NotAfter
	}

	validLength := len(c.Serial) >= 1 && len(c.Serial) <= 20
	if !validLength || c.Serial[0] == 0 {
		return bad("serial", "it must be positive and at most 20 bytes (RFC 5280 §4.1.2.2)")
	}

	// A bare serial must not replace a certificate that was imported earlier, nor shorten its lifetime, which would take its revocation off
	// the CRL too soon.
	if c.DER == nil {
		known, err := s.storage.Certificates.Foreign(ctx, key.spki, c.Serial)
		switch {
		case errors.Is(err, audit.ErrNotFound):
		case err != nil:
			return fmt.Errorf("looking for an earlier import of %x: %w", c.Serial, err)
		case known.DER != nil, c.NotAfter.Before(known.NotAfter):
			c.NotAfter = known.NotAfter
			c.DER = known.DER
		}
	}

	if c.NotAfter.Unix() <= 0 {
		return bad("not_after", "the certificate's expiry is required: its revocation stays on CRLs until then")
	}
	if why := s.whyNotRevocable(key, c); why != "" {
		return bad("certificate", "%s", why)
	}

	s.extendUnprovenExpiry(key, c)
	if v := c.Revoked; v != nil {
		if !v.Reason.Known() {
			v.Reason = ca.Unspecified // aACompromise, and undefined codes
		}
		if v.At.Before(crlentry.Earliest) || v.At.After(s.now().Add(revocation.MaxClockSkew)) {
			return bad("revoked_at", "it must be between %s and now", crlentry.Earliest.Format(time.DateOnly))
		}
	}

	// An import must not be a way to change the record of a certificate that was issued here.
	_, err := s.storage.Certificates.Certificate(ctx, key.spki, c.Serial)
	if err == nil {
		return bad("serial", "certificate %x was issued here", c.Serial)
	}
	if !errors.Is(err, audit.ErrNotFound) {
		return fmt.Errorf("checking whether %x was issued here: %w", c.Serial, err)
	}

	return nil
}

// whyNotRevocable returns why an import may not make a revocation, or "". An import needs no vote, so it must not revoke a CA.
// Before an issuer is adopted everything is accepted, because the officers then decide on the adoption.
func (s *Service) whyNotRevocable(key signer, c *ca.ForeignCertificate) string {
	if c.Revoked == nil {
		return ""
	}

	cert, err := certfile.Parse(c.DER)
	isCA := err == nil && cert.IsCA

	// A bare serial does not show that it belongs to a CA, so it is also compared with the serials of the issuers here.
	var inService bool
	for _, i := range s.registry.Loaded() {
		if bytes.Equal(i.Certificate.RawIssuer, key.subject) && bytes.Equal(i.Certificate.SerialNumber.Bytes(), c.Serial) {
			isCA = true
		}
		if i.SPKI == key.spki {
			inService = true
		}
	}

	if inService && isCA {
		return "it belongs to a CA; officers must approve its revocation"
	}
	return ""
}

// extendUnprovenExpiry moves the expiry of a revoked bare serial to the expiry of its issuer, whatever the list says. A revocation leaves
// the CRL when its certificate expires, so a misread date would make the certificate good again. For an issuer that is not adopted yet, the
// expiry is not known here, and the client does this instead.
func (s *Service) extendUnprovenExpiry(key signer, c *ca.ForeignCertificate) {
	if c.DER != nil || c.Revoked == nil {
		return
	}
	for _, i := range s.registry.Loaded() {
		if i.SPKI == key.spki && c.NotAfter.Before(i.Certificate.NotAfter) {
			c.NotAfter = i.Certificate.NotAfter
		}
	}
}

// revocationsAtOnce is how many revocations run concurrently: the audit log writes them together.
const revocationsAtOnce = 512

// revokeAll writes the revocations of certificates that have been stored. After a failure it continues with the others.
func (s *Service) revokeAll(
	ctx context.Context, issuer [32]byte, r ImportRequest, all []ca.ForeignCertificate, res *ImportResult,
) error {
	var mu sync.Mutex
	var running sync.WaitGroup
	var failed error
	by := revocation.ForeignSource{Issuer: issuer, Evidence: r.Evidence, Requester: r.Requester, Client: r.Client}
	slots := make(chan struct{}, revocationsAtOnce)
	for _, c := range all {
		if c.Revoked == nil {
			continue
		}

		slots <- struct{}{}
		running.Go(func() {
			e, rows := by.Encode(c)
			_, err := s.ledger.Append(ctx, e, rows...)

			mu.Lock()
			defer mu.Unlock()

			switch {
			case err == nil:
				res.Revoked++
			case errors.Is(err, ca.ErrAlreadyRevoked):
				res.Already++
			default:
				failed = errors.Join(failed, fmt.Errorf("recording the revocation of %x: %w", c.Serial, err))
			}

			<-slots
		})
	}

	running.Wait()
	return failed
}
