package certprofile

import (
	"crypto"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/rsa"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"sync"

	"filippo.io/edwards25519"

	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// KeyAlgorithm names a public key's kind and size, e.g. "P-256", "RSA-2048".
type KeyAlgorithm string

func algorithmOf(pub crypto.PublicKey) KeyAlgorithm {
	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		return KeyAlgorithm(k.Curve.Params().Name)
	case *rsa.PublicKey:
		return KeyAlgorithm(fmt.Sprintf("RSA-%d", k.N.BitLen()))
	case *mldsa.PublicKey:
		return KeyAlgorithm(k.Parameters().String())
	case ed25519.PublicKey:
		return "Ed25519"
	case *ecdh.PublicKey:
		return "X25519"
	}

	return "of an unknown kind"
}

// CheckKey refuses public keys that are weak or that the profile does not allow. The
// field names where the key came from.
func CheckKey(field string, pub crypto.PublicKey, allowed []KeyAlgorithm) error {
	alg := algorithmOf(pub)
	if !slices.Contains(allowed, alg) {
		return refusal.New(refusal.BadPublicKey, field, "the key is %s; this profile allows %v", alg, allowed)
	}

	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		return CheckPoint(field, k)
	case *rsa.PublicKey:
		return checkRSA(field, k)
	case ed25519.PublicKey:
		return checkEdwards(field, k)
	case *mldsa.PublicKey:
		// The key is the seed ρ, of 32 bytes, followed by the vector t1 (FIPS 204 §7.2).
		if t1 := k.Bytes()[32:]; slices.Max(t1) == 0 {
			return refusal.New(refusal.BadPublicKey, field, "anyone can sign for this key; generate a new key with other software")
		}
	}

	return nil
}

// checkEdwards refuses the points of small order, for which anyone can sign.
func checkEdwards(field string, k ed25519.PublicKey) error {
	point, err := new(edwards25519.Point).SetBytes(k)
	if err != nil {
		return refusal.New(refusal.BadPublicKey, field, "the public point is not on its curve (SP 800-56A §5.6.2.3.3)")
	}
	if point.MultByCofactor(point).Equal(edwards25519.NewIdentityPoint()) == 1 {
		return refusal.New(refusal.BadPublicKey, field,
			"the private key is so small that anyone can find it; generate a new key with other software")
	}
	return nil
}

// CheckPoint refuses a weak ECDSA key.
func CheckPoint(field string, k *ecdsa.PublicKey) error {
	switch k.Curve {
	case elliptic.P256(), elliptic.P384(), elliptic.P521():
	default:
		return refusal.New(refusal.BadPublicKey, field, "the curve is not P-256, P-384 or P-521")
	}

	// Encoding fails for a point that is not on the curve, and for the point at infinity.
	point, err := k.Bytes()
	if err != nil {
		return refusal.New(refusal.BadPublicKey, field, "the public point is not on its curve (SP 800-56A §5.6.2.3.3)")
	}
	if hasSmallKey(k, point) {
		return refusal.New(refusal.BadPublicKey, field,
			"the private key is so small that anyone can find it; generate a new key with other software")
	}

	return nil
}

// smallPrimes is the product of the odd primes below 752: no sound modulus shares a factor with it.
var smallPrimes = sync.OnceValue(func() *big.Int {
	p := big.NewInt(1)
	for n := int64(3); n < 752; n += 2 {
		if big.NewInt(n).ProbablyPrime(0) {
			p.Mul(p, big.NewInt(n))
		}
	}
	return p
})

func hasSmallFactor(n *big.Int) bool {
	return new(big.Int).GCD(nil, nil, n, smallPrimes()).Cmp(big.NewInt(1)) != 0
}

// fermatRounds is enough to find factors that are closer together than about 2^(bits/4) (CVE-2022-26320).
const fermatRounds = 100

func checkRSA(field string, k *rsa.PublicKey) error {
	bad := func(why string) error { return refusal.New(refusal.BadPublicKey, field, "%s", phrase.Message(why)) }
	if k.E < 65537 || k.E&1 == 0 {
		return bad("the RSA exponent must be odd and at least 65537")
	}
	if k.N.Bit(0) == 0 || hasSmallFactor(k.N) {
		return bad("the RSA modulus has a small factor; generate a new key")
	}

	if hasClosePrimes(k.N) {
		return bad("the RSA primes are too close together; generate a new key")
	}
	if hasROCAFingerprint(k.N) {
		return bad("the RSA key has the ROCA fingerprint (CVE-2017-15361); generate a new key with different firmware")
	}

	return nil
}

// hasClosePrimes tries Fermat's factorization: it reports whether n = a² - b² for an a close to √n.
func hasClosePrimes(n *big.Int) bool {
	a := new(big.Int).Sqrt(n)
	b2 := new(big.Int)
	one := big.NewInt(1)
	if b2.Mul(a, a).Cmp(n) == 0 {
		return true
	}

	for range fermatRounds {
		a.Add(a, one)
		b2.Sub(b2.Mul(a, a), n)
		if isSquare(b2) {
			return true
		}
	}

	return false
}

// isSquare reports whether n ≥ 0 is a square. Squares are 0, 1, 4, 9, 16, 17, 25, 33, 36, 41, 49 or 57 modulo 64, which avoids
// the square root for most numbers.
func isSquare(n *big.Int) bool {
	const residues = 1<<0 | 1<<1 | 1<<4 | 1<<9 | 1<<16 | 1<<17 | 1<<25 | 1<<33 | 1<<36 | 1<<41 | 1<<49 | 1<<57
	low := n.Bit(0) | n.Bit(1)<<1 | n.Bit(2)<<2 | n.Bit(3)<<3 | n.Bit(4)<<4 | n.Bit(5)<<5
	if residues>>low&1 == 0 {
		return false
	}
	root := new(big.Int).Sqrt(n)
	return root.Mul(root, root).Cmp(n) == 0
}

// hasROCAFingerprint reports whether N is a power of 65537 modulo each of many small primes, as all
// keys of the flawed library are, and about one in 2^27 others (Nemec et al., CCS 2017).
func hasROCAFingerprint(n *big.Int) bool {
	for _, p := range []int64{
		3, 5, 7, 11, 13, 17, 19, 23, 29, 31, 37, 41, 43, 47, 53, 59, 61, 67, 71, 73, 79, 83, 89, 97, 101, 103, 107, 109, 113, 127, 131, 137,
		139, 149, 151, 157, 163, 167,
	} {
		if !isPowerOf65537(new(big.Int).Mod(n, big.NewInt(p)).Int64(), p) {
			return false
		}
	}

	return true
}

// isPowerOf65537 reports whether r is a power of 65537 modulo the prime p.
func isPowerOf65537(r, p int64) bool {
	power := int64(1)
	for range p {
		if power == r {
			return true
		}
		power = power * 65537 % p
	}
	return false
}

// PublicKeyBits returns the BIT STRING of a SubjectPublicKeyInfo (RFC 5280 §4.1.2.7).
func PublicKeyBits(spki []byte) ([]byte, error) {
	var s struct {
		Algorithm asn1.RawValue
		Key       asn1.BitString
	}
	if !unmarshalsExactly(spki, &s) {
		return nil, errors.New("no SubjectPublicKeyInfo")
	}
	return s.Key.Bytes, nil
}

// CheckAlgorithm refuses an HSM key algorithm that the named profile does not certify.
func (s *Spec) CheckAlgorithm(profile, algorithm string) error {
	key, _, _ := strings.Cut(algorithm, "-SHA")
	if !s.AllowsKey(strings.Replace(key, "RSA-PSS-", "RSA-", 1)) {
		return refusal.New(refusal.BadPublicKey, "algorithm",
			"algorithm %s: the profile %s certifies %v only, and without a certificate the key signs nothing; choose one of these, "+
				"or change the profile first", algorithm, profile, s.Keys)
	}
	return nil
}

// AllowsKey reports whether the profile certifies a type of key, such as P-384.
func (s *Spec) AllowsKey(kind string) bool { return slices.Contains(s.Keys, KeyAlgorithm(kind)) }
