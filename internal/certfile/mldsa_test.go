package certfile_test

import (
	"bytes"
	"crypto/mldsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"chancery/internal/certfile"
)

// FuzzSeedOnly: input is returned as it is, or becomes an ML-DSA key whose seed it held.
func FuzzSeedOnly(f *testing.F) {
	seed := bytes.Repeat([]byte{7}, mldsa.PrivateKeySize)
	inner, _ := asn1.Marshal(struct{ Seed, Expanded []byte }{seed, make([]byte, 2560)})
	both, _ := asn1.Marshal(struct {
		Version   int
		Algorithm pkix.AlgorithmIdentifier
		Key       []byte
	}{0, pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 3, 17}}, inner})
	if bytes.Equal(certfile.SeedOnly(both), both) {
		f.Error("the form with seed and expanded key was not rewritten")
	}

	f.Add(both)
	f.Add(both[:100])

	f.Fuzz(func(t *testing.T, der []byte) {
		short := certfile.SeedOnly(der)
		if bytes.Equal(short, der) {
			return
		}
		key, err := x509.ParsePKCS8PrivateKey(short)
		if err != nil || !bytes.Contains(der, key.(*mldsa.PrivateKey).Bytes()) {
			t.Errorf("it became another key: %v", err)
		}
	})
}
