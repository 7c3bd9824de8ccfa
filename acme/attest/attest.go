// Package attest checks the attestation with which a device answers the ACME challenge device-attest-01
// (draft-ietf-acme-device-attest), in the formats of Apple and of TPMs.
//
// An attestation shows that a root vouches for a device with certain identifiers, that a key was generated in that device and
// cannot leave it, and that this was said after the challenge was made. It does not show whose device it is: Apple's root
// vouches for every Apple device. The caller decides which identifiers may enrol, and compares the key with the CSR's.
//
// All input is untrusted. The package has no state and no network, so it checks no revocation. Its errors are worded for the
// requester. Begin with [Verify]; roots.go checks the chain, and apple.go and tpm.go have the two formats.
package attest

import (
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"

	"chancery/internal/refusal"
)

// Format is an attestation statement format identifier (WebAuthn §8.1).
type Format string

// The formats.
const (
	Apple Format = "apple"
	TPM   Format = "tpm"
)

// Formats are all that can be checked.
var Formats = []Format{Apple, TPM}

// Challenge holds the values that an attestation must match.
type Challenge struct {
	Token            string
	KeyAuthorization string // RFC 8555 §8.1
	AllowSHA1        bool   // a TPM may sign its answer with SHA-1
}

// Result holds the attested values. It is stored as JSON.
type Result struct {
	Format      Format   `json:"format"`
	Root        string   `json:"root"`        // see [Fingerprint]
	Identifiers []string `json:"identifiers"` // at least one, each a valid name of the kind san.Device
	Key         string   `json:"key"`         // see [KeyHash]
	OS          string   `json:"os,omitzero"` // its version, if the format says it
}

// maxObject bounds an attestation object in bytes. An object with a chain of three RSA-4096 certificates has about 7,000.
const maxObject = 16 << 10

// object is the attestation object of WebAuthn §6.5, of which the draft does not use authData.
type object struct {
	Format    Format          `cbor:"fmt"`
	Statement cbor.RawMessage `cbor:"attStmt"`
}

// decoder reads untrusted CBOR with the lowest limits that the library allows. Statements of both formats fit them.
var decoder = func() cbor.DecMode {
	mode, err := cbor.DecOptions{
		MaxNestedLevels:   4,
		MaxArrayElements:  16,
		MaxMapPairs:       16,
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		TagsMd:            cbor.TagsForbidden,
		FieldNameMatching: cbor.FieldNameMatchingCaseSensitive,
	}.DecMode()
	if err != nil {
		panic("attest: " + err.Error()) // the options are constants
	}

	return mode
}()

var errMalformed = errors.New("attObj is not an attestation object in CBOR (WebAuthn §6.5); update the client")

// Verify checks an attestation object against the roots of its own format.
func Verify(attObj []byte, roots map[Format]Roots, c Challenge, now time.Time) (*Result, error) {
	if len(attObj) > maxObject {
		return nil, fmt.Errorf("attObj has more than %d bytes; send a shorter certificate chain", maxObject)
	}

	var o object
	if err := decoder.Unmarshal(attObj, &o); err != nil {
		return nil, errMalformed
	}

	// The requester chooses the format. Each has its own roots, so that a root for one cannot vouch for a statement in the other.
	trusted, accepted := roots[o.Format]
	switch {
	case o.Format == Apple && accepted:
		return verifyApple(o.Statement, trusted, c, now)
	case o.Format == TPM && accepted:
		return verifyTPM(o.Statement, trusted, c, now)
	case o.Format == Apple, o.Format == TPM:
		return nil, fmt.Errorf("this provisioner has no roots for the attestation format %s; officers can add them to attestation.roots",
			o.Format)
	}

	return nil, fmt.Errorf("the attestation format %q is not supported; allowed: apple, tpm", refusal.Clip(string(o.Format)))
}

// KeyHash returns the SHA-256 of a key's SubjectPublicKeyInfo, in hex.
func KeyHash(key crypto.PublicKey) (string, error) {
	spki, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return "", errors.New("the key is malformed or of an unknown kind; use an ECDSA or RSA key")
	}
	sum := sha256.Sum256(spki)
	return hex.EncodeToString(sum[:]), nil
}
