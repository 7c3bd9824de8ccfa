package token

import (
	"cmp"
	"crypto"
	"crypto/mldsa"
	"crypto/sha3"
	"errors"
	"fmt"
	"slices"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol/keyalg"
)

// MLDSA returns the numbers under which the module implements ML-DSA, if it does.
func (t *Token) MLDSA() *device.MLDSA { return cmp.Or(t.OwnMLDSA, device.StandardMLDSA) }

// unlistedMLDSA returns the parameter sets of ML-DSA that the module does not offer. Most modules offer none, and older profiles do
// not say so.
func (t *Token) unlistedMLDSA() (out []string) {
	list, err := t.Module.GetMechanismList(t.Slot)
	if err != nil {
		return nil
	}
	if !t.MLDSA().ListedIn(MechanismNumbers(list)) {
		return keyalg.MLDSA
	}

	// Sizes are public key sizes in bytes (PKCS#11 v3.2 §6.67.4); other numbers are in another unit and say nothing.
	sizes := []uint{mldsa.MLDSA44PublicKeySize, mldsa.MLDSA65PublicKeySize, mldsa.MLDSA87PublicKeySize}
	info, err := t.Module.GetMechanismInfo(t.Slot, Mechanism(t.MLDSA().Generate, nil))
	if err != nil {
		return nil
	}
	if !slices.Contains(sizes, info.MinKeySize) || !slices.Contains(sizes, info.MaxKeySize) {
		return nil
	}

	for i, size := range sizes {
		if size < info.MinKeySize || size > info.MaxKeySize {
			out = append(out, keyalg.MLDSA[i])
		}
	}

	return out
}

// standardKeyType returns an object's CKA_KEY_TYPE, or the standard type for an ML-DSA key with a vendor's numbers. Such a key is known by
// its parameter set, which no other key has, so the vendor's number for the type is not needed.
func (t *Token) standardKeyType(h pkcs11.ObjectHandle, value []byte) (uint, error) {
	keyType := nativeUint(value)
	if t.OwnMLDSA == nil || keyType < pkcs11.CKK_VENDOR_DEFINED {
		return keyType, nil
	}

	v, err := t.Attributes(h, t.OwnMLDSA.ParameterSet)
	if len(v[t.OwnMLDSA.ParameterSet]) > 0 {
		keyType = keyalg.KeyTypeMLDSA
	}
	return keyType, err
}

// mldsaPublicKey reads a public key object. In a private one, CKA_VALUE is the secret (PKCS#11 v3.2 §6.67.3), so it is never asked for.
func (t *Token) mldsaPublicKey(h pkcs11.ObjectHandle) (crypto.PublicKey, error) {
	as, err := t.getAttributeValue(h, pkcs11.CKA_CLASS)
	if err != nil {
		return nil, err
	}
	if nativeUint(as[0].Value) != pkcs11.CKO_PUBLIC_KEY {
		return nil, errors.New("an ML-DSA private key does not show its public half")
	}

	attribute := cmp.Or(t.MLDSA().PublicKey, pkcs11.CKA_VALUE)
	v, err := t.Attributes(h, attribute)
	if err != nil {
		return nil, err
	}
	if len(v[attribute]) == 0 {
		return nil, fmt.Errorf("the module does not show an ML-DSA public key in attribute %#x; "+
			"ask its vendor which one has it, and write that number as mldsa.public_key", attribute)
	}

	// The standard has the bare key there. CKA_PUBLIC_KEY_INFO has a SubjectPublicKeyInfo.
	if parsed, err := keyalg.ParsePublic(v[attribute]); err == nil {
		return parsed, nil
	}
	return keyalg.ParseMLDSA(v[attribute])
}

// muSize is the length in bytes of μ, and of the hash of the public key that it begins with (FIPS 204 §6.2).
const muSize = 64

// externalMu returns what ML-DSA signs for a message with an empty context (FIPS 204, algorithms 2 and 7). The signature is the same
// as if the HSM had been given the message, however long that is.
func externalMu(pub *mldsa.PublicKey, message []byte) []byte {
	const pure, contextLength = 0, 0
	return sha3.SumSHAKE256(slices.Concat(sha3.SumSHAKE256(pub.Bytes(), muSize), []byte{pure, contextLength}, message), muSize)
}
