package quorum

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"

	"chancery/audit/logformat"
	"chancery/internal/plaintext"
)

// Assertion is what a passkey signs (W3C WebAuthn Level 3 §6.3.3): the signature covers authenticatorData ‖
// SHA-256(clientDataJSON), and the client data contains the challenge. As the signature of a vote the three appear in one
// list, each prefixed with its u16 length.
type Assertion struct {
	AuthenticatorData []byte
	ClientDataJSON    []byte
	Signature         []byte
}

// maxAssertion bounds an encoded assertion; it appears in an entry.
const maxAssertion = 8 << 10

// Encode returns the canonical encoding of an assertion, see [Assertion].
func (a Assertion) Encode() []byte {
	return logformat.EncodeList(a.AuthenticatorData, a.ClientDataJSON, a.Signature)
}

// DecodeAssertion reads what [Assertion.Encode] wrote.
func DecodeAssertion(b []byte) (a Assertion, err error) {
	if len(b) > maxAssertion {
		return a, fmt.Errorf("an assertion of %d bytes; at most %d are allowed", len(b), maxAssertion)
	}
	items, err := logformat.ParseList(b)
	wellFormed := err == nil && len(items) == 3
	if !wellFormed {
		return a, errors.New("not an assertion: expected a list of authenticator data, client data and signature")
	}
	return Assertion{items[0], items[1], items[2]}, nil
}

// Authenticator data begins with the SHA-256 of the relying party's ID, one byte of flags, and a counter of four bytes
// (WebAuthn Level 3 §6.1).
const (
	flagsOffset          = sha256.Size
	minAuthenticatorData = flagsOffset + 1 + 4
	flagUserPresent      = 1 << 0
	flagUserVerified     = 1 << 2
)

// Verify checks that a passkey with this public key signed the challenge, for this relying party, from one of its origins,
// and with its user verified (WebAuthn Level 3 §7.2, as far as the signature itself shows). Signature counters are not
// compared, as synced passkeys have none.
func (a Assertion) Verify(spki []byte, rpID string, origins []string, challenge [32]byte) error {
	var client struct {
		Type        string `json:"type"`
		Challenge   string `json:"challenge"`
		Origin      string `json:"origin"`
		CrossOrigin bool   `json:"crossOrigin"`
	}

	// This decoder refuses a member that is listed twice, so the client data cannot carry two challenges.
	if err := json.Unmarshal(a.ClientDataJSON, &client); err != nil {
		return errors.New("its client data is not valid JSON")
	}

	rp := sha256.Sum256([]byte(rpID))
	fromOurOrigin := slices.Contains(origins, client.Origin) && !client.CrossOrigin
	switch {
	case client.Type != "webauthn.get":
		return fmt.Errorf("it is of type %q", plaintext.Normalize(client.Type, 64))
	case client.Challenge != base64.RawURLEncoding.EncodeToString(challenge[:]):
		return errors.New("it answers a different challenge")
	case rpID == "" || !fromOurOrigin:
		return fmt.Errorf("it comes from the origin %q; allowed: %q", plaintext.Normalize(client.Origin, 128), origins)
	case len(a.AuthenticatorData) < minAuthenticatorData || !bytes.HasPrefix(a.AuthenticatorData, rp[:]):
		return fmt.Errorf("it is for a relying party other than %s", rpID)
	case a.AuthenticatorData[flagsOffset]&flagUserPresent == 0 || a.AuthenticatorData[flagsOffset]&flagUserVerified == 0:
		return errors.New("the authenticator did not verify its user; set a PIN or biometrics")
	}

	sum := sha256.Sum256(a.ClientDataJSON)
	signed := append(bytes.Clone(a.AuthenticatorData), sum[:]...)
	return verifyWith(spki, signed, a.Signature)
}

// Check checks that the passkey can be on a user list.
func (k Passkey) Check() error {
	validID := len(k.ID) >= 1 && len(k.ID) <= 1023
	if !validID || plaintext.Normalize(k.Label, 64) != k.Label {
		return errors.New("a passkey must have an ID of 1 to 1023 bytes and a label of at most 64")
	}
	_, err := passkeyPublic(k.SPKI)
	return err
}

// passkeyPublic reads a public key of the algorithms that are allowed: ES256, EdDSA with
// Ed25519, RS256 (RFC 9053, RFC 8812).
func passkeyPublic(spki []byte) (any, error) {
	pub, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return nil, fmt.Errorf("passkey: %w", err)
	}

	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		if k.Curve == elliptic.P256() {
			return k, nil
		}
	case ed25519.PublicKey:
		return k, nil
	case *rsa.PublicKey:
		if k.N.BitLen() >= 2048 && k.N.BitLen() <= 4096 {
			return k, nil
		}
	}

	return nil, errors.New("a passkey must be ES256, EdDSA or RS256 with 2048 to 4096 bits")
}

func verifyWith(spki, message, signature []byte) error {
	pub, err := passkeyPublic(spki)
	if err != nil {
		return err
	}

	sum := sha256.Sum256(message)
	ok := false
	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		ok = ecdsa.VerifyASN1(k, sum[:], signature)
	case ed25519.PublicKey:
		ok = ed25519.Verify(k, message, signature)
	case *rsa.PublicKey:
		ok = rsa.VerifyPKCS1v15(k, crypto.SHA256, sum[:], signature) == nil
	}
	if !ok {
		return errors.New("its signature does not verify")
	}

	return nil
}
