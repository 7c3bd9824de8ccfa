package text_test

import (
	"crypto"
	"crypto/rand"
	"encoding/base64"
	"testing"

	"chancery/formats"
	"chancery/formats/text"
	"chancery/test/kit/expect"
)

func TestVerifyRefusesEitherHalfOfPair(t *testing.T) {
	s := signers()["P-256"]
	frame := &formats.Text{Message: []byte("first"), Second: []byte("second")}
	first, err := crypto.SignMessage(s.key, rand.Reader, frame.Message, s.hash)
	expect.ErrorIs(t, "signing the first message", err, nil)
	second, err := crypto.SignMessage(s.key, rand.Reader, frame.Second, s.hash)
	expect.ErrorIs(t, "signing the second message", err, nil)

	expect.ErrorIs(t, "both right", text.Verify(frame, formats.Pair(first, second), s.key.Public()), nil)
	expect.ErrorIs(t, "the first wrong", text.Verify(frame, formats.Pair(second, second), s.key.Public()), formats.ErrTampered)
	expect.ErrorIs(t, "the second wrong", text.Verify(frame, formats.Pair(first, first), s.key.Public()), formats.ErrTampered)
}

func TestFrameRefusesUnknownField(t *testing.T) {
	for format, fields := range map[formats.Format]map[string]string{text.Sigstore{}: {"predicateType": "urn:test"}, text.XML{}: nil} {
		file := open(t, write(t, "a.xml", []byte("<a></a>")))
		prepared, err := format.Prepare(file, formats.Options{Signer: signers()["P-256"].certificate, Fields: fields})
		if err != nil {
			t.Fatalf("preparing %s: %v", format.Name(), err)
		}

		statement := prepared.Statement()
		statement.Fields["other"] = ""
		_, err = format.Frame(statement)
		expect.Error(t, format.Name(), err, "has no field")
	}
}

func TestJWSRefusesUnsafeHeaders(t *testing.T) {
	for header, reason := range map[string]string{
		`{"alg": "RS256", "typ": "JOSE"}`:                "",
		`{"alg": "none", "typ": "JOSE"}`:                 `alg is "none"`,
		`{"alg": "RS256", "typ": "JWT"}`:                 "that of a token",
		`{"alg": "RS256", "typ": "JOSE", "crit": ["x"]}`: "crit must be",
	} {
		jws := base64.RawURLEncoding.EncodeToString([]byte(header)) + ".AAAA.AAAA"
		_, err := text.JWS{}.Signatures(open(t, write(t, "a.jws", []byte(jws))), nil)
		expect.Outcome(t, header, err, reason)
	}
}
