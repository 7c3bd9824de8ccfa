package agent

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"

	"chancery/internal/p11object"
)

// member is an object of the family, or an object of a session, which the server does not keep.
type member struct {
	p11object.Object // Key is "" for a session object, until it is copied to the token

	owner   *session              // nil: it is on the token
	session *p11object.SessionKey // of a session's key
	value   []byte                // of a session's data object
}

// flagOf names the attributes that a program chooses.
var flagOf = map[uint32]p11object.Flag{
	ckaEncrypt: p11object.Encrypt, ckaDecrypt: p11object.Decrypt, ckaSign: p11object.Sign, ckaVerify: p11object.Verify,
	ckaWrap: p11object.Wrap, ckaUnwrap: p11object.Unwrap, ckaDerive: p11object.Derive,
	ckaPrivate: p11object.Private, ckaModifiable: p11object.Modifiable, ckaCopyable: p11object.Copyable,
}

// newMember represents a secret key (PKCS #11 v2.40 §4.10) or a data object (§4.5), the latter without its value.
func newMember(handle uint64, m *member) *object {
	o := &object{handle: handle, values: map[uint32][]byte{}, member: m}
	o.flags(m.owner == nil, ckaToken)
	o.flags(true, ckaDestroyable)
	o.set(ckaLabel, []byte(m.Label))

	for attribute, flag := range flagOf {
		if on, exists := m.Flag(flag); exists {
			o.flags(on, attribute)
		}
	}

	if m.Kind == p11object.Data {
		o.number(ckaClass, ckoData)
		o.set(ckaApplication, []byte(m.Application))
		o.set(ckaObjectID, m.ID)
		return o
	}

	o.number(ckaClass, ckoSecretKey)
	o.number(ckaKeyType, map[p11object.Kind]uint64{p11object.AES: ckkAES, p11object.HMAC: ckkGenericSecret}[m.Kind])
	o.number(ckaValueLen, uint64(m.Size))
	o.set(ckaID, m.ID)
	o.flags(true, ckaSensitive, ckaAlwaysSensitive, ckaNeverExtractable, ckaLocal)
	o.flags(false, ckaExtractable, ckaTrusted, ckaWrapWithTrusted, ckaAlwaysAuth)
	o.secret = []uint32{ckaValue}
	return o
}

// withValue returns a copy of a data object that has its value.
func (o *object) withValue(value []byte) *object {
	whole := *o
	whole.values = maps.Clone(o.values)
	whole.set(ckaValue, value)
	return &whole
}

// draft is an object that a template describes.
type draft struct {
	p11object.Attributes
	onToken bool
	value   []byte
}

// apply reads a template. An attribute that cannot be chosen must have the value that the object gets anyway.
func (d *draft) apply(template []attributeValue) error {
	d.Flags = maps.Clone(d.Flags)
	var fixed []attributeValue
	for _, a := range template {
		if !d.choose(a) {
			fixed = append(fixed, a)
		}
	}

	if err := d.Check(); err != nil {
		return &failure{ckrAttributeValueInvalid, err}
	}

	result := newMember(0, &member{Attributes: d.Attributes})
	for _, a := range fixed {
		value, has := result.values[a.attribute]
		switch {
		case !has:
			return &failure{ckrAttributeTypeInvalid, fmt.Errorf("the attribute %#x is not supported", a.attribute)}
		case a.attribute == ckaExtractable && isTrue(a.value):
			return &failure{ckrAttributeValueInvalid, errors.New("a key cannot be extractable: no program ever receives it")}
		case !bytes.Equal(value, a.value):
			return &failure{ckrTemplateInconsistent, fmt.Errorf("the attribute %#x can only be %x, not %.16x", a.attribute, value, a.value)}
		}
	}

	return nil
}

func isTrue(value []byte) bool { return len(value) == 1 && value[0] != 0 }

// choose takes an attribute that programs can choose, and reports whether it is such an attribute.
func (d *draft) choose(a attributeValue) bool {
	isData := d.Kind == p11object.Data
	_, isFlag := d.Flag(flagOf[a.attribute])
	switch {
	case isFlag:
		if d.Flags == nil {
			d.Flags = map[p11object.Flag]bool{}
		}
		d.Flags[flagOf[a.attribute]] = isTrue(a.value)
	case a.attribute == ckaToken:
		d.onToken = isTrue(a.value)
	case a.attribute == ckaLabel:
		d.Label = string(a.value)
	case a.attribute == ckaID && !isData, a.attribute == ckaObjectID && isData:
		d.ID = bytes.Clone(a.value)
	case a.attribute == ckaApplication && isData:
		d.Application = string(a.value)
	case a.attribute == ckaValue && isData:
		d.value = bytes.Clone(a.value)
		d.Size = len(a.value)
	case a.attribute == ckaValueLen && !isData && len(a.value) == 8:
		d.Size = int(min(binary.BigEndian.Uint64(a.value), 1<<30))
	case a.attribute == ckaSensitive && !isData: // a key that is not extractable hides its value either way (§4.10, table 10, note 7)
	default:
		return false
	}

	return true
}
