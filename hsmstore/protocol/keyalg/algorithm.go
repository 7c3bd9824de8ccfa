// Package keyalg lists the algorithms that keys can have, and hashes, encodes and verifies for each. The server and the child
// processes share it, and it never sees a private key. Begin with [Algorithm] and [All]; mac.go explains how a secret key is
// identified without a public half.
package keyalg

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"
)

// An Algorithm is a kind of key together with the one way in which it signs: a
// key never has a choice of hash or padding.
type Algorithm struct {
	Name       string
	Scheme     Scheme
	Hash       crypto.Hash    // 0: the message itself is signed (Ed25519, ML-DSA, CMAC)
	Curve      elliptic.Curve // of ECDSA
	Bits       int            // modulus bits of RSA
	Identifier []byte         // AlgorithmIdentifier of its signatures, DER (RFC 5280 §4.1.1.2)
	Purpose    string         // of a [Special] one: the only purpose that it serves

	base *Algorithm // the common algorithm that a variant is derived from; nil for all others
}

// Scheme is how an algorithm signs.
type Scheme uint8

// SchemeECDSA and the following are the schemes.
const (
	SchemeECDSA  Scheme = iota + 1 // FIPS 186-5 §6
	SchemePKCS1                    // RSASSA-PKCS1-v1_5, RFC 8017 §8.2
	SchemePSS                      // RSASSA-PSS, RFC 8017 §8.1, salt as long as the hash
	SchemeEdDSA                    // Ed25519, RFC 8032 §5.1
	SchemeCMAC                     // AES-CMAC; see mac.go
	SchemeHMAC                     // HMAC-SHA-256; see special.go
	SchemeRawRSA                   // RSADP, RFC 8017 §5.1.2
	SchemeMLDSA                    // FIPS 204 §5.2; see mldsa.go
)

// AlgorithmIdentifiers: RFC 5758 §3.2 (ECDSA, parameters absent), RFC 4055 §5
// (RSA PKCS #1 v1.5, parameters NULL) and §3.1 (PSS), RFC 8410 §3 (Ed25519).
var (
	identECDSA256 = mustHex("300a06082a8648ce3d040302")
	identECDSA384 = mustHex("300a06082a8648ce3d040303")
	identECDSA512 = mustHex("300a06082a8648ce3d040304")
	identRSA256   = mustHex("300d06092a864886f70d01010b0500")
	identPSS256   = mustHex(
		"304106092a864886f70d01010a3034a00f300d06096086480165030402010500a11c301a06092a864886f70d010108300d0609608648016503" +
			"0402010500a203020120")
	identEd25519 = mustHex("300506032b6570")
)

// Ed25519 is the name of that algorithm.
const Ed25519 = "Ed25519"

// All is every common algorithm; variants.go derives further sizes and hashes from them. It must not be changed.
var All = []*Algorithm{
	{Name: "P-256", Scheme: SchemeECDSA, Hash: crypto.SHA256, Curve: elliptic.P256(), Identifier: identECDSA256},
	{Name: "P-384", Scheme: SchemeECDSA, Hash: crypto.SHA384, Curve: elliptic.P384(), Identifier: identECDSA384},
	{Name: "P-521", Scheme: SchemeECDSA, Hash: crypto.SHA512, Curve: elliptic.P521(), Identifier: identECDSA512},
	{Name: "RSA-2048", Scheme: SchemePKCS1, Hash: crypto.SHA256, Bits: 2048, Identifier: identRSA256},
	{Name: "RSA-3072", Scheme: SchemePKCS1, Hash: crypto.SHA256, Bits: 3072, Identifier: identRSA256},
	{Name: "RSA-4096", Scheme: SchemePKCS1, Hash: crypto.SHA256, Bits: 4096, Identifier: identRSA256},
	{Name: "RSA-PSS-2048", Scheme: SchemePSS, Hash: crypto.SHA256, Bits: 2048, Identifier: identPSS256},
	{Name: "RSA-PSS-3072", Scheme: SchemePSS, Hash: crypto.SHA256, Bits: 3072, Identifier: identPSS256},
	{Name: "RSA-PSS-4096", Scheme: SchemePSS, Hash: crypto.SHA256, Bits: 4096, Identifier: identPSS256},
	{Name: Ed25519, Scheme: SchemeEdDSA, Identifier: identEd25519},
	{Name: MLDSA44, Scheme: SchemeMLDSA, Identifier: identMLDSA44},
	{Name: MLDSA65, Scheme: SchemeMLDSA, Identifier: identMLDSA65},
	{Name: MLDSA87, Scheme: SchemeMLDSA, Identifier: identMLDSA87},
	{Name: AES256, Scheme: SchemeCMAC, Identifier: identAES},
}

// Names lists the names of the common algorithms.
func Names() []string {
	out := make([]string, len(All))
	for i, a := range All {
		out[i] = a.Name
	}
	return out
}

// ByName finds an algorithm. The error lists the names that exist.
func ByName(name string) (*Algorithm, error) {
	for _, a := range All {
		if a.Name == name {
			return a, nil
		}
	}

	for _, a := range slices.Concat(Special, Variants) {
		if a.Name == name {
			return a, nil
		}
	}

	if strings.HasSuffix(name, "-SHA1") || strings.HasSuffix(name, "-SHA224") {
		return nil, fmt.Errorf("algorithm %.64q: SHA-1 and SHA-224 only verify (chancery verify --key); sign with SHA-256 or longer", name)
	}

	return nil, fmt.Errorf("algorithm %.64q is unknown; allowed: %s", name, Choices())
}

// UsualName returns the default algorithm for a public key, or "" if it cannot be parsed. The key's size is not checked.
func UsualName(spki []byte, decrypts bool) string {
	public, _ := ParsePublic(spki) // nil if it is none
	switch k := public.(type) {
	case *ecdsa.PublicKey:
		return k.Params().Name
	case KoblitzKey:
		return Secp256k1
	case ed25519.PublicKey:
		return Ed25519
	case *mldsa.PublicKey:
		return k.Parameters().String()
	case *rsa.PublicKey:
		if decrypts {
			return fmt.Sprint("RSA-OAEP-", k.N.BitLen())
		}
		return fmt.Sprint("RSA-", k.N.BitLen())
	}

	return ""
}

// Matches reports whether a public key fits the algorithm. An RSA key fits several, because its public half does not show which
// padding and hash were fixed when it was generated.
func (a *Algorithm) Matches(pub crypto.PublicKey) bool {
	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		return a.Scheme == SchemeECDSA && a.Curve == k.Curve
	case *rsa.PublicKey:
		return a.Bits == k.N.BitLen()
	case ed25519.PublicKey:
		return a.Scheme == SchemeEdDSA
	case *mldsa.PublicKey:
		return a.Name == k.Parameters().String()
	case CheckValue:
		return a.Scheme == SchemeCMAC
	case HMACCheck:
		return a.Scheme == SchemeHMAC
	case KoblitzKey:
		return a.Name == Secp256k1
	}

	return false
}

// Digest hashes a whole message the way the algorithm does; Ed25519, ML-DSA and CMAC take
// the message as it is.
func (a *Algorithm) Digest(message []byte) []byte {
	switch a.Hash {
	case crypto.SHA256:
		d := sha256.Sum256(message)
		return d[:]
	case crypto.SHA384:
		d := sha512.Sum384(message)
		return d[:]
	case crypto.SHA512:
		d := sha512.Sum512(message)
		return d[:]
	}

	return message
}

// Verify checks a signature over the digest of a message with the pinned key.
func (a *Algorithm) Verify(pub crypto.PublicKey, digest, sig []byte) bool {
	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		return ecdsa.VerifyASN1(k, digest, sig)
	case *rsa.PublicKey:
		if a.Scheme == SchemeRawRSA {
			return verifyRaw(k, a.rawInput(digest), sig)
		}
		if a.Scheme == SchemePSS {
			return rsa.VerifyPSS(k, a.Hash, digest, sig, &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: a.Hash}) == nil
		}
		return rsa.VerifyPKCS1v15(k, a.Hash, digest, sig) == nil
	case ed25519.PublicKey:
		return ed25519.Verify(k, digest, sig)
	case *mldsa.PublicKey:
		return mldsa.Verify(k, digest, sig, nil) == nil
	case CheckValue:
		return k.verifyMAC(sig)
	case HMACCheck:
		return k.verifyMAC(sig)
	case KoblitzKey:
		return k.verify(digest, sig)
	}

	return false
}

// Mechanism numbers (PKCS#11 v3.0, pkcs11t.h). They are spelled out because the server imports no PKCS#11 library.
const (
	mechRSAPKCS           = 0x0001
	mechRSAPKCSPSS        = 0x000D
	mechECDSA             = 0x1041
	MechEdwardsKeyPairGen = 0x1055
	MechEdDSA             = 0x1057
	MechAESCMAC           = 0x108A
	mechSHA256HMAC        = 0x0251
	mechRSAX509           = 0x0003
)

// Key types (CKK_ in pkcs11t.h).
const (
	KeyTypeRSA     = 0x00
	KeyTypeEC      = 0x03
	KeyTypeAES     = 0x1F
	KeyTypeGeneric = 0x10
	KeyTypeEdwards = 0x40
)

// MechanismID returns the CKM_ number of the signing mechanism.
func (a *Algorithm) MechanismID() uint {
	return [...]uint{
		SchemeECDSA:  mechECDSA,
		SchemePKCS1:  mechRSAPKCS,
		SchemePSS:    mechRSAPKCSPSS,
		SchemeEdDSA:  MechEdDSA,
		SchemeCMAC:   MechAESCMAC,
		SchemeHMAC:   mechSHA256HMAC,
		SchemeRawRSA: mechRSAX509,
		SchemeMLDSA:  MechMLDSA,
	}[a.Scheme]
}

// MechanismName is its name in the standard.
func (a *Algorithm) MechanismName() string {
	return [...]string{
		SchemeECDSA:  "CKM_ECDSA",
		SchemePKCS1:  "CKM_RSA_PKCS",
		SchemePSS:    "CKM_RSA_PKCS_PSS",
		SchemeEdDSA:  "CKM_EDDSA",
		SchemeCMAC:   "CKM_AES_CMAC",
		SchemeHMAC:   "CKM_SHA256_HMAC",
		SchemeRawRSA: "CKM_RSA_X_509",
		SchemeMLDSA:  "CKM_ML_DSA",
	}[a.Scheme]
}

// digestInfos are the prefixes that precede a digest under PKCS #1 v1.5 (RFC 8017 §9.2).
var digestInfos = map[crypto.Hash][]byte{
	crypto.SHA256: mustHex("3031300d060960864801650304020105000420"),
	crypto.SHA384: mustHex("3041300d060960864801650304020205000430"),
	crypto.SHA512: mustHex("3051300d060960864801650304020305000440"),
}

// SignInput returns the input of C_Sign for a digest.
func (a *Algorithm) SignInput(digest []byte) []byte {
	switch {
	case a.Scheme == SchemeRawRSA:
		return a.rawInput(digest)
	case a.Scheme == SchemePKCS1:
		return slices.Concat(digestInfos[a.Hash], digest)
	case a.Scheme == SchemeECDSA && a.base != nil:
		// A variant's digest can be longer than the curve. Only its leftmost bits count (FIPS 186-5 §6.4.1), and a device may
		// refuse more.
		return digest[:min(len(digest), (a.Curve.Params().BitSize+7)/8)]
	}
	return digest
}

// EncodeSignature turns what C_Sign returned into the form in which signatures are used: ECDSA as ASN.1 (RFC 3279 §2.2.3)
// instead of the two halves of PKCS#11 §2.3.1.
func (a *Algorithm) EncodeSignature(raw []byte) ([]byte, error) {
	if a.Scheme != SchemeECDSA {
		return raw, nil
	}

	n := (a.Curve.Params().BitSize + 7) / 8
	if len(raw) != 2*n {
		return nil, fmt.Errorf("ECDSA signature of %d bytes, %d expected", len(raw), 2*n)
	}

	s := new(big.Int).SetBytes(raw[n:])
	if a.Name == Secp256k1 {
		// Both s and N-s are valid, but blockchains accept only the lower one (BIP 146, EIP-2).
		if other := new(big.Int).Sub(a.Curve.Params().N, s); other.Cmp(s) < 0 {
			s = other
		}
	}

	var b cryptobyte.Builder
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1BigInt(new(big.Int).SetBytes(raw[:n]))
		b.AddASN1BigInt(s)
	})
	return b.Bytes()
}

// SignatureR returns the r of an ECDSA signature in ASN.1, by which a repeated nonce is detected. ok is false for other schemes.
func (a *Algorithm) SignatureR(sig []byte) (r []byte, ok bool) {
	if a.Scheme != SchemeECDSA {
		return nil, false
	}
	in := cryptobyte.String(sig)
	var seq cryptobyte.String
	ok = in.ReadASN1(&seq, cbasn1.SEQUENCE) && seq.ReadASN1Integer(&r)
	return r, ok
}

// ParseSPKI parses a pinned public key or check value, which must be of the named algorithm and in its canonical encoding.
func ParseSPKI(spki []byte, name string) (crypto.PublicKey, *Algorithm, error) {
	alg, err := ByName(name)
	if err != nil {
		return nil, nil, err
	}
	if alg.Scheme == SchemeCMAC {
		v, err := parseCheckValue(spki)
		return v, alg, err
	}

	pub, err := ParsePublic(spki)
	if err != nil {
		return nil, nil, fmt.Errorf("public key is not a SubjectPublicKeyInfo: %w", err)
	}
	if !alg.Matches(pub) {
		return nil, nil, fmt.Errorf("public key %T is not of algorithm %s", pub, name)
	}

	// Keys are identified by the hash of their SPKI, so one key must not have two encodings.
	again, err := MarshalPublic(pub)
	canonical := err == nil && string(again) == string(spki)
	if !canonical {
		return nil, nil, fmt.Errorf("public key is not in its DER encoding")
	}

	return pub, alg, nil
}

// Edwards25519 is the CKA_EC_PARAMS of Ed25519: its name as a PrintableString, which SoftHSM requires (PKCS#11 v3.0 §2.3.5
// allows it besides the OID).
var Edwards25519 = append([]byte{0x13, 12}, "edwards25519"...)

// Edwards25519OID is the other form of it, which RFC 8410 §3 gives.
var Edwards25519OID = []byte{0x06, 3, 0x2b, 0x65, 0x70}

// ECParams returns the CKA_EC_PARAMS of a curve: its OID in DER (PKCS#11 §2.3.3).
func (a *Algorithm) ECParams() []byte {
	if a.Scheme == SchemeEdDSA {
		return Edwards25519
	}
	if a.Name == Secp256k1 {
		return KoblitzParams
	}

	oid := map[string]asn1.ObjectIdentifier{
		"P-256": {1, 2, 840, 10045, 3, 1, 7},
		"P-384": {1, 3, 132, 0, 34},
		"P-521": {1, 3, 132, 0, 35},
	}[a.Common().Name]

	b, err := asn1.Marshal(oid)
	if err != nil {
		panic("hsmstore: curve without an OID: " + a.Name)
	}

	return b
}

// ECPoint returns the CKA_EC_POINT of a public key: the point in an OCTET STRING (PKCS#11 §2.3.3).
func ECPoint(pub crypto.PublicKey) ([]byte, error) {
	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		point, err := k.Bytes()
		if err != nil {
			return nil, fmt.Errorf("encoding an EC point: %w", err)
		}
		return asn1.Marshal(point)
	case ed25519.PublicKey:
		return asn1.Marshal([]byte(k))
	case KoblitzKey:
		return asn1.Marshal(k[:])
	}

	return nil, fmt.Errorf("a %T has no point", pub)
}

// PublicExponent is 65537, the only exponent that is accepted.
var PublicExponent = []byte{1, 0, 1}

func mustHex(s string) []byte {
	b, err := hex.DecodeString(s)
	if err != nil {
		panic(err)
	}
	return b
}

// Probe is the algorithm of every probe key.
const Probe = "P-256"

// KeyTypeOf returns the CKK_ number of a public key or check value.
func KeyTypeOf(pub crypto.PublicKey) uint {
	switch pub.(type) {
	case *rsa.PublicKey:
		return KeyTypeRSA
	case ed25519.PublicKey:
		return KeyTypeEdwards
	case *mldsa.PublicKey:
		return KeyTypeMLDSA
	case CheckValue:
		return KeyTypeAES
	case HMACCheck:
		return KeyTypeGeneric
	}

	return KeyTypeEC
}

// HasEdwards reports whether a module lists what Ed25519 keys need. A module that needs weak_unwrap is not relied on for such keys.
func HasEdwards(mechanisms []uint, weak bool) bool {
	listed := slices.Contains(mechanisms, MechEdDSA) && slices.Contains(mechanisms, MechEdwardsKeyPairGen)
	return listed && !weak
}
