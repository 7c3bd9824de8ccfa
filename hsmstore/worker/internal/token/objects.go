package token

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/mldsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// objectClasses names the classes of objects (PKCS#11 §4.4 CKA_CLASS).
var objectClasses = []struct {
	id   uint
	name string
}{
	{pkcs11.CKO_PRIVATE_KEY, "private-key"}, {pkcs11.CKO_PUBLIC_KEY, "public-key"}, {pkcs11.CKO_SECRET_KEY, "secret-key"},
	{pkcs11.CKO_CERTIFICATE, "certificate"},
}

// Objects reads what a protocol.ObjectsRequest asks for.
func (t *Token) Objects(q protocol.ObjectsRequest) ([]protocol.TokenObject, error) {
	if !q.WantsAll() {
		p := protocol.PinnedKey{Adopted: &protocol.Adopted{CKAID: q.CKAID, Label: q.Label}}
		if q.Secret {
			p.Algorithm = keyalg.AES256
		}
		return t.describeKeys(p, q.Identify)
	}

	out := []protocol.TokenObject{}
	for _, class := range objectClasses {
		hs, err := t.FindAll([]*pkcs11.Attribute{Attr(pkcs11.CKA_CLASS, class.id), Attr(pkcs11.CKA_TOKEN, true)})
		if err != nil {
			return nil, err
		}

		for _, h := range hs {
			o, err := t.summarize(h, class.id)
			if err != nil {
				return nil, err
			}
			o.Class = class.name
			out = append(out, o)
		}
	}

	return out, nil
}

// summarize reads the few attributes of an object that a list shows.
func (t *Token) summarize(h pkcs11.ObjectHandle, class uint) (protocol.TokenObject, error) {
	types := []uint{pkcs11.CKA_ID, pkcs11.CKA_LABEL}
	if class == pkcs11.CKO_PUBLIC_KEY || class == pkcs11.CKO_SECRET_KEY {
		types = append(types, pkcs11.CKA_TRUSTED, pkcs11.CKA_WRAP)
	}
	if class == pkcs11.CKO_SECRET_KEY {
		types = append(types, pkcs11.CKA_DECRYPT)
	}

	v, err := t.Attributes(h, types...)
	if err != nil {
		return protocol.TokenObject{}, err
	}

	is := func(a uint) bool { return len(v[a]) == 1 && v[a][0] == 1 }
	return protocol.TokenObject{CKAID: hex.EncodeToString(v[pkcs11.CKA_ID]), Label: string(v[pkcs11.CKA_LABEL]),
		Trusted: is(pkcs11.CKA_TRUSTED), Wrap: is(pkcs11.CKA_WRAP), Decrypt: is(pkcs11.CKA_DECRYPT)}, nil
}

// describeKeys reads the details of the keys that match a pinned key's ID and label. With identify, another program's HMAC key
// also computes its check value.
func (t *Token) describeKeys(p protocol.PinnedKey, identify bool) ([]protocol.TokenObject, error) {
	template, _ := SearchTemplate(p, PinnedClass(p))
	hs, err := t.FindAll(template)
	if err != nil {
		return nil, err
	}

	out := []protocol.TokenObject{}
	for _, h := range hs {
		v, err := t.Attributes(h, pkcs11.CKA_ID, pkcs11.CKA_LABEL, pkcs11.CKA_SUBJECT, pkcs11.CKA_KEY_TYPE)
		if err != nil {
			return nil, err
		}

		keyType, err := t.standardKeyType(h, v[pkcs11.CKA_KEY_TYPE])
		if err != nil {
			return nil, err
		}

		o := protocol.TokenObject{
			Class:   className(PinnedClass(p)),
			CKAID:   hex.EncodeToString(v[pkcs11.CKA_ID]),
			Label:   string(v[pkcs11.CKA_LABEL]),
			Subject: v[pkcs11.CKA_SUBJECT],
			KeyType: map[uint]string{
				pkcs11.CKK_RSA:        "RSA",
				pkcs11.CKK_EC:         "EC",
				keyalg.KeyTypeEdwards: "Edwards",
				keyalg.KeyTypeMLDSA:   "ML-DSA",
				pkcs11.CKK_AES:        "AES",

				pkcs11.CKK_GENERIC_SECRET: "HMAC",
				pkcs11.CKK_SHA256_HMAC:    "HMAC",
			}[keyType],
		}

		if o.Attributes, err = t.Snapshot(h); err != nil {
			return nil, err
		}
		if o.Mechanisms, err = t.allowedMechanisms(h); err != nil {
			return nil, err
		}
		if o.Algorithm, err = t.boundAlgorithm(h); err != nil {
			return nil, err
		}

		if o.Expires, err = t.expiry(h); err != nil {
			return nil, err
		}

		if PinnedClass(p) == pkcs11.CKO_SECRET_KEY {
			if err := t.describeHMAC(h, &o, identify); err != nil {
				return nil, err
			}
			out = append(out, o)
			continue
		}

		half, err := t.findPublicHalf(h, v[pkcs11.CKA_ID], o.Label)
		if err != nil {
			return nil, err
		}
		o.Trusted = half.trusted
		o.Wrap = half.wrap
		o.Found = half.found

		if half.key != nil {
			o.Bits = keyBits(half.key)
			if o.SPKI, err = keyalg.MarshalPublic(half.key); err != nil {
				return nil, err
			}
		}

		out = append(out, o)
	}

	return out, nil
}

func className(id uint) string {
	for _, c := range objectClasses {
		if c.id == id {
			return c.name
		}
	}
	return fmt.Sprintf("class %#x", id)
}

func keyBits(pub crypto.PublicKey) int {
	switch k := pub.(type) {
	case *rsa.PublicKey:
		return k.N.BitLen()
	case *ecdsa.PublicKey:
		return k.Curve.Params().BitSize
	case *mldsa.PublicKey:
		return 8 * k.Parameters().PublicKeySize()
	}
	return 256 // Ed25519
}

// publicHalf is what the token has of the public half of a private key.
type publicHalf struct {
	key           crypto.PublicKey // nil: it has none
	found         string           // where the public half was found
	trusted, wrap bool             // marks of the public key object
}

// findPublicHalf looks for the public key in a public key object, then in a certificate, and then in the private object itself,
// where RSA keys have it and some modules keep EC points too.
func (t *Token) findPublicHalf(private pkcs11.ObjectHandle, id []byte, label string) (out publicHalf, err error) {
	by := Attr(pkcs11.CKA_ID, id)
	if len(id) == 0 {
		by = Attr(pkcs11.CKA_LABEL, label)
	}

	hs, err := t.findUpTo([]*pkcs11.Attribute{Attr(pkcs11.CKA_CLASS, pkcs11.CKO_PUBLIC_KEY), by}, 2)
	if err != nil {
		return out, err
	}

	if len(hs) == 1 {
		o, err := t.summarize(hs[0], pkcs11.CKO_PUBLIC_KEY)
		if err != nil {
			return out, err
		}
		out.trusted = o.Trusted
		out.wrap = o.Wrap
		if out.key, err = t.PublicKey(hs[0]); err == nil {
			out.found = "public key object"
			return out, nil
		}
	}

	if hs, err = t.findUpTo([]*pkcs11.Attribute{Attr(pkcs11.CKA_CLASS, pkcs11.CKO_CERTIFICATE), by}, 16); err != nil {
		return out, err
	}

	// Any certificate will do, because a renewed certificate beside the old certificate has the same key.
	for _, h := range hs {
		v, err := t.Attributes(h, pkcs11.CKA_VALUE)
		if err != nil {
			return out, err
		}
		if cert, err := x509.ParseCertificate(v[pkcs11.CKA_VALUE]); err == nil {
			out.key = cert.PublicKey
			out.found = "certificate"
			return out, nil
		}
	}

	if pub, err := t.PublicKey(private); err == nil {
		out.key = pub
		out.found = "private key object"
	}

	return out, nil
}

// CheckShownPublicKey is a strict [Token.CheckPublicKey] for another program's private key: the token must show its public half
// somewhere, and that must be the wanted one.
func (t *Token) CheckShownPublicKey(private pkcs11.ObjectHandle, want crypto.PublicKey) error {
	v, err := t.Attributes(private, pkcs11.CKA_ID, pkcs11.CKA_LABEL)
	if err != nil {
		return err
	}
	half, err := t.findPublicHalf(private, v[pkcs11.CKA_ID], string(v[pkcs11.CKA_LABEL]))
	if err != nil {
		return err
	}

	// A KMS does not show the public half of a disabled key. The key is refused, but the server has done nothing wrong.
	if half.key == nil {
		if err := t.CheckReadable(); err != nil {
			return err
		}
	}

	if k, ok := half.key.(interface{ Equal(crypto.PublicKey) bool }); !ok || !k.Equal(want) {
		return protocol.Forbidden(errors.New("the token does not show the approved public key for this object"))
	}
	return nil
}

// allowedMechanisms reads CKA_ALLOWED_MECHANISMS, an array of CK_MECHANISM_TYPE
// (PKCS#11 §4.8); none means any.
func (t *Token) allowedMechanisms(h pkcs11.ObjectHandle) ([]uint, error) {
	ask := []*pkcs11.Attribute{Attr(pkcs11.CKA_ALLOWED_MECHANISMS, nil)}
	as, err := t.Module.GetAttributeValue(t.Session, h, ask)
	if rv, _ := ReturnCode(err); rv == pkcs11.CKR_DEVICE_ERROR || rv == pkcs11.CKR_FUNCTION_FAILED {
		// p11-kit 0.24 to 0.26 cannot carry this attribute, and then fails like a broken device. The two are told apart by reading
		// another attribute, which a device that has failed or throttles would refuse as well.
		if _, err := t.Attributes(h, pkcs11.CKA_CLASS); err != nil {
			return nil, err
		}
		as, err = t.Module.GetAttributeValue(t.Session, h, ask)
	}

	switch rv, _ := ReturnCode(err); {
	case rv == pkcs11.CKR_ATTRIBUTE_TYPE_INVALID, rv == pkcs11.CKR_ATTRIBUTE_SENSITIVE, rv == pkcs11.CKR_DEVICE_ERROR:
		return nil, nil
	case err != nil:
		return nil, Classify("reading CKA_ALLOWED_MECHANISMS", err)
	}

	var out []uint
	for b := as[0].Value; len(b) >= ULongSize; b = b[ULongSize:] {
		out = append(out, nativeUint(b[:ULongSize]))
	}

	return out, nil
}

// boundAlgorithm returns the only algorithm by which a key of a module with a catalogue signs, or "" if the key has no such binding.
// CKA_ALLOWED_MECHANISMS does not show it: Cloud KMS lists CKM_RSA_PKCS, and then refuses the digests of all hashes but one
// (kmsp11/operation/rsassa_pkcs1.cc).
func (t *Token) boundAlgorithm(h pkcs11.ObjectHandle) (string, error) {
	c := t.Vendor.Catalogue
	if c == nil {
		return "", nil
	}

	v, err := t.Attributes(h, c.Attribute)
	if err != nil {
		return "", err
	}
	return c.AlgorithmOf(nativeUint(v[c.Attribute])), nil
}

// CheckMechanism checks that the token lets a key sign in the way of its algorithm: a key that was generated for PSS never
// signs by PKCS #1 v1.5, whatever the database says.
func (t *Token) CheckMechanism(h pkcs11.ObjectHandle, alg *keyalg.Algorithm) error {
	bound, err := t.boundAlgorithm(h)
	if err != nil {
		return err
	}
	if bound != "" && bound != alg.Name {
		return fmt.Errorf("the device signs with this key only by %s, not by %s", bound, alg.Name)
	}

	list, err := t.allowedMechanisms(h)
	if err != nil {
		return err
	}
	if len(list) == 0 || slices.Contains(list, t.MechanismOf(alg)) {
		return nil
	}

	name := alg.MechanismName()
	if t.MechanismOf(alg) != alg.MechanismID() {
		name = fmt.Sprintf("%#x, which the setting mldsa names", t.MechanismOf(alg))
	}
	return fmt.Errorf("CKA_ALLOWED_MECHANISMS on the token (%#x) does not list %s: the key was not made for %s", list, name, alg.Name)
}

// ULongSize is the size of a CK_ULONG on the platforms that we build for, LP64.
const ULongSize = 8

// expiry returns the date on which the device deletes imported key material, or "". On other devices CKA_END_DATE has no effect (PKCS#11
// v2.40 §4.7.2).
func (t *Token) expiry(h pkcs11.ObjectHandle) (string, error) {
	if !t.Vendor.ShowsImports {
		return "", nil
	}

	v, err := t.Attributes(h, pkcs11.CKA_END_DATE)
	if date := string(v[pkcs11.CKA_END_DATE]); len(date) == len("YYYYMMDD") {
		return date[:4] + "-" + date[4:6] + "-" + date[6:], nil
	}
	return "", err
}
