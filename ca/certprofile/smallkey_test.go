package certprofile_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"errors"
	"math/big"
	"math/rand/v2"
	"testing"

	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// A private key that anyone can count up to is the requester's fault, and refused as such.
func TestSmallPrivateKeys(t *testing.T) {
	small := map[int64]bool{1: true, 2: true, 3: true, 1 << 17: false, 1 << 40: false}
	for d := int64(8192); d <= 1<<16; d += 8192 {
		small[d-1], small[d], small[d+1] = true, true, true
	}

	r := rand.New(rand.NewPCG(1, 2))
	for range 20 {
		small[1+r.Int64N(1<<16)], small[1<<17+r.Int64N(1<<60)] = true, false
	}

	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		c := curve.Params()
		for n, want := range small {
			for _, d := range []*big.Int{big.NewInt(n), new(big.Int).Sub(c.N, big.NewInt(n))} {
				key, err := ecdsa.ParseRawPrivateKey(curve, d.FillBytes(make([]byte, (c.BitSize+7)/8)))
				if err != nil {
					t.Fatal(err)
				}
				err = certprofile.CheckKey("key", key.Public(), []certprofile.KeyAlgorithm{certprofile.KeyAlgorithm(c.Name)})
				if errors.As(err, new(*refusal.Error)) != want {
					t.Errorf("%s, private key %v: %v", c.Name, d, err)
				}
			}
		}
	}
}
