package ceremony

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"

	"github.com/cloudflare/circl/sign"
	"github.com/cloudflare/circl/sign/mldsa/mldsa44"
	"github.com/cloudflare/circl/sign/mldsa/mldsa65"
	"github.com/cloudflare/circl/sign/mldsa/mldsa87"
	"github.com/decred/dcrd/dcrec/secp256k1/v4"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/keywrap"
)

// softKey is a throwaway key that this process has generated, for the trial of an import.
type softKey struct {
	encoded []byte           // PKCS #8, or the bytes of a secret key
	public  crypto.PublicKey // of a secret key, an empty check value, which only gives its type
	form    string           // begins the reason for a refusal, where the key could be written in other forms
}

// newSoftKey generates a key. wrappedLength is the length of the real key under AES key wrap, which shows the form of an ML-DSA key.
func newSoftKey(alg *keyalg.Algorithm, wrappedLength int) (softKey, error) {
	var key crypto.Signer
	var err error
	switch {
	case alg.Scheme == keyalg.SchemeCMAC:
		return softKey{encoded: randomSecret(), public: keyalg.CheckValue{}}, nil
	case alg.Scheme == keyalg.SchemeHMAC:
		return softKey{encoded: randomSecret(), public: keyalg.HMACCheck{}}, nil
	case alg.Scheme == keyalg.SchemeMLDSA:
		return newSoftMLDSA(alg, wrappedLength)
	case alg.Name == keyalg.Secp256k1:
		return newSoftKoblitz()
	case alg.Scheme == keyalg.SchemeECDSA:
		key, err = ecdsa.GenerateKey(alg.Curve, rand.Reader)
	default:
		key, err = rsa.GenerateKey(rand.Reader, alg.Bits)
	}
	if err != nil {
		return softKey{}, err
	}

	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	return softKey{encoded: encoded, public: key.Public()}, err
}

// randomSecret returns a key of 256 bits.
func randomSecret() []byte {
	key := make([]byte, 32)
	rand.Read(key)
	return key
}

// marshalPKCS8 returns a PrivateKeyInfo (RFC 5958 §2), for the keys that crypto/x509 does not write. algorithm is DER, and key is
// encoded as by asn1.Marshal.
func marshalPKCS8(algorithm []byte, key any) ([]byte, error) {
	inner, err := asn1.Marshal(key)
	if err != nil {
		return nil, err
	}

	return asn1.Marshal(struct {
		Version   int
		Algorithm asn1.RawValue
		Key       []byte
	}{Algorithm: asn1.RawValue{FullBytes: algorithm}, Key: inner})
}

// oidECPublicKey is id-ecPublicKey (RFC 5480 §2.1.1).
var oidECPublicKey = asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}

// newSoftKoblitz generates a key on secp256k1, as an ECPrivateKey (RFC 5915 §3).
func newSoftKoblitz() (softKey, error) {
	key, err := secp256k1.GeneratePrivateKey()
	if err != nil {
		return softKey{}, err
	}

	curve := asn1.RawValue{FullBytes: keyalg.KoblitzParams}
	algorithm, err := asn1.Marshal(pkix.AlgorithmIdentifier{Algorithm: oidECPublicKey, Parameters: curve})
	if err != nil {
		return softKey{}, err
	}

	point := key.PubKey().SerializeUncompressed()
	encoded, err := marshalPKCS8(algorithm, struct {
		Version int
		Scalar  []byte
		Point   asn1.BitString `asn1:"explicit,tag:1"`
	}{1, key.Serialize(), asn1.BitString{Bytes: point, BitLength: 8 * len(point)}})
	return softKey{encoded: encoded, public: keyalg.KoblitzKey(point)}, err
}

// mldsaSchemes can write the expanded form of a key, which crypto/mldsa does not show.
var mldsaSchemes = map[string]sign.Scheme{
	keyalg.MLDSA44: mldsa44.Scheme(), keyalg.MLDSA65: mldsa65.Scheme(), keyalg.MLDSA87: mldsa87.Scheme(),
}

// newSoftMLDSA generates a key in the form of RFC 9881 §6 that the real key has, because a module may take only some of the three.
func newSoftMLDSA(alg *keyalg.Algorithm, wrappedLength int) (softKey, error) {
	seed := make([]byte, mldsa.PrivateKeySize)
	rand.Read(seed)
	public, private := mldsaSchemes[alg.Name].DeriveKey(seed)

	value, err := public.MarshalBinary()
	if err != nil {
		return softKey{}, err
	}
	expanded, err := private.MarshalBinary()
	if err != nil {
		return softKey{}, err
	}

	var key softKey
	if key.public, err = keyalg.ParseMLDSA(value); err != nil {
		return softKey{}, err
	}

	// The forms go from the longest to the shortest, and the first form that the real key has room for is taken.
	for _, form := range []struct {
		name string
		key  any
	}{
		{"seed and expanded key", struct{ Seed, Expanded []byte }{seed, expanded}},
		{"expanded key only", expanded},
		{"seed only", asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 0, Bytes: seed}},
	} {
		key.form = fmt.Sprintf("in the form of this blob (%s), ", form.name)
		if key.encoded, err = marshalPKCS8(alg.Identifier, form.key); err != nil {
			return softKey{}, err
		}
		if keywrap.Size(len(key.encoded)) <= wrappedLength {
			break
		}
	}

	return key, nil
}
