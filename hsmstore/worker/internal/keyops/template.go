package keyops

import (
	"crypto"
	"crypto/ecdsa"
	"encoding/binary"
	"runtime"
	"slices"
	"unsafe"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
)

// These are the templates of the cluster's keys, and of the keys that protect them in transit. They are what keeps private keys
// inside the HSMs, and the negative tests cover each line of them. In templates for C_UnwrapKey, CKA_MODIFIABLE must be the last
// attribute, or SoftHSM 2.6 answers CKR_ATTRIBUTE_READ_ONLY.

// PrivateTemplate returns the template of a private key of the cluster. A replicable key may leave, but only wrapped by a key
// that an SO has marked trusted.
func PrivateTemplate(id protocol.KeyID, label string, subject []byte, replicable bool) []*pkcs11.Attribute {
	t := []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, true), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_SENSITIVE, true),
		token.Attr(pkcs11.CKA_EXTRACTABLE, replicable), token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, true),
		token.Attr(pkcs11.CKA_SIGN, true), token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_UNWRAP, false),
		token.Attr(pkcs11.CKA_DERIVE, false), token.Attr(pkcs11.CKA_SIGN_RECOVER, false),
		token.Attr(pkcs11.CKA_ID, id[:]), token.Attr(pkcs11.CKA_LABEL, label),
	}
	if len(subject) > 0 {
		t = append(t, token.Attr(pkcs11.CKA_SUBJECT, subject))
	}

	return append(t, token.Attr(pkcs11.CKA_MODIFIABLE, false))
}

// PublicTemplate returns the template of the public key beside it.
func PublicTemplate(id protocol.KeyID, label string, subject []byte) []*pkcs11.Attribute {
	t := []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, true), token.Attr(pkcs11.CKA_PRIVATE, false),
		token.Attr(pkcs11.CKA_VERIFY, true), token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_WRAP, false),
		token.Attr(pkcs11.CKA_ID, id[:]), token.Attr(pkcs11.CKA_LABEL, label),
	}
	if len(subject) > 0 {
		t = append(t, token.Attr(pkcs11.CKA_SUBJECT, subject))
	}
	return append(t, token.Attr(pkcs11.CKA_MODIFIABLE, false))
}

// transportTemplates returns the templates of the source's RSA pair, which are session objects of its SO. Whatever the private
// half unwraps is a secret key that cannot be read, leave, or decrypt what it has wrapped.
func transportTemplates(bits int) (public, private []*pkcs11.Attribute, free func()) {
	inner, free := nestedTemplate(pkcs11.CKA_UNWRAP_TEMPLATE, token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY),
		token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, false), token.Attr(pkcs11.CKA_DECRYPT, false),
		token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_UNWRAP, false), token.Attr(pkcs11.CKA_TOKEN, false))
	public = []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, false), token.Attr(pkcs11.CKA_MODULUS_BITS, bits),
		token.Attr(pkcs11.CKA_PUBLIC_EXPONENT, keyalg.PublicExponent),
		token.Attr(pkcs11.CKA_WRAP, true), token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_VERIFY, false),
	}

	private = []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, false), token.Attr(pkcs11.CKA_SENSITIVE, true),
		token.Attr(pkcs11.CKA_EXTRACTABLE, false),
		token.Attr(pkcs11.CKA_UNWRAP, true), token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_SIGN, false), inner,
		token.Attr(pkcs11.CKA_MODIFIABLE, false),
	}

	return public, private, free
}

// hopTemplates returns the templates of the target's pair for copies by one hop, which are session objects of its user. The
// private half unwraps a key only with the protections of the original.
func hopTemplates(bits int, class uint) (public, private []*pkcs11.Attribute, free func()) {
	into := []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, class), token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_PRIVATE, true),
		token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, true),
		token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_UNWRAP, false), token.Attr(pkcs11.CKA_DERIVE, false),
	}
	if class == pkcs11.CKO_SECRET_KEY {
		into = requiredOfCopy(pkcs11.CKK_AES)
	}
	if class == hmacHop {
		into = requiredOfCopy(pkcs11.CKK_GENERIC_SECRET)
	}

	inner, free := nestedTemplate(pkcs11.CKA_UNWRAP_TEMPLATE, into...)
	public = []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, false), token.Attr(pkcs11.CKA_MODULUS_BITS, bits),
		token.Attr(pkcs11.CKA_PUBLIC_EXPONENT, keyalg.PublicExponent),
		token.Attr(pkcs11.CKA_WRAP, true), token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_VERIFY, false),
	}

	private = []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_SENSITIVE, true),
		token.Attr(pkcs11.CKA_EXTRACTABLE, false),
		token.Attr(pkcs11.CKA_UNWRAP, true), token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_SIGN, false),
		token.Attr(pkcs11.CKA_DERIVE, false), inner, token.Attr(pkcs11.CKA_MODIFIABLE, false),
	}

	return public, private, free
}

// TransportImport returns the template of an RSA public key from outside, as a session object that is trusted for wrapping. Only
// the SO can create it.
func TransportImport(modulus []byte) []*pkcs11.Attribute {
	return []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_PUBLIC_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_RSA),
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, false),
		token.Attr(pkcs11.CKA_WRAP, true), token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_VERIFY, false),
		token.Attr(pkcs11.CKA_TRUSTED, true),
		token.Attr(pkcs11.CKA_MODULUS, modulus), token.Attr(pkcs11.CKA_PUBLIC_EXPONENT, keyalg.PublicExponent),
		token.Attr(pkcs11.CKA_MODIFIABLE, false),
	}
}

// KEKTemplate returns the template of the key-encryption key that the target generates. That key can only unwrap, and only into
// keys with the attributes of requiredOfCopy. It leaves only wrapped by a trusted key. free must be called after the template's
// use.
func KEKTemplate(keyType uint) (t []*pkcs11.Attribute, free func()) {
	inner, free := nestedTemplate(pkcs11.CKA_UNWRAP_TEMPLATE, requiredOfCopy(keyType)...)
	return []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_SENSITIVE, true),
		token.Attr(pkcs11.CKA_EXTRACTABLE, true), token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, true),
		token.Attr(pkcs11.CKA_VALUE_LEN, 32), token.Attr(pkcs11.CKA_UNWRAP, true), token.Attr(pkcs11.CKA_WRAP, false),
		token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_DECRYPT, false),
		inner, token.Attr(pkcs11.CKA_MODIFIABLE, false),
	}, free
}

// hmacHop is used in place of an object class for HMAC keys. They need a transport pair of their own, because the unwrap template
// for secret keys fixes the key type as AES.
const hmacHop = pkcs11.CKO_VENDOR_DEFINED

// HopOf returns which transport pair keys of a type take.
func HopOf(keyType uint) uint {
	if keyType == pkcs11.CKK_GENERIC_SECRET {
		return hmacHop
	}
	return ClassOf(keyType)
}

// ClassOf returns the class of keys of a type.
func ClassOf(keyType uint) uint {
	if keyType == pkcs11.CKK_AES || keyType == pkcs11.CKK_GENERIC_SECRET {
		return pkcs11.CKO_SECRET_KEY
	}
	return pkcs11.CKO_PRIVATE_KEY
}

// requiredOfCopy returns the attributes that an unwrap template forces on every copy of a key of that type.
func requiredOfCopy(keyType uint) []*pkcs11.Attribute {
	class := ClassOf(keyType)
	t := []*pkcs11.Attribute{token.Attr(pkcs11.CKA_CLASS, class), token.Attr(pkcs11.CKA_KEY_TYPE, keyType),
		token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, true),
		token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_UNWRAP, false), token.Attr(pkcs11.CKA_DERIVE, false)}

	// Private keys do not have these two attributes.
	if class == pkcs11.CKO_SECRET_KEY {
		t = append(t, token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_WRAP, false))
	}
	return t
}

// weakKEKTemplate returns the template of a KEK in a module that has no unwrap templates.
func weakKEKTemplate() []*pkcs11.Attribute {
	return []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_SENSITIVE, true),
		token.Attr(pkcs11.CKA_EXTRACTABLE, true),
		token.Attr(pkcs11.CKA_VALUE_LEN, 32), token.Attr(pkcs11.CKA_UNWRAP, true), token.Attr(pkcs11.CKA_WRAP, false),
		token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_DECRYPT, false),
	}
}

// ckaNSSDB is how NSS is given the public point of an EC key that it unwraps.
const ckaNSSDB = 0xD5A0DB00

// WeakCopyTemplate returns the template of a key in such a module. It asks that the key never leaves, but NSS does not enforce that: anyone
// with its PIN can extract keys. It has no CKA_SUBJECT, which NSS does not accept together with a CKA_LABEL, so the token's state log
// records what the key is bound to.
func WeakCopyTemplate(id protocol.KeyID, label string, pub crypto.PublicKey) []*pkcs11.Attribute {
	t := []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, true), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_SENSITIVE, true),
		token.Attr(pkcs11.CKA_EXTRACTABLE, false), token.Attr(pkcs11.CKA_SIGN, true), token.Attr(pkcs11.CKA_DERIVE, false),
		token.Attr(pkcs11.CKA_ID, id[:]), token.Attr(pkcs11.CKA_LABEL, label),
	}

	// By default, NSS would let a secret key wrap other keys, and then decrypt them.
	if ClassOf(keyalg.KeyTypeOf(pub)) == pkcs11.CKO_SECRET_KEY {
		for _, use := range []uint{pkcs11.CKA_ENCRYPT, pkcs11.CKA_DECRYPT, pkcs11.CKA_WRAP, pkcs11.CKA_UNWRAP} {
			t = append(t, token.Attr(use, false))
		}
	}

	if k, ok := pub.(*ecdsa.PublicKey); ok {
		if point, err := k.Bytes(); err == nil {
			t = append(t, token.Attr(ckaNSSDB, point))
		}
	}

	return t
}

// WeakPublicTemplate returns the template of the public key that goes with [WeakCopyTemplate].
func WeakPublicTemplate(id protocol.KeyID, label string) []*pkcs11.Attribute {
	return []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, true), token.Attr(pkcs11.CKA_PRIVATE, false), token.Attr(pkcs11.CKA_VERIFY, true),
		token.Attr(pkcs11.CKA_ID, id[:]), token.Attr(pkcs11.CKA_LABEL, label),
	}
}

// kekImportTemplate returns the template of the target's KEK as the source's SO unwraps it: trusted, and able only to wrap.
func kekImportTemplate() []*pkcs11.Attribute {
	return []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_AES),
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, false),
		token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, false), token.Attr(pkcs11.CKA_WRAP, true),
		token.Attr(pkcs11.CKA_UNWRAP, false),
		token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_TRUSTED, true),
		token.Attr(pkcs11.CKA_MODIFIABLE, false),
	}
}

// nestedTemplate builds an attribute whose value is an array of CK_ATTRIBUTE, for which miekg/pkcs11 has no type. On LP64 each is
// {CK_ULONG type; void *value; CK_ULONG length}. The values are pinned until free is called.
func nestedTemplate(t uint, inner ...*pkcs11.Attribute) (a *pkcs11.Attribute, free func()) {
	var pins runtime.Pinner
	var b []byte
	for _, in := range inner {
		p := unsafe.Pointer(unsafe.SliceData(in.Value))
		pins.Pin(p)
		b = binary.NativeEndian.AppendUint64(b, uint64(in.Type))
		b = binary.NativeEndian.AppendUint64(b, uint64(uintptr(p)))
		b = binary.NativeEndian.AppendUint64(b, uint64(len(in.Value)))
	}
	return token.Attr(t, b), pins.Unpin
}

// SecretTemplate is [PrivateTemplate] for an AES or HMAC key of the cluster, which can only compute MACs.
func SecretTemplate(id protocol.KeyID, label string, replicable bool) []*pkcs11.Attribute {
	return []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, true), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_SENSITIVE, true),
		token.Attr(pkcs11.CKA_EXTRACTABLE, replicable), token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, true),
		token.Attr(pkcs11.CKA_SIGN, true), token.Attr(pkcs11.CKA_VERIFY, false), token.Attr(pkcs11.CKA_ENCRYPT, false),
		token.Attr(pkcs11.CKA_DECRYPT, false),
		token.Attr(pkcs11.CKA_WRAP, false), token.Attr(pkcs11.CKA_UNWRAP, false), token.Attr(pkcs11.CKA_DERIVE, false),
		token.Attr(pkcs11.CKA_ID, id[:]), token.Attr(pkcs11.CKA_LABEL, label), token.Attr(pkcs11.CKA_MODIFIABLE, false),
	}
}

// KeyTemplate returns the template of a key of any algorithm.
func KeyTemplate(alg *keyalg.Algorithm, id protocol.KeyID, label string, subject []byte, replicable bool) []*pkcs11.Attribute {
	if alg.Symmetric() {
		return SecretTemplate(id, label, replicable)
	}
	return PrivateTemplate(id, label, subject, replicable)
}

// WithMechanism adds CKA_ALLOWED_MECHANISMS to the template of a private key, so that it signs in one way only. The template's
// last attribute stays the last, as SoftHSM requires.
func WithMechanism(template []*pkcs11.Attribute, alg *keyalg.Algorithm) []*pkcs11.Attribute {
	value := binary.LittleEndian.AppendUint64(nil, uint64(alg.MechanismID())) // one CK_ULONG, on the platforms that we build for
	return slices.Insert(slices.Clone(template), len(template)-1, token.Attr(pkcs11.CKA_ALLOWED_MECHANISMS, value))
}

// SessionObject returns a template for an object that is destroyed with the session.
func SessionObject(template []*pkcs11.Attribute) []*pkcs11.Attribute {
	return withTokenAttribute(template, false)
}

// withTokenAttribute returns a copy of a template with CKA_TOKEN set: for an object that stays, or for an object that is destroyed with the
// session.
func withTokenAttribute(template []*pkcs11.Attribute, stays bool) []*pkcs11.Attribute {
	out := make([]*pkcs11.Attribute, len(template))
	for i, a := range template {
		if a.Type == pkcs11.CKA_TOKEN {
			a = token.Attr(pkcs11.CKA_TOKEN, stays)
		}
		out[i] = a
	}
	return out
}
