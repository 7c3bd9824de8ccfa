package adopt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/internal/refusal"
)

// checkRenewed checks the next certificate of an externally signed issuer. The certificates that it has issued name it by its
// subject key identifier (RFC 5280 §4.2.1.1), so that must not change.
func (s *Service) checkRenewed(in Issuer, cert *x509.Certificate) error {
	bad := func(field, format string, args ...any) error {
		return refusal.New(refusal.BadProfile, field, format, args...)
	}
	is, err := s.issuer(in.Name)
	if err != nil {
		return err
	}

	describesCRL := in.CRLNumber > 0 || !in.CRLThis.IsZero()
	addsChains := len(in.Others) > 0 && is.Adoption != nil && slices.EqualFunc(in.Above, is.Adoption.Above, bytes.Equal)
	bringsRevocations := in.Revoked > 0 || len(in.Points) > 0
	switch {
	case is.KeyName != in.KeyName:
		return bad("key", "issuer %s signs with key %s", in.Name, is.KeyName)
	case is.Adoption == nil || certpath.IsRoot(is.Certificate):
		return bad("name",
			"the certificate of issuer %s was not signed by an external CA; renew it with a local issuer (chancery ceremony)",
			in.Name)
	case bytes.Equal(is.Certificate.Raw, cert.Raw) && !addsChains:
		return bad("certificate", "issuer %s already has it", in.Name)
	case certpath.IsRoot(cert):
		return bad("certificate", "it is self-signed; the certificate of issuer %s comes from a CA above it", in.Name)
	case !bytes.Equal(is.Certificate.SubjectKeyId, cert.SubjectKeyId):
		return bad("certificate",
			"its subject key identifier is %x, the certificates of issuer %s name %x; ask the external CA for that one",
			cert.SubjectKeyId, in.Name, is.Certificate.SubjectKeyId)
	case describesCRL || bringsRevocations:
		return bad("crl_number", "the CRLs of issuer %s are issued here and continue; do not supply a CRL", in.Name)
	}

	return nil
}

// renew gives an issuer the certificate that [Service.Adoptable] accepted.
func (s *Service) renew(ctx context.Context, g *admin.Grant, in Issuer, act string, cert *x509.Certificate) error {
	s.renewing.Lock()
	defer s.renewing.Unlock()

	is, err := s.issuer(in.Name)
	if err != nil {
		return err
	}

	// The previous certificate is kept with its chain, as a cross-certificate.
	row := ca.PutRenewedIssuer{
		Issuer: is.SPKI,
		Parent: in.Name,
		DER:    in.DER,
		Above:  in.Above,
		Was:    ca.CrossCertificate{DER: is.Certificate.Raw, Above: is.Adoption.Above},
		Cross:  ca.CrossCertificatesOf(in.Others),
	}

	if is.Parent != is.Name {
		row.Was.By = is.Parent
	}
	if up := s.localParent(in.Above); up != "" {
		row.Parent = up
		row.Above = nil
	}

	if err := g.Spend(act); err != nil {
		return fmt.Errorf("renewing issuer %s: %w", in.Name, err)
	}

	var f audit.Fields
	f.Hash(audit.TagIssuer, is.SPKI)
	f.Text(audit.TagIssuerName, in.Name)
	f.Hash(audit.TagArtefact, sha256.Sum256(in.DER))
	f.Hash(audit.TagGrant, g.Hash())
	recordChain(&f, &ca.Adoption{Above: row.Above})

	if _, err := s.ledger.Append(ctx, audit.Event(audit.OpIssuerRenew, f), row); err != nil {
		return fmt.Errorf("recording the new certificate of issuer %s: %w", in.Name, err)
	}
	if err := s.registry.Load(ctx, in.Name); err != nil {
		return fmt.Errorf("issuer %s is renewed, and this node keeps trying to load it: %w", in.Name, err)
	}

	s.log.Info("an issuer has a new certificate", "issuer", in.Name, "until", cert.NotAfter)
	return nil
}
