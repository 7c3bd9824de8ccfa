package keyalg_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"math/big"
	"testing"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/expect"
)

func TestMalformedKeyOrResultIsRefused(t *testing.T) {
	koblitz, err := keyalg.ByName(keyalg.Secp256k1)
	expect.ErrorIs(t, "ByName", err, nil)
	oneAndOne := []byte{0x30, 6, 2, 1, 1, 2, 1, 1}
	expect.Equal(t, "Verify with a point off the curve", koblitz.Verify(keyalg.KoblitzKey{4}, make([]byte, 32), oneAndOne), false)

	raw, err := keyalg.ByName("RSA-OAEP-2048")
	expect.ErrorIs(t, "ByName", err, nil)
	expect.Equal(t, "Verify without a modulus", raw.Verify(&rsa.PublicKey{N: new(big.Int), E: 3}, nil, nil), false)
	expect.Equal(t, "Verify below the modulus", raw.Verify(&rsa.PublicKey{N: big.NewInt(33), E: 3}, []byte{8}, []byte{2}), true)
	expect.Equal(t, "Verify above the modulus", raw.Verify(&rsa.PublicKey{N: big.NewInt(33), E: 3}, []byte{8}, []byte{35}), false)

	//nolint:staticcheck // no parser returns such a key
	_, err = keyalg.ECPoint(&ecdsa.PublicKey{Curve: elliptic.P256(), X: big.NewInt(1), Y: big.NewInt(1)})
	expect.Error(t, "ECPoint off the curve", err, "encoding an EC point")
}

func TestOnlyAWellFormedCheckValueIsReturned(t *testing.T) {
	value := [16]byte{1}
	spki := keyalg.CheckInfo(value)

	expect.Equal(t, "the check value", keyalg.CheckValueIn(spki, keyalg.AES256), value[:])
	expect.Equal(t, "that of a truncated encoding", keyalg.CheckValueIn(spki[:len(spki)-1], keyalg.AES256), nil)
}
