package cryptoki

import (
	"slices"
	"testing"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/awskms/keystore"
	"chancery/test/kit/expect"
)

func TestKeyShowsItsType(t *testing.T) {
	for name, keyType := range map[string]uint{"RSA-2048": pkcs11.CKK_RSA, "P-256": pkcs11.CKK_EC} {
		alg, err := keyalg.ByName(name)
		expect.ErrorIs(t, "ByName", err, nil)

		shown := publicObject(keystore.Key{Algorithm: alg}).attributes[pkcs11.CKA_KEY_TYPE]
		expect.Equal(t, "the type of "+name, shown, pkcs11.NewAttribute(pkcs11.CKA_KEY_TYPE, keyType).Value)
	}
}

func TestKeyOnSecp256k1ShowsItsPoint(t *testing.T) {
	alg, err := keyalg.ByName(keyalg.Secp256k1)
	expect.ErrorIs(t, "ByName", err, nil)
	point := secp256k1.PrivKeyFromBytes([]byte{1}).PubKey().SerializeUncompressed()
	spki, err := keyalg.MarshalPublic(keyalg.KoblitzKey(point))
	expect.ErrorIs(t, "MarshalPublic", err, nil)

	shown := publicObject(keystore.Key{Algorithm: alg, Public: spki}).attributes[pkcs11.CKA_EC_POINT]
	expect.Equal(t, "the point, as an OCTET STRING", shown, slices.Concat([]byte{4, 65}, point))
}
