package keyalg

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"filippo.io/bigmod"
	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	koblitz "github.com/decred/dcrd/dcrec/secp256k1/v4/ecdsa"

	"chancery/internal/phrase"
)

// Names of special algorithms.
const (
	HMAC256   = "HMAC-256"
	Secp256k1 = "secp256k1"
)

// Special are the algorithms that serve one purpose each. A CA needs none of them, so a device is tested for them only on
// request. HMAC-256 is the exception to both: it also serves the purpose secret, on devices without CMAC. The list must not be changed.
//
// Keys for decrypt and envelope do raw RSA, as a signature by CKM_RSA_X_509, and the padding is removed outside the HSM. That has
// three benefits. They need no CKA_DECRYPT, which would also decrypt wrapped keys. Their result can be verified before it is used
// (promise P2). And a bad ciphertext causes no error in the module, which would end the worker.
var Special = []*Algorithm{
	{Name: HMAC256, Scheme: SchemeHMAC, Identifier: mustHex("300a06082a864886f70d0209"), Purpose: "sealing"},
	//nolint:staticcheck // ecdsa.PublicKey needs an elliptic.Curve
	{Name: Secp256k1, Scheme: SchemeECDSA, Hash: crypto.SHA256, Curve: secp256k1.S256(), Identifier: identECDSA256, Purpose: "digest"},
	{Name: "RSA-OAEP-2048", Scheme: SchemeRawRSA, Hash: crypto.SHA256, Bits: 2048, Identifier: identOAEP, Purpose: "decrypt"},
	{Name: "RSA-OAEP-3072", Scheme: SchemeRawRSA, Hash: crypto.SHA256, Bits: 3072, Identifier: identOAEP, Purpose: "decrypt"},
	{Name: "RSA-OAEP-4096", Scheme: SchemeRawRSA, Hash: crypto.SHA256, Bits: 4096, Identifier: identOAEP, Purpose: "decrypt"},
}

var identOAEP = mustHex("300d06092a864886f70d0101073000") // RFC 4055 §4.1

// CheckPurpose refuses a special algorithm or ML-DSA for another purpose than its own, and any other algorithm for the purposes "sealing"
// and "decryption".
func CheckPurpose(name, purpose string) error {
	var fitting []string
	for _, a := range Special {
		forEnvelope := a.Scheme == SchemeRawRSA && purpose == "envelope"
		serves := a.Purpose == purpose || forEnvelope
		replacesCMAC := a.Name == HMAC256 && purpose == "secret"
		allowed := serves || replacesCMAC
		if a.Name == name && !allowed {
			return fmt.Errorf("algorithm %s is only for the purpose %s", name, a.Purpose)
		}

		// secp256k1 is only one choice for the purpose digest. The purposes of the other special algorithms allow no common algorithm.
		if serves && a.Scheme != SchemeECDSA {
			fitting = append(fitting, a.Name)
		}
	}

	if fitting != nil && !slices.Contains(fitting, name) {
		return phrase.Errorf("algorithm %.64s cannot serve the purpose %s; allowed: %s", name, purpose, strings.Join(fitting, ", "))
	}

	return checkMLDSAPurpose(name, purpose)
}

// Symmetric reports whether keys of the algorithm are secret keys, with a check value in place of a public half.
func (a *Algorithm) Symmetric() bool { return a.Scheme == SchemeCMAC || a.Scheme == SchemeHMAC }

// HMACCheck is the check value of an HMAC key: the first half of its HMAC of [CheckText].
type HMACCheck [MACSize]byte

// Equal is as for the standard library's public keys.
func (v HMACCheck) Equal(o crypto.PublicKey) bool { return o == v }

// verifyMAC reports whether an HMAC is followed by this key's HMAC of [CheckText].
func (v HMACCheck) verifyMAC(sig []byte) bool {
	return len(sig) == 2*sha256.Size && subtle.ConstantTimeCompare(sig[sha256.Size:][:MACSize], v[:]) == 1
}

// CheckValueIn returns the check value that a secret key has in the place of a public key; nil for other keys.
func CheckValueIn(spki []byte, algorithm string) []byte {
	public, _, err := ParseSPKI(spki, algorithm)
	if err != nil {
		return nil
	}

	switch v := public.(type) {
	case HMACCheck:
		return v[:]
	case CheckValue:
		return v[:]
	}

	return nil
}

// KoblitzKey is a public key on secp256k1 as an uncompressed point. The standard library does not know that curve.
type KoblitzKey [65]byte

// Equal is as for the standard library's public keys.
func (k KoblitzKey) Equal(o crypto.PublicKey) bool { return o == k }

func (k KoblitzKey) verify(digest, der []byte) bool {
	key, err := secp256k1.ParsePubKey(k[:])
	if err != nil {
		return false
	}
	sig, err := koblitz.ParseDERSignature(der)
	return err == nil && sig.Verify(digest, key)
}

// ParseKoblitz reads an uncompressed point on secp256k1.
func ParseKoblitz(point []byte) (crypto.PublicKey, error) {
	_, err := secp256k1.ParsePubKey(point)
	isUncompressedPoint := err == nil && point[0] == 4
	if !isUncompressedPoint {
		return nil, errors.New("it is not an uncompressed point on secp256k1")
	}
	return KoblitzKey(point), nil
}

// KoblitzParams is the CKA_EC_PARAMS of secp256k1 (SEC 2 §A.2).
var KoblitzParams = mustHex("06052b8104000a")

// What precedes the value in a SubjectPublicKeyInfo: for id-hmacWithSHA256 (RFC 4231 §3.1), and for an EC key on secp256k1.
var (
	hmacInfo    = mustHex("301f300a06082a864886f70d0209031100")
	koblitzInfo = mustHex("3056301006072a8648ce3d020106052b8104000a034200")
)

// MarshalPublic encodes any public key or check value of this package as a SubjectPublicKeyInfo.
func MarshalPublic(pub crypto.PublicKey) ([]byte, error) {
	switch k := pub.(type) {
	case CheckValue:
		return k.Marshal(), nil
	case HMACCheck:
		return slices.Concat(hmacInfo, k[:]), nil
	case KoblitzKey:
		return slices.Concat(koblitzInfo, k[:]), nil
	}
	return x509.MarshalPKIXPublicKey(pub)
}

// ParsePublic is x509.ParsePKIXPublicKey, also for the special algorithms.
func ParsePublic(spki []byte) (crypto.PublicKey, error) {
	if value, ok := bytes.CutPrefix(spki, hmacInfo); ok && len(value) == MACSize {
		return HMACCheck(value), nil
	}
	if point, ok := bytes.CutPrefix(spki, koblitzInfo); ok {
		return ParseKoblitz(point)
	}
	return x509.ParsePKIXPublicKey(spki)
}

// rawInput returns the input of a raw RSA operation. A ciphertext is passed as it is. An input of 32 bytes is the digest of a key
// proof, and is padded as in RFC 8017 §9.2.
func (a *Algorithm) rawInput(digest []byte) []byte {
	if len(digest) != sha256.Size {
		return digest
	}
	info := slices.Concat([]byte{0}, digestInfos[crypto.SHA256], digest)
	return slices.Concat([]byte{0, 1}, bytes.Repeat([]byte{0xff}, a.Bits/8-2-len(info)), info)
}

// verifyRaw reports whether result encrypts to input. It takes constant time, because result is a padded plaintext.
func verifyRaw(key *rsa.PublicKey, input, result []byte) bool {
	n, err := bigmod.NewModulus(key.N.Bytes())
	if err != nil {
		return false
	}
	if len(result) != key.Size() {
		return false
	}

	m, err := bigmod.NewNat().SetBytes(result, n)
	if err != nil {
		return false
	}

	// The time of ExpShortVarTime depends only on the exponent, which is public.
	return bytes.Equal(bigmod.NewNat().ExpShortVarTime(m, uint(key.E), n).Bytes(n), input)
}
