package token

import (
	"crypto"
	"crypto/mldsa"
	"crypto/sha256"
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// Mechanism is one mechanism in the form that miekg/pkcs11 takes.
func Mechanism(m uint, params any) []*pkcs11.Mechanism {
	return []*pkcs11.Mechanism{pkcs11.NewMechanism(m, params)}
}

// MechanismOf returns the module's number for the signing mechanism of an algorithm.
func (t *Token) MechanismOf(a *keyalg.Algorithm) uint {
	if a.Scheme == keyalg.SchemeMLDSA {
		return t.MLDSA().Sign
	}
	return a.MechanismID()
}

// SignMechanism returns the signing mechanism with its parameters (PKCS#11 §2.1, §2.3).
func (t *Token) SignMechanism(a *keyalg.Algorithm) []*pkcs11.Mechanism {
	if a.Scheme == keyalg.SchemePSS {
		h := pssHashes[a.Hash]
		return Mechanism(a.MechanismID(), pkcs11.NewPSSParams(h.mech, h.mgf, uint(a.Hash.Size())))
	}
	return Mechanism(t.MechanismOf(a), nil)
}

var pssHashes = map[crypto.Hash]struct{ mech, mgf uint }{
	crypto.SHA256: {pkcs11.CKM_SHA256, pkcs11.CKG_MGF1_SHA256},
	crypto.SHA384: {pkcs11.CKM_SHA384, pkcs11.CKG_MGF1_SHA384},
	crypto.SHA512: {pkcs11.CKM_SHA512, pkcs11.CKG_MGF1_SHA512},
}

// SigningKey is a key object with the mechanism by which it signs.
type SigningKey struct {
	Handle pkcs11.ObjectHandle
	Alg    *keyalg.Algorithm
	mech   []*pkcs11.Mechanism
	muOf   *mldsa.PublicKey // set if the mechanism takes μ, which depends on the public key
}

// NewSigningKey prepares the mechanism once, for all signatures of the key. pub may be nil for a secret key.
func (t *Token) NewSigningKey(h pkcs11.ObjectHandle, alg *keyalg.Algorithm, pub crypto.PublicKey) *SigningKey {
	k := &SigningKey{Handle: h, Alg: alg, mech: t.SignMechanism(alg)}
	if key, ok := pub.(*mldsa.PublicKey); ok && t.MLDSA().ExternalMu {
		k.muOf = key
	}
	return k
}

// Input returns the input of C_Sign for a digest.
func (k *SigningKey) Input(digest []byte) []byte {
	if k.muOf != nil {
		return externalMu(k.muOf, digest)
	}
	return k.Alg.SignInput(digest)
}

// Sign makes one signature in a session (PKCS#11 §5.11). A MAC is followed by the key's check value.
func (t *Token) Sign(session pkcs11.SessionHandle, k *SigningKey, digest []byte) ([]byte, error) {
	if err := t.Module.SignInit(session, k.mech, k.Handle); err != nil {
		return nil, err
	}

	sig, err := t.Module.Sign(session, k.Input(digest))
	if err != nil {
		return sig, err
	}
	if !k.Alg.Symmetric() {
		return sig, nil
	}

	if err := t.Module.SignInit(session, k.mech, k.Handle); err != nil {
		return nil, err
	}

	check, err := t.Module.Sign(session, keyalg.CheckText)
	return append(sig, check...), err
}

// MAC computes a MAC without the check value that Sign adds.
func (t *Token) MAC(session pkcs11.SessionHandle, k *SigningKey, message []byte) ([]byte, error) {
	if err := t.Module.SignInit(session, k.mech, k.Handle); err != nil {
		return nil, err
	}
	return t.Module.Sign(session, message)
}

// CheckValueOf has a key compute its check value.
func (t *Token) CheckValueOf(h pkcs11.ObjectHandle, alg *keyalg.Algorithm) (crypto.PublicKey, error) {
	mac, err := t.MAC(t.Session, t.NewSigningKey(h, alg, nil), keyalg.CheckText)
	switch {
	case err != nil:
		return nil, Classify("computing the check value", err)
	case alg.Scheme == keyalg.SchemeHMAC && len(mac) == sha256.Size:
		return keyalg.HMACCheck(mac), nil
	case alg.Scheme == keyalg.SchemeCMAC && len(mac) == keyalg.MACSize:
		return keyalg.CheckValue(mac), nil
	}
	return nil, fmt.Errorf("%s gave a MAC of %d bytes", alg.MechanismName(), len(mac))
}

// describeHMAC adds size and check value to the description of another program's HMAC key, so that it can be adopted.
func (t *Token) describeHMAC(h pkcs11.ObjectHandle, o *protocol.TokenObject, identify bool) error {
	alg, err := keyalg.ByName(keyalg.HMAC256)
	if err != nil {
		return err
	}
	if _, _, ours := protocol.ParseLabel(o.Label); ours || o.KeyType != "HMAC" {
		return nil
	}

	v, err := t.Attributes(h, pkcs11.CKA_VALUE_LEN)
	if err != nil {
		return err
	}
	o.Bits = 8 * int(nativeUint(v[pkcs11.CKA_VALUE_LEN]))

	// Computing the check value uses the key. So it is done only on request, and only for a key that could be adopted.
	if !identify {
		return nil
	}
	if adoptable := o.Bits >= 256 && t.CheckOnlyMAC(h, alg) == nil; !adoptable {
		return nil
	}

	// A key that refuses is still described, without a check value.
	check, err := t.CheckValueOf(h, alg)
	if err != nil {
		return nil
	}

	o.Found = "check value"
	o.SPKI, err = keyalg.MarshalPublic(check)
	return err
}

// PublicOf returns the public key of an object, or the check value of a secret key.
func (t *Token) PublicOf(h pkcs11.ObjectHandle, alg *keyalg.Algorithm) (crypto.PublicKey, error) {
	if alg.Symmetric() {
		return t.CheckValueOf(h, alg)
	}
	return t.PublicKey(h)
}

// CheckOnlyMAC refuses a secret key that can also encrypt or wrap, whatever its template asked for. Private keys pass, because
// they have neither attribute.
func (t *Token) CheckOnlyMAC(h pkcs11.ObjectHandle, alg *keyalg.Algorithm) error {
	if !alg.Symmetric() {
		return nil
	}

	v, err := t.Attributes(h, pkcs11.CKA_ENCRYPT, pkcs11.CKA_WRAP)
	if err != nil {
		return err
	}

	for a, value := range v {
		if len(value) != 1 || value[0] != 0 {
			return fmt.Errorf("attributes on the token are too weak: %s=true", AttributeNames[a])
		}
	}

	return nil
}
