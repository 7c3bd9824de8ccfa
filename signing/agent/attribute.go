package agent

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Attributes of PKCS #11 v2.40 (pkcs11t.h) that objects here have.
const (
	ckaClass             = 0x00
	ckaToken             = 0x01
	ckaPrivate           = 0x02
	ckaLabel             = 0x03
	ckaApplication       = 0x10
	ckaValue             = 0x11
	ckaObjectID          = 0x12
	ckaCertificateType   = 0x80
	ckaIssuer            = 0x81
	ckaSerialNumber      = 0x82
	ckaTrusted           = 0x86
	ckaKeyType           = 0x100
	ckaSubject           = 0x101
	ckaID                = 0x102
	ckaSensitive         = 0x103
	ckaEncrypt           = 0x104
	ckaDecrypt           = 0x105
	ckaWrap              = 0x106
	ckaUnwrap            = 0x107
	ckaSign              = 0x108
	ckaSignRecover       = 0x109
	ckaVerify            = 0x10a
	ckaVerifyRecover     = 0x10b
	ckaDerive            = 0x10c
	ckaStartDate         = 0x110
	ckaEndDate           = 0x111
	ckaModulus           = 0x120
	ckaModulusBits       = 0x121
	ckaPublicExponent    = 0x122
	ckaPrivateExponent   = 0x123
	ckaCoefficient       = 0x128
	ckaPublicKeyInfo     = 0x129
	ckaValueLen          = 0x161
	ckaExtractable       = 0x162
	ckaLocal             = 0x163
	ckaNeverExtractable  = 0x164
	ckaAlwaysSensitive   = 0x165
	ckaModifiable        = 0x170
	ckaCopyable          = 0x171
	ckaDestroyable       = 0x172
	ckaECParams          = 0x180
	ckaECPoint           = 0x181
	ckaAlwaysAuth        = 0x202
	ckaWrapWithTrusted   = 0x210
	ckaWrapTemplate      = 0x40000211
	ckaUnwrapTemplate    = 0x40000212
	ckaDeriveTemplate    = 0x40000213
	ckaAllowedMechanisms = 0x40000600
)

// encoding is the wire encoding of an attribute value.
type encoding int

const (
	octets     encoding = iota // length-prefixed; dates too
	boolean                    // one byte
	number                     // 8 bytes
	numbers                    // prefixed with a 4-byte count
	attributes                 // the same
)

// encodingOf is map_attribute_to_value_type of p11-kit's rpc-message.c. Whatever is not listed there is encoded as bytes.
func encodingOf(attribute uint32) encoding {
	switch attribute {
	case ckaToken, ckaPrivate, ckaTrusted, ckaSensitive, ckaEncrypt, ckaDecrypt, ckaWrap, ckaUnwrap, ckaSign, ckaSignRecover, ckaVerify,
		ckaVerifyRecover, ckaDerive,
		ckaExtractable, ckaLocal, ckaNeverExtractable, ckaAlwaysSensitive, ckaModifiable, ckaAlwaysAuth, ckaWrapWithTrusted,
		ckaCopyable, 0x200, 0x301, 0x302, 0x405: // SECONDARY_AUTH, RESET_ON_INIT, HAS_RESET, COLOR
		return boolean
	case ckaClass, ckaCertificateType, ckaKeyType, ckaModulusBits, ckaValueLen,
		0x87, 0x88, // CERTIFICATE_CATEGORY, JAVA_MIDP_SECURITY_DOMAIN
		0x133, 0x134, 0x160, 0x166, 0x201, // PRIME_BITS, SUB_PRIME_BITS, VALUE_BITS, KEY_GEN_MECHANISM, AUTH_PIN_FLAGS
		0x300, 0x400, 0x401, 0x402, 0x403, 0x404, 0x406, 0x500: // HW_FEATURE_TYPE, of displays, MECHANISM_TYPE
		return number
	case ckaAllowedMechanisms:
		return numbers
	case ckaWrapTemplate, ckaUnwrapTemplate, ckaDeriveTemplate:
		return attributes
	}

	return octets
}

// object is an object as programs see it: attributes by type, in wire encoding without the length prefix.
type object struct {
	handle uint64
	values map[uint32][]byte
	secret []uint32 // attributes that exist and are not shown
	key    *Key     // of a private key
	member *member  // of a secret key or a data object
}

func (o *object) set(attribute uint32, value []byte) { o.values[attribute] = value }

func (o *object) number(attribute uint32, n uint64) {
	o.values[attribute] = binary.BigEndian.AppendUint64(nil, n)
}

func (o *object) flags(on bool, attributes ...uint32) {
	for _, a := range attributes {
		o.values[a] = []byte{0}
		if on {
			o.values[a][0] = 1
		}
	}
}

// attributeRequest is an attribute that a program asks for, and the size of its buffer; 0: it asks for the length.
type attributeRequest struct{ attribute, room uint32 }

// maxDepth is how deep templates may be nested, as in p11-kit.
const maxDepth = 8

// attributeRequests reads a field of type fA.
func (r *reader) attributeRequests(depth int) (out []attributeRequest) {
	for n := r.number32(); n > 0 && !r.short; n-- {
		w := attributeRequest{r.number32(), r.number32()}
		out = append(out, w)
		if w.room > 0 && encodingOf(w.attribute) == attributes {
			if r.short = r.short || depth == maxDepth; !r.short {
				r.attributeRequests(depth + 1)
			}
		}
	}
	return out
}

// attributeValue is an attribute that a program names with its value.
type attributeValue struct {
	attribute uint32
	value     []byte
}

// attributes reads a field of type aA.
func (r *reader) attributes(depth int) (out []attributeValue) {
	for n := r.number32(); n > 0 && !r.short; n-- {
		a := attributeValue{attribute: r.number32()}
		if r.readByte() != 0 {
			r.number32() // the length that the value has for the program
			a.value = r.value(encodingOf(a.attribute), depth)
		}
		out = append(out, a)
	}
	return out
}

func (r *reader) value(f encoding, depth int) []byte {
	switch f {
	case boolean: // any value but 0 is true
		return []byte{min(r.readByte(), 1)}
	case number:
		return r.consume(8)
	case numbers:
		return r.consume(8 * uint64(r.number32()))
	case attributes: // no object here has such an attribute
		if r.short = r.short || depth == maxDepth; !r.short {
			r.attributes(depth + 1)
		}
		return nil
	}

	return r.readBytes()
}

// matches reports whether an object has all these attributes with these values.
func (o *object) matches(template []attributeValue) bool {
	for _, a := range template {
		if value, has := o.values[a.attribute]; !has || !bytes.Equal(value, a.value) {
			return false
		}
	}
	return true
}

// writeAttributes writes attributes of an object, and the code that goes with them (PKCS #11 v2.40 §5.7, C_GetAttributeValue): a missing
// one does not affect the others.
func (o *object) writeAttributes(a *answer, list []attributeRequest) {
	code := ckrOK
	a.number32(uint32(len(list)))

	for _, w := range list {
		value, has := o.values[w.attribute]
		a.number32(w.attribute)

		switch {
		case !has && slices.Contains(o.secret, w.attribute):
			code = ckrAttributeSensitive
		case !has:
			code = ckrAttributeTypeInvalid
		case w.room > 0 && uint64(w.room) < uint64(len(value)):
			code, has = ckrBufferTooSmall, false
		}

		if !has {
			a.writeByte(0)
			continue
		}

		a.writeByte(1)
		a.number32(uint32(len(value)))

		if encodingOf(w.attribute) == octets {
			a.writeBytes(value)
		} else {
			a.fields = append(a.fields, value...)
		}
	}

	a.number(uint64(code))
}
