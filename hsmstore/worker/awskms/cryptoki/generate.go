package cryptoki

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/big"
	"slices"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/awskms/keystore"
)

// ulongSize is the size of a CK_ULONG on the platforms that we build for.
const ulongSize = 8

// GenerateKeyPair implements C_GenerateKeyPair. It refuses a template that the key would not match.
func (s *Session) GenerateKeyPair(
	ctx context.Context, mechanism uint, publicTemplate, privateTemplate []*pkcs11.Attribute,
) (public, private pkcs11.ObjectHandle, err error) {
	store, err := s.token.loggedIn()
	if err != nil {
		return 0, 0, err
	}

	publicValues, privateValues := valuesOf(publicTemplate), valuesOf(privateTemplate)
	algorithm, err := algorithmOf(mechanism, publicValues)
	if err != nil {
		return 0, 0, err
	}

	wanted := keystore.Key{Algorithm: algorithm,
		Label:   string(privateValues[pkcs11.CKA_LABEL]),
		CKAID:   privateValues[pkcs11.CKA_ID],
		Subject: privateValues[pkcs11.CKA_SUBJECT]}
	if wanted.Mechanisms, err = mechanismsOf(privateValues[pkcs11.CKA_ALLOWED_MECHANISMS], wanted); err != nil {
		return 0, 0, err
	}

	if err := checkTemplate(privateValues, privateObject(wanted)); err != nil {
		return 0, 0, err
	}
	if err := checkTemplate(publicValues, publicObject(wanted), pkcs11.CKA_MODULUS_BITS, pkcs11.CKA_PUBLIC_EXPONENT); err != nil {
		return 0, 0, err
	}

	key, err := store.Generate(ctx, algorithm.Name, wanted.Attributes)
	if err != nil {
		return 0, 0, err
	}
	return s.token.put(publicObject(key)), s.token.put(privateObject(key)), nil
}

func valuesOf(template []*pkcs11.Attribute) attributes {
	values := attributes{}
	for _, a := range template {
		values[a.Type] = a.Value
	}
	return values
}

// algorithmOf returns the algorithm that a mechanism and a public template select (PKCS#11 Current Mechanisms §2.1.4, §2.3.5).
func algorithmOf(mechanism uint, public attributes) (*keyalg.Algorithm, error) {
	size := public[pkcs11.CKA_MODULUS_BITS]
	exponent, hasExponent := public[pkcs11.CKA_PUBLIC_EXPONENT]
	usualExponent := !hasExponent || new(big.Int).SetBytes(exponent).Cmp(big.NewInt(65537)) == 0

	for _, a := range slices.Concat(keyalg.All, keyalg.Special) {
		switch {
		case mechanism == pkcs11.CKM_EC_KEY_PAIR_GEN && a.Scheme == keyalg.SchemeECDSA:
			if bytes.Equal(public[pkcs11.CKA_EC_PARAMS], a.ECParams()) {
				return a, nil
			}
		case mechanism == pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN && a.Scheme == keyalg.SchemePKCS1:
			if usualExponent && bytes.Equal(size, binary.NativeEndian.AppendUint64(nil, uint64(a.Bits))) {
				return a, nil
			}
		}
	}
	return nil, pkcs11.Error(pkcs11.CKR_MECHANISM_INVALID)
}

// mechanismsOf reads a CKA_ALLOWED_MECHANISMS, which may only narrow what the key could do without it.
func mechanismsOf(value []byte, k keystore.Key) ([]uint, error) {
	if len(value)%ulongSize != 0 {
		return nil, pkcs11.Error(pkcs11.CKR_ATTRIBUTE_VALUE_INVALID)
	}

	var mechanisms []uint
	for number := range slices.Chunk(value, ulongSize) {
		m := uint(binary.NativeEndian.Uint64(number))
		if !slices.Contains(allowedMechanisms(k), m) {
			return nil, pkcs11.Error(pkcs11.CKR_MECHANISM_INVALID)
		}
		mechanisms = append(mechanisms, m)
	}
	return mechanisms, nil
}

// checkTemplate compares a template with the object that would be generated, apart from the attributes that select its algorithm.
func checkTemplate(template attributes, o object, selectors ...uint) error {
	if !bytes.Equal(template[pkcs11.CKA_TOKEN], []byte{1}) {
		return pkcs11.Error(pkcs11.CKR_TEMPLATE_INCONSISTENT) // the default is a session object
	}

	for attribute, value := range template {
		actual, has := o.attributes[attribute]
		switch {
		case slices.Contains(selectors, attribute):
		case !has:
			return pkcs11.Error(pkcs11.CKR_ATTRIBUTE_TYPE_INVALID)
		case !bytes.Equal(value, actual):
			return pkcs11.Error(pkcs11.CKR_TEMPLATE_INCONSISTENT)
		}
	}
	return nil
}
