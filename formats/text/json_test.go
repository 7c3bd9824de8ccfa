package text_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"chancery/formats"
	"chancery/formats/text"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

const statement = `{"_type":"https://in-toto.io/Statement/v1","subject":[{"name":"x","digest":{"sha256":"00"}}],` +
	`"predicateType":"https://slsa.dev/provenance/v1","predicate":{}}`

func TestJWS(t *testing.T) {
	each(t, func(t *testing.T, s *signer) {
		data := []byte("{\"bomFormat\": \"CycloneDX\"}\n\x00")
		path, other := write(t, "sbom.json", data), write(t, "sbom.json", append([]byte("x"), data...))
		algorithms := []jose.SignatureAlgorithm{jose.RS256, jose.ES256, jose.ES384}

		attached := sign(t, s, text.JWS{}, path, formats.Options{Fields: map[string]string{"typ": "sbom+json"}})
		parsed, err := jose.ParseSignedCompact(string(attached), algorithms)
		if err != nil {
			t.Fatal(err)
		}
		if payload, err := parsed.Verify(s.key.Public()); err != nil || !bytes.Equal(payload, data) {
			t.Errorf("go-jose: %q, %v", payload, err)
		}
		held(t, s, text.JWS{}, write(t, "sbom.jws", attached), nil)
		held(t, s, text.JWS{}, path, attached)
		tampered(t, text.JWS{}, other, attached)
		parts := strings.Split(string(attached), ".")
		changed := parts[0] + "." + base64.RawURLEncoding.EncodeToString([]byte("other")) + "." + parts[2]
		tampered(t, text.JWS{}, write(t, "sbom.jws", []byte(changed)), nil)

		detached := sign(t, s, text.JWS{}, path, formats.Options{Detached: true})
		if parsed, err = jose.ParseDetached(string(detached), data, algorithms); err != nil {
			t.Fatal(err)
		}
		if err := parsed.DetachedVerify(data, s.key.Public()); err != nil {
			t.Errorf("go-jose, detached: %v", err)
		}
		held(t, s, text.JWS{}, path, detached)
		tampered(t, text.JWS{}, other, detached)
	})
}

func TestDSSE(t *testing.T) {
	tier.Real(t)

	each(t, func(t *testing.T, s *signer) {
		path := write(t, "statement.json", []byte(statement))
		signed := sign(t, s, text.DSSE{}, path, formats.Options{})
		var e struct {
			Payload     []byte
			PayloadType string
			Signatures  []struct{ Sig []byte }
		}
		if err := json.Unmarshal(signed, &e); err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "the envelope: Payload", string(e.Payload), statement)
		encoded := fmt.Sprintf("DSSEv1 28 application/vnd.in-toto+json %d %s", len(statement), statement)
		if err := openssl(t, s, []byte(encoded), e.Signatures[0].Sig); err != nil {
			t.Errorf("openssl: %v", err)
		}
		if openssl(t, s, []byte(encoded+" "), e.Signatures[0].Sig) == nil {
			t.Error("openssl takes a changed statement")
		}
		held(t, s, text.DSSE{}, write(t, "statement.dsse.json", signed), nil)
		held(t, s, text.DSSE{}, path, signed)
		tampered(t, text.DSSE{}, write(t, "statement.json", []byte(statement+" ")), signed)

		// An envelope does not contain its key: the verifier must supply it.
		e.Payload[9]++
		changed, err := json.Marshal(map[string]any{
			"payload": e.Payload, "payloadType": e.PayloadType, "signatures": []any{map[string]any{"sig": e.Signatures[0].Sig}},
		})
		if err != nil {
			t.Fatal(err)
		}
		all, err := text.DSSE{}.Signatures(open(t, write(t, "changed", changed)), nil)
		if err != nil {
			t.Fatal(err)
		}
		expect.ErrorIs(t, "Verify of a changed envelope",
			text.Verify(all[0].Frame.(*formats.Text), all[0].Value, s.key.Public()), formats.ErrTampered)
	})
}

func TestSigstore(t *testing.T) {
	each(t, func(t *testing.T, s *signer) {
		path := write(t, "statement.json", []byte(statement))
		signed := sign(t, s, text.Sigstore{}, path, formats.Options{})
		if bytes.Contains(signed, []byte("keyid")) {
			t.Errorf("cosign passes over signatures with a keyid: %s", signed)
		}
		held(t, s, text.Sigstore{}, write(t, "statement.sigstore.json", signed), nil)
		held(t, s, text.Sigstore{}, path, signed)

		payload := base64.StdEncoding.EncodeToString([]byte(statement))
		changed := bytes.Replace(signed, []byte(payload), []byte(base64.StdEncoding.EncodeToString([]byte("other"))), 1)
		tampered(t, text.Sigstore{}, write(t, "statement.sigstore.json", changed), nil)
	})
}

// A file of any size becomes the subject of a statement that the server writes.
func TestStatementAboutFile(t *testing.T) {
	each(t, func(t *testing.T, s *signer) {
		data := bytes.Repeat([]byte("data"), text.MaxPayload)
		path := write(t, "release.tar", data)
		for _, format := range []formats.Format{text.DSSE{}, text.Sigstore{}} {
			signed := sign(t, s, format, path, formats.Options{
				Fields: map[string]string{"predicateType": "https://example.org/release/v1", "predicate": `{"version": 7}`},
			})
			held(t, s, format, path, signed)
			all, err := format.Signatures(open(t, path), signed)
			if err != nil {
				t.Fatal(err)
			}

			message := string(all[0].Frame.(*formats.Text).Message)
			if want := fmt.Sprintf(`"name":"release.tar","digest":{"sha256":"%x"}`, sha256.Sum256(data)); !strings.Contains(message, want) {
				t.Errorf("the statement is %s", message)
			}
			tampered(t, format, write(t, "release.tar", data[1:]), signed)
		}
	})

	const notBoth, noObject = "give one of the two", "predicate must be a JSON object"
	for name, c := range map[string]struct {
		fields map[string]string
		reason string
	}{
		"two wishes":      {map[string]string{"predicateType": "x", "payloadType": "a/b"}, notBoth},
		"predicate alone": {map[string]string{"predicate": "{}"}, notBoth},
		"no statement":    {map[string]string{}, "give its payloadType"},
		"no object":       {map[string]string{"predicateType": "x", "predicate": "7"}, noObject},
		"two values":      {map[string]string{"predicateType": "x", "predicate": `{"a":1,"a":2}`}, noObject},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := text.DSSE{}.Prepare(open(t, write(t, "file", []byte("data"))),
				formats.Options{Signer: signers()["RSA"].certificate, Fields: c.fields})
			expect.Error(t, "Prepare", err, c.reason)
		})
	}
}
