package ca

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/refusal"
)

// PutRenewedIssuer commits with the OpIssuerRenew entry: an issuer gets a new certificate, and the previous one joins its
// cross-certificates.
type PutRenewedIssuer struct {
	Issuer [32]byte // SHA-256 of its SPKI
	Parent string   // its own name if an external CA has signed it
	DER    []byte
	Above  [][]byte // see [Adoption]
	Was    CrossCertificate
}

// Projection marks the type as audit.Projection; dbstore applies it.
func (PutRenewedIssuer) Projection() {}

// checkRenewed checks the next certificate of an externally signed issuer. Its leaves name their issuer by its subject key
// identifier (RFC 5280 §4.2.1.1), so that must not change.
func (reg *Registry) checkRenewed(s AdoptedIssuer, cert *x509.Certificate) error {
	bad := func(field, format string, args ...any) error {
		return refusal.New(refusal.BadProfile, field, format, args...)
	}
	is, err := reg.issuer(s.Name)
	if err != nil {
		return err
	}
	switch {
	case is.key.Name() != s.KeyName:
		return bad("key", "issuer %s signs with key %s", s.Name, is.key.Name())
	case is.adoption == nil || bytes.Equal(is.cert.RawSubject, is.cert.RawIssuer):
		return bad("name",
			"the certificate of issuer %s was not signed by an external CA; renew it with a local issuer (chancery ceremony)",
			s.Name)
	case bytes.Equal(is.cert.Raw, cert.Raw):
		return bad("certificate", "issuer %s already has it", s.Name)
	case bytes.Equal(cert.RawSubject, cert.RawIssuer):
		return bad("certificate", "it is self-signed; the certificate of issuer %s comes from a CA above it", s.Name)
	case !bytes.Equal(is.cert.SubjectKeyId, cert.SubjectKeyId):
		return bad("certificate",
			"its subject key identifier is %x, the certificates of issuer %s name %x; ask the external CA for that one",
			cert.SubjectKeyId, s.Name, is.cert.SubjectKeyId)
	case s.CRLNumber > 0 || !s.CRLThis.IsZero() || s.Revoked > 0 || len(s.Points) > 0:
		return bad("crl_number", "the CRLs of issuer %s are issued here and continue; do not supply a CRL", s.Name)
	}
	return nil
}

// renew gives an issuer the certificate that [Registry.Adoptable] accepted.
func (reg *Registry) renew(ctx context.Context, g *admin.Grant, s AdoptedIssuer, act string, cert *x509.Certificate) error {
	reg.replacing.Lock()
	defer reg.replacing.Unlock()
	is, err := reg.issuer(s.Name)
	if err != nil {
		return err
	}
	row := PutRenewedIssuer{
		Issuer: is.spki,
		Parent: s.Name,
		DER:    s.DER,
		Above:  s.Above,
		Was:    CrossCertificate{DER: is.cert.Raw, Above: is.adoption.Above},
	}
	if !is.root() {
		row.Was.By = is.parent
	}
	if up := reg.byCertificate(s.Above); up != "" {
		row.Parent, row.Above = up, nil
	}
	if err := g.Spend(act); err != nil {
		return fmt.Errorf("renewing issuer %s: %w", s.Name, err)
	}
	adoption := &Adoption{Above: row.Above, Points: is.adoption.Points}
	var f audit.Fields
	f.Hash(audit.TagIssuer, is.spki)
	f.Text(audit.TagIssuerName, s.Name)
	f.Hash(audit.TagArtefact, sha256.Sum256(s.DER))
	f.Hash(audit.TagGrant, g.Hash())
	adoption.record(&f)
	if _, err := reg.cfg.Ledger.Append(ctx, audit.Event(audit.OpIssuerRenew, f), row); err != nil {
		return fmt.Errorf("recording the new certificate of issuer %s: %w", s.Name, err)
	}
	if err := reg.addIssuer(PutIssuer{Name: s.Name, KeyName: s.KeyName, Parent: row.Parent, DER: s.DER}, adoption); err != nil {
		return err
	}
	reg.addCross(is.spki, row.Was)
	reg.onChange()
	reg.cfg.Log.Info("an issuer has a new certificate", "issuer", s.Name, "until", cert.NotAfter)
	return nil
}

// hasCertificate reports whether an issuer exists with exactly that certificate.
func (reg *Registry) hasCertificate(name string, der []byte) bool {
	i, err := reg.issuer(name)
	return err == nil && bytes.Equal(i.cert.Raw, der)
}
