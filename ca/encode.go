package ca

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"

	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/ca/internal/tosign"
	"chancery/ca/san"
	"chancery/internal/certfile"
)

// NewSerial generates a serial with 126 random bits. Its first byte is between 0x40 and 0x7f, so that every serial has 16 bytes
// and is positive (RFC 5280 §4.1.2.2).
func NewSerial() []byte {
	s := make([]byte, 16)
	rand.Read(s)
	s[0] = s[0]&0x3f | 0x40
	return s
}

// encode runs steps 5 to 7: it generates the serial, encodes the TBSCertificate, and lints it. The bytes that it leaves in p.tbs are the
// bytes that are recorded, signed and delivered.
func (p *Prepared) encode() error {
	// Step 5: the serial.
	p.serial = NewSerial()
	p.tmpl.SerialNumber = new(big.Int).SetBytes(p.serial)

	// Step 6: the TBS bytes.
	sigAlg, _, err := tosign.Algorithm(p.issuer.key)
	if err != nil {
		return err
	}
	p.tmpl.SignatureAlgorithm = sigAlg

	parent := p.issuer.cert
	if parent == nil {
		parent = p.tmpl // a root is its own issuer
	}

	spki, err := x509.MarshalPKIXPublicKey(p.pub)
	if err != nil {
		return fmt.Errorf("encoding the public key: %w", err)
	}
	if p.tbs, err = p.encodeTBS(parent); err != nil {
		return err
	}

	// Step 7: read back and lint. Parsers and linters need a whole certificate, so the bytes get a placeholder signature that
	// never verifies. A faulty certificate is thus found before a valid one exists.
	der, err := tosign.AssembleUnsigned(p.tbs, p.issuer.key.Public())
	if err != nil {
		return err
	}
	if p.linted, err = certfile.Parse(der); err != nil {
		return fmt.Errorf("reading back the certificate: %w", err)
	}
	if err := p.readBack(p.linted, parent.RawSubject, spki); err != nil {
		return err
	}

	// A recorded issuer is permanent, so its certificate must be loadable at every later start.
	if p.newIssuer != nil {
		if err := CheckLoadable(der, nil); err != nil {
			return err
		}
	}

	// Names that another CA chose must be repeated byte for byte, whatever the lints say. The linter gets a copy in which they
	// are replaced.
	p.lint, err = certprofile.LintCertificate(certpath.WithPlainNames(der, p.issuer.adoption != nil, p.givenSubject), p.profile.LintSet)
	return p.lintRefusal(err)
}

// encodeTBS returns the bytes that crypto/x509 would sign for the template. Nothing is signed.
func (p *Prepared) encodeTBS(parent *x509.Certificate) ([]byte, error) {
	if !p.tmpl.IsCA {
		if err := tosign.CheckIssuerKey(parent, p.issuer.key); err != nil {
			return nil, err
		}
	}

	return tosign.Capture(p.issuer.key.Public(), func(s crypto.Signer) error {
		_, err := x509.CreateCertificate(rand.Reader, p.tmpl, parent, p.pub, s)
		return err
	})
}

// readBack checks the certificate, as crypto/x509 has parsed it, against what was decided. A difference is a fault of the program
// and not of the request, so it is not a refusal.
func (p *Prepared) readBack(c *x509.Certificate, issuerName, spki []byte) error {
	subject := p.tmpl.RawSubject
	if len(subject) == 0 {
		subject = emptyName
	}

	switch {
	case !bytes.Equal(c.RawTBSCertificate, p.tbs):
		return errors.New("reading back the certificate: unexpected TBS bytes")
	case !bytes.Equal(c.RawSubjectPublicKeyInfo, spki):
		return errors.New("reading back the certificate: unexpected key")
	case !sameNames(san.Of(c), p.names):
		return errors.New("reading back the certificate: unexpected names")
	case !p.hasDecidedValidity(c):
		return errors.New("reading back the certificate: unexpected validity")
	case !p.hasProfileUsages(c):
		return errors.New("reading back the certificate: unexpected usage")
	case !bytes.Equal(c.SerialNumber.Bytes(), p.serial):
		return errors.New("reading back the certificate: unexpected serial")
	case !bytes.Equal(c.RawIssuer, issuerName) || !bytes.Equal(c.RawSubject, subject):
		return errors.New("reading back the certificate: unexpected issuer or subject")
	case c.IsCA && c.MaxPathLen != p.profile.MaxPathLen(),
		!bytes.Equal(c.SubjectKeyId, p.tmpl.SubjectKeyId) || !bytes.Equal(c.AuthorityKeyId, p.tmpl.AuthorityKeyId):
		return errors.New("reading back the certificate: unexpected path length or key identifiers")
	}

	// An extension is either one that the profile's own fields govern, or exactly one that was added to the template.
	for _, e := range c.Extensions {
		added := slices.ContainsFunc(p.tmpl.ExtraExtensions, func(w pkix.Extension) bool {
			return w.Id.Equal(e.Id) && w.Critical == e.Critical && bytes.Equal(w.Value, e.Value)
		})
		if !added && !slices.ContainsFunc(certprofile.Governed, e.Id.Equal) {
			return fmt.Errorf("reading back the certificate: unexpected extension %s", e.Id)
		}
	}

	return nil
}

// hasDecidedValidity reports whether c has the dates of the template, and whether these span the lifetime that was decided.
func (p *Prepared) hasDecidedValidity(c *x509.Certificate) bool {
	sameDates := c.NotBefore.Equal(p.tmpl.NotBefore) && c.NotAfter.Equal(p.tmpl.NotAfter)
	sameLifetime := p.lifetime > 0 && c.NotAfter.Sub(c.NotBefore) == p.lifetime-time.Second
	return sameDates && sameLifetime
}

// hasProfileUsages reports whether c may be used for exactly what the profile says. It compares with the profile and not with
// the template, so that it also finds a mistake that was made in building the template.
func (p *Prepared) hasProfileUsages(c *x509.Certificate) bool {
	sameKeyUsage := c.IsCA == p.profile.IsCA() && c.KeyUsage == p.profile.UsageOf(p.pub)
	sameExtKeyUsage := slices.Equal(c.ExtKeyUsage, p.profile.EKU) &&
		slices.EqualFunc(c.UnknownExtKeyUsage, p.profile.OtherEKU, asn1.ObjectIdentifier.Equal)
	return sameKeyUsage && sameExtKeyUsage
}

// emptyName is the DER of an empty Name. It is the subject of a certificate that identifies its holder by subject alternative
// names alone (RFC 5280 §4.1.2.6).
var emptyName = []byte{0x30, 0}
