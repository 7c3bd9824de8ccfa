package keyops

import (
	"crypto"
	"crypto/mldsa"
	"crypto/rsa"
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
)

// Keys are replicated by a "reverse KEK". The key-encryption key (KEK) is generated at the target with a CKA_UNWRAP_TEMPLATE, so
// that not even the holder of the target's PIN can unwrap a copy with weaker attributes. If the source generated the KEK, that
// person could unwrap the KEK without a template, and then read the copy.
//
//	source SO    generates an RSA transport pair, session objects      NewTransport
//	target SO    imports its public half as TRUSTED                    ImportTransport
//	target user  generates the KEK and wraps it to the transport key   NewKEK
//	source SO    unwraps the KEK as TRUSTED, WRAP only; session object ImportKEK
//	source user  wraps the keys with the KEK                           WrapKey
//	target user  unwraps them under the template                       UnwrapBy
//
// Where both modules have RSA_AES_KEY_WRAP one hop is enough: the target's user makes a transport pair whose UNWRAP_TEMPLATE
// covers the copies, the source's SO imports its public half as TRUSTED, the source's user wraps the keys straight to it.
//
// All but the copies are session objects: they end with the process. Each side is
// a process of its own (package ceremony); only public and wrapped data passes
// between them.

// hopBits is the key size of the one-hop pair, which is generated while the ceremony waits.
const hopBits = 3072

// OAEP is RSA-OAEP with SHA-1, the only hash that SoftHSM supports for it. OAEP does not rely on the collision resistance of
// its hash (RFC 8017 §B.1).
func OAEP() []*pkcs11.Mechanism {
	return token.Mechanism(pkcs11.CKM_RSA_PKCS_OAEP,
		pkcs11.NewOAEPParams(pkcs11.CKM_SHA_1, pkcs11.CKG_MGF1_SHA1, pkcs11.CKZ_DATA_SPECIFIED, nil))
}

// NewTransport generates the source's transport pair; the SO is logged in.
func (t *Token) NewTransport(bits int) (private pkcs11.ObjectHandle, modulus []byte, err error) {
	pub, priv, free := transportTemplates(bits)
	defer free()

	pubHandle, private, err := t.Module.GenerateKeyPair(t.Session, token.Mechanism(pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN, nil), pub, priv)
	if err != nil {
		return 0, nil, copyFault("generating the transport key pair", err)
	}
	as, err := t.Module.GetAttributeValue(t.Session, pubHandle, []*pkcs11.Attribute{token.Attr(pkcs11.CKA_MODULUS, nil)})
	if err != nil {
		return 0, nil, token.Classify("reading the transport key", err)
	}

	return private, as[0].Value, nil
}

// NewHop generates the target's transport pair for the one hop; the user is logged in.
func (t *Token) NewHop(class uint) (private pkcs11.ObjectHandle, modulus []byte, err error) {
	pub, priv, free := hopTemplates(hopBits, class)
	defer free()

	pubHandle, private, err := t.Module.GenerateKeyPair(t.Session, token.Mechanism(pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN, nil), pub, priv)
	if err != nil {
		return 0, nil, copyFault("generating the transport key pair", err)
	}
	as, err := t.Module.GetAttributeValue(t.Session, pubHandle, []*pkcs11.Attribute{token.Attr(pkcs11.CKA_MODULUS, nil)})
	if err != nil {
		return 0, nil, token.Classify("reading the transport key", err)
	}

	return private, as[0].Value, nil
}

// ImportTransport imports the other side's transport key as a trusted key; the SO is logged in. Nothing proves whose key it is.
func (t *Token) ImportTransport(modulus []byte) (pkcs11.ObjectHandle, error) {
	if least := min(hopBits, TransportBits); len(modulus)*8 < least {
		return 0, fmt.Errorf("transport key of %d bits; at least %d expected", len(modulus)*8, least)
	}
	h, err := t.Module.CreateObject(t.Session, TransportImport(modulus))
	if err != nil {
		return 0, copyFault("importing the transport key as trusted", err)
	}
	return h, nil
}

// ImportUntrusted imports the transport key into a module that has no trusted keys.
func (t *Token) ImportUntrusted(modulus []byte) (pkcs11.ObjectHandle, error) {
	h, err := t.Module.CreateObject(t.Session, []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_PUBLIC_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_RSA),
		token.Attr(pkcs11.CKA_TOKEN, false),
		token.Attr(pkcs11.CKA_WRAP, true), token.Attr(pkcs11.CKA_MODULUS, modulus),
		token.Attr(pkcs11.CKA_PUBLIC_EXPONENT, keyalg.PublicExponent)})
	if err != nil {
		return 0, token.Classify("importing the transport key", err)
	}
	return h, nil
}

// NewKEK generates a KEK for keys of one type and wraps it to the transport key; the user is logged in.
func (t *Token) NewKEK(transport pkcs11.ObjectHandle, keyType uint, weak bool) (kek pkcs11.ObjectHandle, blob []byte, err error) {
	tmpl, free := KEKTemplate(keyType)
	defer free()

	if weak {
		tmpl = weakKEKTemplate()
	}

	kek, err = t.Module.GenerateKey(t.Session, token.Mechanism(pkcs11.CKM_AES_KEY_GEN, nil), tmpl)
	if err != nil {
		return 0, nil, copyFault("generating the KEK", err)
	}
	blob, err = t.Module.WrapKey(t.Session, OAEP(), transport, kek)
	if err != nil {
		return 0, nil, copyFault("wrapping the KEK", err)
	}

	return kek, blob, nil
}

// ImportKEK unwraps a KEK at the source as a trusted key; the SO is logged in.
func (t *Token) ImportKEK(transport pkcs11.ObjectHandle, blob []byte) (pkcs11.ObjectHandle, error) {
	h, err := t.Module.UnwrapKey(t.Session, OAEP(), transport, blob, kekImportTemplate())
	if err != nil {
		return 0, copyFault("unwrapping the KEK", err)
	}
	return h, nil
}

// wrapMechanism returns the source's mechanism of a way, with its parameters. free must be called after its use.
func wrapMechanism(w protocol.Way) (mech []*pkcs11.Mechanism, free func()) {
	if w.Hop != nil {
		return RSAAESMechanism(*w.Hop)
	}
	return token.Mechanism(w.Wrap, nil), func() {}
}

func unwrapMechanism(w protocol.Way) (mech []*pkcs11.Mechanism, free func()) {
	if w.Hop != nil {
		return RSAAESMechanism(*w.Hop)
	}
	return token.Mechanism(w.Unwrap, nil), func() {}
}

// WrapKey wraps a key with a trusted key, which is the KEK or, with one hop, the target's transport key. The user is logged in.
func (t *Token) WrapKey(by, key pkcs11.ObjectHandle, w protocol.Way) ([]byte, error) {
	mech, free := wrapMechanism(w)
	defer free()
	blob, err := t.Module.WrapKey(t.Session, mech, by, key)
	if err != nil {
		return nil, token.Classify("wrapping the key", err)
	}
	return blob, nil
}

// MakePublic creates the public object for a copy. It returns 0 for a secret key, which has none.
func (t *Token) MakePublic(pub crypto.PublicKey, alg *keyalg.Algorithm, template []*pkcs11.Attribute) (h pkcs11.ObjectHandle, err error) {
	if alg.Symmetric() {
		return 0, nil
	}

	public, err := publicObject(pub, alg, template)
	if err != nil {
		return 0, err
	}

	_, err = t.Forms().WithStrictestForm(Templates{Public: public}, func(k Templates) (err error) {
		h, err = t.Module.CreateObject(t.Session, k.Public)
		return err
	})
	if err != nil {
		return 0, token.Classify("creating the public key object", err)
	}

	return h, nil
}

// publicObject returns the template of a public key that is created from its value.
func publicObject(pub crypto.PublicKey, alg *keyalg.Algorithm, base []*pkcs11.Attribute) ([]*pkcs11.Attribute, error) {
	t := []*pkcs11.Attribute{token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_PUBLIC_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, keyalg.KeyTypeOf(pub))}
	switch k := pub.(type) {
	case *rsa.PublicKey:
		t = append(t, token.Attr(pkcs11.CKA_MODULUS, k.N.Bytes()), token.Attr(pkcs11.CKA_PUBLIC_EXPONENT, keyalg.PublicExponent))
	case *mldsa.PublicKey:
		t = append(t, token.Attr(keyalg.AttrParameterSet, device.StandardMLDSA.SetOf(alg)), token.Attr(pkcs11.CKA_VALUE, k.Bytes()))
	default:
		point, err := keyalg.ECPoint(k)
		if err != nil {
			return nil, err
		}
		t = append(t, token.Attr(pkcs11.CKA_EC_PARAMS, alg.ECParams()), token.Attr(pkcs11.CKA_EC_POINT, point))
	}

	return append(t, base...), nil
}

// FindLabelled finds a key by its CKA_ID, and checks that its label has the expected purpose and name.
func (t *Token) FindLabelled(o protocol.KeyObject) (pkcs11.ObjectHandle, error) {
	h, err := t.FindPrivate(protocol.PinnedKey{ID: o.ID, Algorithm: o.Algorithm})
	if err != nil {
		return 0, err
	}

	as, err := t.Module.GetAttributeValue(t.Session, h, []*pkcs11.Attribute{token.Attr(pkcs11.CKA_LABEL, nil)})
	if err != nil {
		return 0, token.Classify("reading the label", err)
	}
	if string(as[0].Value) != o.Label() {
		return 0, protocol.Forbidden(fmt.Errorf("key %x is %q on the token, not %q", o.ID, as[0].Value, o.Label()))
	}

	return h, nil
}

// UnwrapBy unwraps a blob into an object of the template. It returns the module's error unchanged.
func (t *Token) UnwrapBy(by pkcs11.ObjectHandle, w protocol.Way, blob []byte, template []*pkcs11.Attribute) (pkcs11.ObjectHandle, error) {
	mech, free := unwrapMechanism(w)
	defer free()
	return t.Module.UnwrapKey(t.Session, mech, by, blob, template)
}

// copyFault classifies an error, and explains it if the device has refused what protects keys in transit: unwrap templates and
// trusted keys, of which Kryoptic has neither, or the mechanism.
func copyFault(doing string, err error) error {
	rv, _ := token.ReturnCode(err)
	lacksMechanism := rv == pkcs11.CKR_MECHANISM_INVALID || rv == pkcs11.CKR_MECHANISM_PARAM_INVALID ||
		rv == pkcs11.CKR_FUNCTION_NOT_SUPPORTED
	if RefusesTemplate(err) || lacksMechanism {
		err = fmt.Errorf("%w; the device cannot protect keys in transit, so it can only be used with replication: native", err)
	}
	return token.Classify(doing, err)
}
