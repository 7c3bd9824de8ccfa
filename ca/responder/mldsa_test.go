package responder

import (
	"bytes"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"testing"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/mask"
)

// FuzzReadBackMLDSA: a stored response is served only if it is exactly what a responder of the issuer signed.
func FuzzReadBackMLDSA(f *testing.F) {
	check := func(err error) {
		if err != nil {
			f.Fatal(err)
		}
	}

	// signed returns a response, and the self-signed certificate that stands for both its issuer and its responder.
	signed := func(seed byte) ([]byte, *x509.Certificate) {
		key, err := mldsa.NewPrivateKey(mldsa.MLDSA44(), bytes.Repeat([]byte{seed}, mldsa.PrivateKeySize))
		check(err)
		template := &x509.Certificate{SerialNumber: big.NewInt(1)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		check(err)

		cert, err := x509.ParseCertificate(der)
		check(err)
		tbs, err := ocspData{responder: cert}.tbs()
		check(err)

		sig, err := key.Sign(nil, tbs, nil)
		check(err)
		alg, err := keyalg.ByName(keyalg.MLDSA44)
		check(err)

		response, err := assembleOCSP(tbs, alg.Identifier, sig, der)
		check(err)
		return response, cert
	}

	good, issuer := signed(1)
	foreign, _ := signed(2)
	content, _ := withMLDSAResponder(good)
	if _, err := (ocspData{}).readBack(good, issuer); err != nil {
		f.Fatal(err)
	}

	// The inputs are masks, because a response that another process has signed with the same key is good too.
	f.Add(mask.Apply(good, foreign))
	f.Add(make([]byte, len(good)+1))
	for _, at := range []int{6, 60, len(content.TBS.FullBytes) + 45, 500, len(good) - 1} {
		flip := make([]byte, len(good))
		flip[at] = 1
		f.Add(flip)
	}

	f.Fuzz(func(t *testing.T, flip []byte) {
		der := mask.Apply(good, flip)
		if _, err := (ocspData{}).readBack(der, issuer); err == nil && !bytes.Equal(der, good) {
			t.Error("a changed response was accepted")
		}
	})
}
