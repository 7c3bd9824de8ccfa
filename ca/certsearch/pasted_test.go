package certsearch_test

import (
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"testing"

	"chancery/ca/certsearch"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestPastedCertificateIsFoundByItsSerialOnlyIfThatIsPositive(t *testing.T) {
	root := csrtest.NewExternalCA(searchNow)
	request := &x509.CertificateRequest{PublicKey: root.Key.Public()}

	for serial, want := range map[int64]certsearch.Key{0: certsearch.ByKey, 1: certsearch.BySerial} {
		der := root.Sign(request, func(c *x509.Certificate) { c.SerialNumber = big.NewInt(serial) })
		terms, err := certsearch.Parse(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), searchNow)
		if err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "the first term", terms[0].Key, want)
	}
}

func TestWordThatBeginsWithASeparatorHasNoKey(t *testing.T) {
	terms, err := certsearch.Parse(":8443", searchNow)
	expect.ErrorIs(t, "Parse", err, nil)
	expect.Equal(t, "the terms", terms, []certsearch.Term{{Text: ":8443", ASCII: ":8443"}})
}
