package keyops

import (
	"bytes"
	"slices"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/token"
)

// copyAttributes returns a template that a KEK must accept: the required attributes, for a session object.
func copyAttributes(keyType uint) []*pkcs11.Attribute {
	return append(requiredOfCopy(keyType), token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_EXTRACTABLE, true))
}

// weakerTemplates returns templates that would expose a key, directly or indirectly, by the name of the attribute at fault. The templates
// in refused invert it, and a KEK must refuse them. The templates in bare leave it out, and a KEK must refuse them or add it.
func weakerTemplates(keyType uint) (refused, bare map[string][]*pkcs11.Attribute) {
	refused = map[string][]*pkcs11.Attribute{}
	bare = map[string][]*pkcs11.Attribute{}
	base := copyAttributes(keyType)
	other := uint(pkcs11.CKO_SECRET_KEY)
	if ClassOf(keyType) == pkcs11.CKO_SECRET_KEY {
		other = pkcs11.CKO_PRIVATE_KEY
	}

	bad := map[string]*pkcs11.Attribute{
		"SENSITIVE":         token.Attr(pkcs11.CKA_SENSITIVE, false),
		"PRIVATE":           token.Attr(pkcs11.CKA_PRIVATE, false),
		"WRAP_WITH_TRUSTED": token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, false),
		"DECRYPT":           token.Attr(pkcs11.CKA_DECRYPT, true),
		"UNWRAP":            token.Attr(pkcs11.CKA_UNWRAP, true),
		"DERIVE":            token.Attr(pkcs11.CKA_DERIVE, true),
		"CLASS":             token.Attr(pkcs11.CKA_CLASS, other),
	}
	if ClassOf(keyType) == pkcs11.CKO_SECRET_KEY {
		bad["ENCRYPT"] = token.Attr(pkcs11.CKA_ENCRYPT, true)
		bad["WRAP"] = token.Attr(pkcs11.CKA_WRAP, true)
	}

	for name, a := range bad {
		t := slices.Clone(base)
		at := slices.IndexFunc(t, func(b *pkcs11.Attribute) bool { return b.Type == a.Type })
		t[at] = a
		if name == "CLASS" {
			// A generic secret can hold any bytes, including the bytes of a private key. The key type is the second attribute.
			t[1] = token.Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_GENERIC_SECRET)
		} else {
			bare[name] = slices.Delete(slices.Clone(base), at, at+1)
		}
		refused[name] = t
	}

	return refused, bare
}

// refusals are the return codes that mean that a template was refused. Any other is inconclusive.
var refusals = []pkcs11.Error{
	pkcs11.CKR_TEMPLATE_INCONSISTENT, pkcs11.CKR_TEMPLATE_INCOMPLETE, pkcs11.CKR_ATTRIBUTE_VALUE_INVALID, pkcs11.CKR_ATTRIBUTE_READ_ONLY,
	pkcs11.CKR_WRAPPED_KEY_INVALID, pkcs11.CKR_WRAPPED_KEY_LEN_RANGE, pkcs11.CKR_KEY_TYPE_INCONSISTENT,
}

// UnenforcedAttributes returns the names of the attributes that a KEK's unwrap template does not enforce. It finds them as an
// attacker with the user PIN would, by unwrapping a blob with weaker templates. An inconclusive answer is an error.
func (t *Token) UnenforcedAttributes(by pkcs11.ObjectHandle, w protocol.Way, blob []byte, keyType uint) (weak []string, err error) {
	// The correct template must work, or the refusals below would prove nothing.
	h, err := t.UnwrapBy(by, w, blob, copyAttributes(keyType))
	if err != nil {
		return nil, token.Classify("unwrapping the key with the correct template", err)
	}
	_ = t.Module.DestroyObject(t.Session, h)

	refused, bare := weakerTemplates(keyType)

	// Only a refusal of the template counts as enforcement. A failure of the device must not make a weak module look safe.
	for name, template := range refused {
		h, err := t.UnwrapBy(by, w, blob, template)
		switch rv, is := err.(pkcs11.Error); {
		case err == nil:
			_ = t.Module.DestroyObject(t.Session, h)
			weak = append(weak, name)
		case !is || !slices.Contains(refusals, rv):
			return nil, token.Classify("unwrapping the key with a different "+name, err)
		}
	}

	// A module may accept a template that lacks an attribute, if it then supplies the required value itself.
	for name, template := range bare {
		h, err := t.UnwrapBy(by, w, blob, template)
		if err != nil {
			if rv, is := err.(pkcs11.Error); !is || !slices.Contains(refusals, rv) {
				return nil, token.Classify("unwrapping the key without "+name, err)
			}
			continue
		}

		want := slices.IndexFunc(copyAttributes(keyType), func(a *pkcs11.Attribute) bool { return token.AttributeNames[a.Type] == name })
		v, err := t.Attributes(h, copyAttributes(keyType)[want].Type)
		_ = t.Module.DestroyObject(t.Session, h)
		if err != nil {
			return nil, err
		}

		if a := copyAttributes(keyType)[want]; !bytes.Equal(v[a.Type], a.Value) {
			weak = append(weak, name)
		}
	}

	slices.Sort(weak)
	return slices.Compact(weak), nil
}

// UnwrapsWeakly reports whether a blob can be unwrapped with SENSITIVE=false, as an attacker with the user PIN would try.
func (t *Token) UnwrapsWeakly(by pkcs11.ObjectHandle, w protocol.Way, blob []byte, template []*pkcs11.Attribute) bool {
	weak := make([]*pkcs11.Attribute, len(template))
	for i, a := range template {
		if a.Type == pkcs11.CKA_SENSITIVE {
			a = token.Attr(pkcs11.CKA_SENSITIVE, false)
		}
		weak[i] = a
	}

	h, err := t.UnwrapBy(by, w, blob, weak)
	if err != nil {
		return false
	}

	as, err := t.Module.GetAttributeValue(t.Session, h, []*pkcs11.Attribute{token.Attr(pkcs11.CKA_SENSITIVE, nil)})
	_ = t.Module.DestroyObject(t.Session, h)

	// A key whose attribute cannot be read counts as weak.
	stillSensitive := err == nil && bytes.Equal(as[0].Value, []byte{1})
	return !stillSensitive
}
