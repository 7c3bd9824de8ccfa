package keyalg_test

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"testing"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/expect"
)

// Public keys come from tokens, manifests and imports. One that an algorithm accepts can be encoded, and verifies no empty signature.
func FuzzParseSPKI(f *testing.F) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	expect.Outcome(f, "GenerateKey", err, "")
	edwards := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

	for _, pub := range []any{key.Public(), edwards.Public(), keyalg.CheckValue{1}, keyalg.HMACCheck{1}, keyalg.KoblitzKey{4}} {
		spki, err := keyalg.MarshalPublic(pub)
		expect.Outcome(f, "MarshalPublic", err, "")
		f.Add(spki)
	}

	f.Fuzz(func(t *testing.T, spki []byte) {
		for _, name := range keyalg.EveryName() {
			pub, alg, err := keyalg.ParseSPKI(spki, name)
			if err != nil {
				continue
			}

			_, err = keyalg.MarshalPublic(pub)
			expect.Outcome(t, "MarshalPublic of a key for "+name, err, "")
			expect.Equal(t, "Verify of no signature with "+name, alg.Verify(pub, alg.Digest([]byte("a message")), nil), false)
		}
	})
}
