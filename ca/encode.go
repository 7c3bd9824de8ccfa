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
	"chancery/ca/internal/leaftbs"
	"chancery/ca/internal/tosign"
	"chancery/ca/san"
	"chancery/internal/certfile"
)

// newSerial generates 126 random bits; the first byte is 0x40..0x7f, so that every serial has 16 bytes and is positive (RFC
// 5280 §4.1.2.2).
func newSerial() []byte {
	s := make([]byte, 16)
	rand.Read(s)
	s[0] = s[0]&0x3f | 0x40
	return s
}

// encode generates the serial, encodes the TBS bytes once, and lints them under a placeholder signature.
func (p *Prepared) encode() error {
	p.serial = newSerial()
	p.tmpl.SerialNumber = new(big.Int).SetBytes(p.serial)
	sigAlg, _, err := tosign.Algorithm(p.issuer.key)
	if err != nil {
		return err
	}
	p.tmpl.SignatureAlgorithm = sigAlg

	parent := p.issuer.cert
	if parent == nil {
		parent = p.tmpl // a root
	}

	spki, err := x509.MarshalPKIXPublicKey(p.pub)
	if err != nil {
		return err
	}
	if p.tbs, err = p.encodeTBS(parent, spki); err != nil {
		return err
	}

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

	if p.becomes != nil {
		if err := CheckLoadable(der, nil); err != nil {
			return err
		}
	}

	p.lint, err = certprofile.LintCertificate(certpath.WithPlainNames(der, p.issuer.adoption != nil, p.givenSubject), p.profile.LintSet)
	return p.lintRefusal(err)
}

// encodeTBS leaves CAs, which are rare and have many more fields, to crypto/x509.
func (p *Prepared) encodeTBS(parent *x509.Certificate, spki []byte) ([]byte, error) {
	if p.tmpl.IsCA {
		return p.captureTBS(parent)
	}
	if err := tosign.CheckIssuerKey(parent, p.issuer.key); err != nil {
		return nil, err
	}
	return leaftbs.Encode(p.tmpl, parent.RawSubject, spki)
}

func (p *Prepared) captureTBS(parent *x509.Certificate) ([]byte, error) {
	return tosign.Capture(p.issuer.key.Public(), func(s crypto.Signer) error {
		_, err := x509.CreateCertificate(rand.Reader, p.tmpl, parent, p.pub, s)
		return err
	})
}

// readBack checks what crypto/x509 has read of the certificate against what was decided.
func (p *Prepared) readBack(c *x509.Certificate, issuerName, spki []byte) error {
	subject := p.tmpl.RawSubject
	if len(subject) == 0 {
		subject = noName
	}

	switch {
	case !bytes.Equal(c.RawTBSCertificate, p.tbs):
		return errors.New("reading back the certificate: unexpected TBS bytes")
	case !bytes.Equal(c.RawSubjectPublicKeyInfo, spki):
		return errors.New("reading back the certificate: unexpected key")
	case !sameNames(san.Of(c), p.names):
		return errors.New("reading back the certificate: unexpected names")
	case !c.NotBefore.Equal(p.tmpl.NotBefore) || !c.NotAfter.Equal(p.tmpl.NotAfter) ||
		c.NotAfter.Sub(c.NotBefore) != p.life-time.Second || p.life <= 0:
		return errors.New("reading back the certificate: unexpected validity")
	case c.IsCA != p.profile.IsCA() || c.KeyUsage != p.profile.UsageOf(p.pub) || !slices.Equal(c.ExtKeyUsage, p.profile.EKU) ||
		!slices.EqualFunc(c.UnknownExtKeyUsage, p.profile.OtherEKU, asn1.ObjectIdentifier.Equal):
		return errors.New("reading back the certificate: unexpected usage")
	case !bytes.Equal(c.SerialNumber.Bytes(), p.serial):
		return errors.New("reading back the certificate: unexpected serial")
	case !bytes.Equal(c.RawIssuer, issuerName) || !bytes.Equal(c.RawSubject, subject):
		return errors.New("reading back the certificate: unexpected issuer or subject")
	case c.IsCA && c.MaxPathLen != p.profile.MaxPathLen(),
		!bytes.Equal(c.SubjectKeyId, p.tmpl.SubjectKeyId) || !bytes.Equal(c.AuthorityKeyId, p.tmpl.AuthorityKeyId):
		return errors.New("reading back the certificate: unexpected path length or key identifiers")
	}

	for _, e := range c.Extensions {
		known := slices.ContainsFunc(p.tmpl.ExtraExtensions, func(w pkix.Extension) bool {
			return w.Id.Equal(e.Id) && w.Critical == e.Critical && bytes.Equal(w.Value, e.Value)
		})
		if !known && !slices.ContainsFunc(certprofile.Governed, e.Id.Equal) {
			return fmt.Errorf("reading back the certificate: unexpected extension %s", e.Id)
		}
	}

	return nil
}

// noName is the empty Name: end-entity certificates are identified by their subject alternative names alone (RFC 5280
// §4.1.2.6).
var noName = []byte{0x30, 0}
