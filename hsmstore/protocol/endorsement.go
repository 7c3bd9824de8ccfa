package protocol

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"strconv"

	"chancery/audit/logformat"
)

// Users encrypt their shares of a PIN, and keys that they import, to a public key that a ceremony process has made. The server relays it,
// and an intruder there would substitute a key of their own. So the signer endorses the public key with its identity key, whose fingerprint
// users get from the operator.

// OfferedKey is a public key to which users are asked to encrypt, with its use.
type OfferedKey struct {
	Use     string // UseForImport, or [UseForShares]
	HSM     string
	Minutes int    // of an activation: how long the shares let the HSM sign
	SPKI    []byte // DER
}

// UseForImport is the use of an import's wrapping key.
const UseForImport = "import"

// UseForShares returns the use of the key for the shares of a PIN.
func UseForShares(of PINOf) string { return of.Label() + "-shares" }

// digest returns H("offered-key", list of use, member, minutes in decimal and SPKI).
func (k OfferedKey) digest() []byte {
	sum := logformat.Digest("offered-key", logformat.EncodeList([]byte(k.Use), []byte(k.HSM), []byte(strconv.Itoa(k.Minutes)), k.SPKI))
	return sum[:]
}

// Endorsement is a signer's signature over an [OfferedKey].
type Endorsement struct {
	Signer    []byte `json:"signer"`    // SPKI DER of the identity key, P-256
	Signature []byte `json:"signature"` // ECDSA, DER
}

// SignerFingerprint returns the name by which users know an identity key: the SHA-256 of its SPKI, in hex.
func SignerFingerprint(spki []byte) string { return fmt.Sprintf("%x", sha256.Sum256(spki)) }

// Endorse signs a key with the identity key. Without a guard there is none, and it returns nil.
func (g *Guard) Endorse(k OfferedKey) (*Endorsement, error) {
	if g == nil {
		return nil, nil
	}

	identity, spki, err := ParseIdentity(g.Identity)
	if err != nil {
		return nil, err
	}
	signature, err := ecdsa.SignASN1(rand.Reader, identity, k.digest())
	if err != nil {
		return nil, fmt.Errorf("endorsing a key: %w", err)
	}
	return &Endorsement{Signer: spki, Signature: signature}, nil
}

// ParseIdentity reads an identity key in PKCS #8, and also returns the SPKI of its public half.
func ParseIdentity(der []byte) (key *ecdsa.PrivateKey, spki []byte, err error) {
	parsed, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, nil, fmt.Errorf("reading the signer's identity key: %w", err)
	}
	key, ok := parsed.(*ecdsa.PrivateKey)
	if !ok {
		return nil, nil, errors.New("the signer's identity key is not an ECDSA key")
	}

	spki, err = x509.MarshalPKIXPublicKey(key.Public())
	return key, spki, err
}

// Verify checks that the key e.Signer has endorsed k. The caller must know that key by its [SignerFingerprint].
func (e *Endorsement) Verify(k OfferedKey) error {
	parsed, err := x509.ParsePKIXPublicKey(e.Signer)
	if err != nil {
		return fmt.Errorf("reading the signer's identity key: %w", err)
	}

	key, ok := parsed.(*ecdsa.PublicKey)
	if !ok || !ecdsa.VerifyASN1(key, k.digest(), e.Signature) {
		return errors.New("the signer has not endorsed this key for this use")
	}
	return nil
}
