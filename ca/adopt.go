package ca

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// Adoption is the extra data of an issuer that was adopted from another CA with its key, or whose certificate another CA
// signed.
type Adoption struct {
	// Above are the certificates above it that have no key here, DER, nearest first, with the root. There are none if it is a
	// root itself, or if a local issuer signed it.
	Above [][]byte
	// Points are the URLs that earlier certificates name for their CRL. Our CRL for them names these too, so that it is valid
	// there (RFC 5280 §6.3.3 b 2 i).
	Points []string
}

// AdoptedIssuer describes an issuer of another CA that is to continue here. Its key is already in the cluster, and so are the
// revocations of its last CRL, see [Revoker.Foreign].
type AdoptedIssuer struct {
	Name, KeyName string
	DER           []byte    // its certificate, which is kept
	Above         [][]byte  // those above it, DER, nearest first, with the root
	Points        []string  // see [Adoption]
	CRLNumber     uint64    // the last one assigned there; 0: there was no CRL
	CRLThis       time.Time // thisUpdate of that CRL; zero: there was none
	Revoked       int       // entries of that CRL
	Renews        bool      // the issuer already exists and gets a new certificate: the officers grant that
}

// Act returns what the officers grant for it.
func (s AdoptedIssuer) Act() (string, error) {
	cert, err := x509.ParseCertificate(s.DER)
	if err != nil {
		return "", refusal.New(refusal.BadProfile, "certificate", "it cannot be read as a certificate (RFC 5280 §4.1)")
	}
	if s.Renews {
		return admin.RenewIssuerAct(s.Name, hashOfSPKI(cert), sha256.Sum256(s.DER)), nil
	}
	return admin.AdoptIssuerAct(s.Name, hashOfSPKI(cert), sha256.Sum256(s.DER), s.CRLNumber), nil
}

// maxAbove bounds the certificates above an adopted issuer.
const maxAbove = 8

// Adopt takes over an issuer of another CA, or one whose certificate another CA has signed. Its first CRL here has a higher
// number and a later thisUpdate than the last one there, and all of its entries: the caller must have imported them, and
// adoption is refused if one is missing. An existing issuer gets a new certificate (Renews), and its CRLs continue.
func (reg *Registry) Adopt(ctx context.Context, g *admin.Grant, s AdoptedIssuer) error {
	act, err := s.Act()
	if err != nil {
		return err
	}
	cert, err := reg.Adoptable(ctx, s)
	if err != nil {
		return err
	}
	if s.Renews {
		return reg.renew(ctx, g, s, act, cert)
	}
	spki := hashOfSPKI(cert)
	row := PutRestoredIssuer{
		PutIssuer: PutIssuer{Name: s.Name, SPKI: spki, KeyName: s.KeyName, Parent: s.Name, DER: s.DER},
		CRLNumber: s.CRLNumber,
		CRLThis:   time.Unix(0, 0),
		Until:     cert.NotAfter,
		Adoption:  &Adoption{Above: s.Above, Points: s.Points},
	}
	if !s.CRLThis.IsZero() {
		row.CRLThis = s.CRLThis
	}
	if up := reg.byCertificate(s.Above); up != "" {
		row.Parent, row.Adoption.Above = up, nil
	}
	if err := g.Spend(act); err != nil {
		return fmt.Errorf("adopting issuer %s: %w", s.Name, err)
	}
	var f audit.Fields
	f.Hash(audit.TagIssuer, spki)
	f.Text(audit.TagIssuerName, s.Name)
	f.Hash(audit.TagArtefact, sha256.Sum256(s.DER))
	f.Uint64(audit.TagCRLNumber, row.CRLNumber)
	f.Uint64(audit.TagThisUpdate, uint64(row.CRLThis.Unix()))
	f.Hash(audit.TagGrant, g.Hash())
	row.Adoption.record(&f)
	if _, err := reg.cfg.Ledger.Append(ctx, audit.Event(audit.OpIssuerAdopt, f), row); err != nil {
		return fmt.Errorf("recording the adopted issuer %s: %w", s.Name, err)
	}
	if err := reg.addIssuer(row.PutIssuer, row.Adoption); err != nil {
		return err
	}
	reg.requestCRL()
	return nil
}

// Adoptable refuses what [Registry.Adopt] would refuse, and returns the issuer's certificate.
func (reg *Registry) Adoptable(ctx context.Context, s AdoptedIssuer) (*x509.Certificate, error) {
	cert, err := reg.checkAdopted(s)
	if err != nil {
		return nil, err
	}
	have, err := reg.cfg.Storage.Issuers.ForeignRevocations(ctx, hashOfSPKI(cert))
	if err != nil {
		return nil, fmt.Errorf("counting the revocations of issuer %s: %w", s.Name, err)
	}
	if have < s.Revoked {
		return nil, refusal.New(refusal.BadProfile, "revoked",
			"the last CRL has %d entries, but %d of them have been imported; import them first (chancery ca adopt does)", s.Revoked, have)
	}
	return cert, nil
}

// record puts the digest of the certificates above into an entry.
func (d *Adoption) record(f *audit.Fields) {
	if d != nil && len(d.Above) > 0 {
		f.Hash(audit.TagChain, sha256.Sum256(bytes.Join(d.Above, nil)))
	}
}

// checkAdopted checks the description of an issuer against its key and its chain.
func (reg *Registry) checkAdopted(s AdoptedIssuer) (*x509.Certificate, error) {
	cert, err := x509.ParseCertificate(s.DER)
	if err != nil {
		return nil, refusal.New(refusal.BadProfile, "certificate", "it cannot be read as a certificate (RFC 5280 §4.1)")
	}
	key, err := reg.cfg.Keys.Key(s.KeyName)
	if err != nil {
		return nil, err
	}
	bad := func(field, format string, args ...any) error {
		return refusal.New(refusal.BadProfile, field, format, args...)
	}
	const signs = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	now := reg.cfg.Now()
	switch {
	case !certprofile.ValidIssuerName(s.Name):
		return nil, bad("name",
			"an issuer's name appears in URLs: 1 to 64 letters, digits, hyphens, underscores and dots, beginning with a letter or digit")
	case !s.Renews && reg.HasIssuer(s.Name):
		return nil, bad("name", "issuer %s exists", s.Name)
	case key.Purpose() != audit.PurposeIssuer:
		return nil, bad("key", "key %s is for %s, not for an issuer", key.Name(), key.Purpose())
	case !s.Renews && reg.isIssuerKey(key.SPKIHash()):
		return nil, bad("key", "key %s belongs to another issuer", key.Name())
	case hashOfSPKI(cert) != key.SPKIHash():
		return nil, bad("certificate", "it is for a key other than %s", key.Name())
	case !bytes.Equal(cert.RawSubject, key.Subject()):
		return nil, bad("certificate", "key %s is bound to another subject", key.Name())
	case !cert.BasicConstraintsValid || !cert.IsCA || cert.KeyUsage&signs != signs || len(cert.SubjectKeyId) == 0:
		return nil, bad("certificate",
			"it is not for a CA that signs certificates and CRLs, or lacks its subject key identifier (RFC 5280 §4.2.1.2)")
	case now.Before(cert.NotBefore) || now.After(cert.NotAfter):
		return nil, bad("certificate", "it is valid from %s to %s only",
			cert.NotBefore.Format(time.RFC3339), cert.NotAfter.Format(time.RFC3339))
	case s.CRLNumber >= 1<<62:
		return nil, bad("crl_number", "%d leaves no room for higher numbers", s.CRLNumber)
	case s.CRLThis.After(now.Add(maxEarly)):
		return nil, bad("crl_time", "the last CRL is dated %s, which is in the future; wait, or correct the clock",
			s.CRLThis.Format(time.RFC3339))
	case slices.ContainsFunc(s.Points, func(p string) bool { return !plainURL(p) }):
		return nil, bad("crl_urls", "a CRL URL must look like http://ca.example/old.crl: ASCII, without spaces, at most 500 bytes")
	}
	if s.Renews {
		if err := reg.checkRenewed(s, cert); err != nil {
			return nil, err
		}
	}
	return cert, checkAbove(cert, s.Above, now)
}

func plainURL(s string) bool {
	return len(s) <= 500 && (strings.HasPrefix(s, "http://") || strings.HasPrefix(s, "https://") || strings.HasPrefix(s, "ldap://")) &&
		!strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

// checkAbove requires a chain that leads from an issuer's certificate to a root: each signs the one before it, and the last
// itself.
func checkAbove(cert *x509.Certificate, above [][]byte, now time.Time) error {
	bad := func(format string, args ...any) error {
		return refusal.New(refusal.BadProfile, "chain", format, args...)
	}
	if len(above) > maxAbove {
		return bad("it has %d certificates, at most %d are accepted", len(above), maxAbove)
	}
	for i, der := range above {
		up, err := x509.ParseCertificate(der)
		switch {
		case err != nil:
			return bad("certificate %d in the chain cannot be read", i+1)
		case cert.CheckSignatureFrom(up) != nil:
			return bad("certificate %d in the chain did not sign the one before it", i+1)
		case now.After(up.NotAfter):
			return bad("certificate %d in the chain expired at %s", i+1, up.NotAfter.Format(time.RFC3339))
		}
		cert = up
	}
	if !bytes.Equal(cert.RawIssuer, cert.RawSubject) || cert.CheckSignatureFrom(cert) != nil {
		return bad("it does not end with a root; give all certificates above the issuer's, including the root")
	}
	return nil
}

// byCertificate returns the local issuer whose certificate is the first of a chain, or "".
func (reg *Registry) byCertificate(above [][]byte) string {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, i := range reg.issuers {
		if len(above) > 0 && bytes.Equal(i.cert.Raw, above[0]) {
			return i.name
		}
	}
	return ""
}

// externalChain reads the certificates above an adopted issuer. They sign nothing here, but their constraints apply.
func (d *Adoption) externalChain() (out []*issuer, err error) {
	if d == nil {
		return nil, nil
	}
	for _, der := range d.Above {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("a certificate above it: %w", err)
		}
		limits, err := certprofile.ConstraintsOf(cert)
		if err != nil {
			return nil, fmt.Errorf("the certificate of %s above it: %w", cert.Subject, err)
		}
		out = append(out, &issuer{name: cert.Subject.String(), cert: cert, constraints: limits})
	}
	return out, nil
}

// rootCertificate returns the certificate of the root above an issuer that has no local issuer above it.
func (i *issuer) rootCertificate() []byte {
	if n := len(i.outside); n > 0 {
		return i.outside[n-1].cert.Raw
	}
	return i.cert.Raw
}
