package responder

import (
	"bytes"
	"crypto"
	"encoding/hex"
	"math/big"
	"testing"

	"golang.org/x/crypto/ocsp"
)

func FuzzOCSPRequest(f *testing.F) {
	add := func(der []byte, err error) {
		if err != nil {
			f.Fatal(err)
		}
		f.Add(der)
	}

	add((&ocsp.Request{
		HashAlgorithm: crypto.SHA1, IssuerNameHash: make([]byte, 20), IssuerKeyHash: make([]byte, 20), SerialNumber: big.NewInt(66051),
	}).Marshal())

	// two certificates, other extensions, a nonce
	add(hex.DecodeString(
		"30820108308201043081c230663056300b0609608648016503040201042001010101010101010101010101010101010101010101010101010101010101010420" +
			"02020202020202020202020202020202020202020202020202020202020202020203008001a00c300a300806032a030404017830583056300b0609608648" +
			"0165030402010420010101010101010101010101010101010101010101010101010101010101010104200202020202020202020202020202020202020202" +
			"0202020202020202020202020203008001a23d303b300806032a0304040178302f06092b0601050507300102042204200707070707070707070707070707" +
			"070707070707070707070707070707070707"))

	f.Add([]byte{0x30, 0})
	f.Fuzz(func(t *testing.T, der []byte) {
		q, err := parseOCSPRequest(der)
		ids, nonce := q.certs, q.nonce
		if err != nil {
			return
		}
		if len(ids) == 0 || len(ids) > 8 || len(nonce) > 200 || !bytes.Contains(der, nonce) {
			t.Errorf("%d certificates, a nonce of %d bytes", len(ids), len(nonce))
		}

		for _, id := range ids { // they go into answers as they are
			if !bytes.Contains(der, id.raw) {
				t.Errorf("%x is not in the request", id.raw)
			}
		}
	})
}
