package attest

import (
	"bytes"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/internal/refusal"
	"chancery/internal/textfile"
)

// Roots are the CAs that may vouch for devices in one format. As text they are certificates in PEM.
type Roots struct{ Certificates []*x509.Certificate }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (r *Roots) UnmarshalText(text []byte) error {
	text = textfile.PlainSpaces(text)

	var all []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return errors.New("it has a PEM block that is not a certificate")
		}
		if !c.IsCA {
			return fmt.Errorf("%q is not the certificate of a CA", refusal.Clip(c.Subject.String()))
		}
		all = append(all, c)
	}

	// pem.Decode silently skips a damaged block, so the blocks are counted too.
	if len(all) == 0 || len(all) != bytes.Count(text, []byte("-----BEGIN")) {
		return errors.New("paste one or more whole certificates in PEM, with their line breaks")
	}
	r.Certificates = all
	return nil
}

// MarshalText implements [encoding.TextMarshaler].
func (r Roots) MarshalText() (text []byte, err error) {
	for _, c := range r.Certificates {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text, nil
}

// Fingerprint returns the SHA-256 of a certificate, in hex.
func Fingerprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.Raw)
	return hex.EncodeToString(sum[:])
}

// Has reports whether one of the roots has a [Fingerprint].
func (r Roots) Has(fingerprint string) bool {
	return slices.ContainsFunc(r.Certificates, func(c *x509.Certificate) bool { return Fingerprint(c) == fingerprint })
}

// These bound the work for a chain, whose signatures are checked with keys that the requester chose.
const (
	maxChain   = 5
	maxRSABits = 8192
)

var oidSAN = asn1.ObjectIdentifier{2, 5, 29, 17}

// verifyChain returns the first certificate of x5c, and the fingerprint of the root that vouches for it.
func (r Roots) verifyChain(x5c [][]byte, now time.Time) (leaf *x509.Certificate, root string, err error) {
	chain, err := parseChain(x5c)
	if err != nil {
		return nil, "", err
	}
	leaf = chain[0]
	if leaf.IsCA {
		return nil, "", errors.New("x5c begins with the certificate of a CA; the device's own must come first")
	}

	// crypto/x509 leaves a critical subjectAltName unhandled if it knows none of the kinds in it, as in an AK certificate.
	leaf.UnhandledCriticalExtensions = slices.DeleteFunc(leaf.UnhandledCriticalExtensions, oidSAN.Equal)
	paths, err := leaf.Verify(x509.VerifyOptions{
		Roots:         poolOf(r.Certificates),
		Intermediates: poolOf(chain[1:]),
		CurrentTime:   now,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return nil, "", errors.New("a certificate of the attestation, or its root, has expired or is not valid yet; check the CA's clock")
	}
	if err != nil {
		return nil, "", fmt.Errorf("the attestation is from %q, and has no valid chain to one of the provisioner's attestation.roots",
			refusal.Clip(chain[len(chain)-1].Issuer.CommonName))
	}

	path := paths[0]
	return leaf, Fingerprint(path[len(path)-1]), nil
}

// parseChain parses x5c, and refuses a chain that would be costly to verify.
func parseChain(x5c [][]byte) (chain []*x509.Certificate, err error) {
	if len(x5c) == 0 || len(x5c) > maxChain {
		return nil, fmt.Errorf("x5c must have 1 to %d certificates; Apple devices send them only if Attest is true", maxChain)
	}

	for i, der := range x5c {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("certificate %d of x5c cannot be read", i+1)
		}
		if key, ok := c.PublicKey.(*rsa.PublicKey); ok && key.N.BitLen() > maxRSABits {
			return nil, fmt.Errorf("certificate %d of x5c has an RSA key of more than %d bits", i+1, maxRSABits)
		}

		// Certificates with one subject can each follow the others, and every order of them would be tried.
		if slices.ContainsFunc(chain, func(o *x509.Certificate) bool { return bytes.Equal(o.RawSubject, c.RawSubject) }) {
			return nil, fmt.Errorf("certificate %d of x5c has the subject of an earlier one", i+1)
		}
		chain = append(chain, c)
	}

	return chain, nil
}

// poolOf never returns nil, which crypto/x509 would take to mean the roots of the system.
func poolOf(list []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool
}
