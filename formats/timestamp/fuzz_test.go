package timestamp_test

import (
	"crypto"
	"crypto/x509"
	"errors"
	"math/big"
	"testing"

	"chancery/formats/timestamp"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

var imprintOfZeros = timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}

// Anyone can send a request. It is refused with a reason that a response can carry, or else survives being encoded again.
func FuzzRequest(f *testing.F) {
	policy, err := x509.ParseOID("1.2.3.4")
	expect.Outcome(f, "ParseOID", err, "")
	seed, err := timestamp.Request{Imprint: imprintOfZeros, Nonce: big.NewInt(7), Certificates: true}.Encode()
	expect.Outcome(f, "Encode", err, "")
	f.Add(seed)

	f.Fuzz(func(t *testing.T, der []byte) {
		request, err := timestamp.ReadRequest(der, policy)
		if refusal, refused := errors.AsType[*timestamp.Refusal](err); refused {
			_, err := refusal.Response()
			expect.Outcome(t, "the response of the refusal", err, "")
			return
		}
		expect.Outcome(t, "ReadRequest", err, "")

		encoded, err := request.Encode()
		expect.Outcome(t, "Encode", err, "")
		again, err := timestamp.ReadRequest(encoded, policy)
		expect.Outcome(t, "ReadRequest of the encoding", err, "")
		expect.Equal(t, "its imprint", again.Imprint, request.Imprint)
	})
}

// A response of another authority is accepted only with a token for the digest that was sent.
func FuzzResponse(f *testing.F) {
	seed, err := timestamp.Granted(softsigner.New(f, "P-256").Token(f, imprintOfZeros.Digest))
	expect.Outcome(f, "Granted", err, "")
	f.Add(seed)

	f.Fuzz(func(t *testing.T, der []byte) {
		encoded, err := timestamp.ReadResponse(der, timestamp.Request{Imprint: imprintOfZeros})
		if err != nil {
			return
		}

		token, err := timestamp.Read(encoded)
		expect.Outcome(t, "Read of the accepted token", err, "")
		expect.Equal(t, "its imprint", token.Imprint, imprintOfZeros)
	})
}
