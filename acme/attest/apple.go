package attest

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"regexp"
	"time"

	"chancery/ca/san"
)

// The extensions of Apple's leaf (Apple Platform Security, "Managed device attestation security"). Their values are bare bytes
// and not ASN.1, as the attestation of a Mac in github.com/glatzert/ACME-Server-ADCS/issues/55 shows.
var (
	oidAppleSerial    = asn1.ObjectIdentifier{1, 2, 840, 113635, 100, 8, 9, 1}
	oidAppleUDID      = asn1.ObjectIdentifier{1, 2, 840, 113635, 100, 8, 9, 2}
	oidAppleOS        = asn1.ObjectIdentifier{1, 2, 840, 113635, 100, 8, 10, 1} // since iOS 17.2 and macOS 14.2
	oidAppleFreshness = asn1.ObjectIdentifier{1, 2, 840, 113635, 100, 8, 11, 1}
)

var osVersion = regexp.MustCompile(`^[\w .()-]{1,32}$`)

// verifyApple checks a Managed Device Attestation: a certificate for the device's new key, which Apple issues for this challenge.
func verifyApple(statement []byte, roots Roots, c Challenge, now time.Time) (*Result, error) {
	var s struct {
		Chain [][]byte `cbor:"x5c"`
	}
	if err := decoder.Unmarshal(statement, &s); err != nil {
		return nil, errMalformed
	}

	leaf, root, err := roots.verifyChain(s.Chain, now)
	if err != nil {
		return nil, err
	}
	if err := checkFreshness(leaf, c.Token); err != nil {
		return nil, err
	}

	r := &Result{Format: Apple, Root: root}
	for _, id := range []asn1.ObjectIdentifier{oidAppleSerial, oidAppleUDID} {
		if n, err := san.Parse(san.Device, string(extension(leaf, id))); err == nil {
			r.Identifiers = append(r.Identifiers, n.Value)
		}
	}

	if len(r.Identifiers) == 0 {
		return nil, errors.New("the attestation has neither a serial number nor a UDID, as under User Enrollment; use Device Enrollment")
	}

	// The version goes into the evidence and is shown to users, so it is kept only if it is short and plain.
	if version := extension(leaf, oidAppleOS); osVersion.Match(version) {
		r.OS = string(version)
	}

	// The attested key is the key of the certificate itself.
	if r.Key, err = KeyHash(leaf.PublicKey); err != nil {
		return nil, err
	}

	return r, nil
}

// checkFreshness checks that Apple issued the certificate for this challenge. Its freshness code must be the hash of the token
// alone, and not of the key authorization as the draft has it: that is what step-ca (acme/challenge.go) compares for real
// devices. That a device repeats an attestation for 7 days is reported in the issue named above.
func checkFreshness(leaf *x509.Certificate, token string) error {
	code := extension(leaf, oidAppleFreshness)
	if len(code) == 0 {
		return errors.New("the attestation has no freshness code, so it could be a replay; update the device and install its ACME " +
			"profile again")
	}

	want := sha256.Sum256([]byte(token))
	if !bytes.Equal(code, want[:]) {
		return errors.New("the attestation was made for another challenge; install the ACME profile again, and if the device repeats " +
			"its old attestation, try again in 7 days")
	}

	return nil
}

// extension returns the value of an extension, or nil. crypto/x509 refuses a certificate that has an extension twice.
func extension(c *x509.Certificate, id asn1.ObjectIdentifier) []byte {
	for _, e := range c.Extensions {
		if e.Id.Equal(id) {
			return e.Value
		}
	}
	return nil
}
