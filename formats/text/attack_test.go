package text_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/text"
	"chancery/test/kit/expect"
)

var textFormats = []formats.Format{text.SSH{}, text.JWS{}, text.COSE{}, text.DSSE{}, text.Sigstore{}}

// A statement whose digest is of another hash function or of other data gets no frame.
func TestAttack_SIG_13_DigestOfAnotherKind(t *testing.T) {
	for _, format := range textFormats {
		p, err := format.Prepare(open(t, write(t, "file", []byte(statement))), formats.Options{Signer: signers()["P-256"].certificate})
		if err != nil {
			t.Fatal(err)
		}

		for name, change := range map[string]func(*formats.Statement){
			"shorter digest":       func(s *formats.Statement) { s.Digest = s.Digest[:31] },
			"SHA-1":                func(s *formats.Statement) { s.Hash, s.Digest = "sha1", s.Digest[:20] },
			"SHA-384":              func(s *formats.Statement) { s.Hash = "sha384" },
			"digest of other data": func(s *formats.Statement) { s.Digest = bytes.Repeat([]byte{7}, 32) },
			"other artefact":       func(s *formats.Statement) { s.Artefact = bytes.Repeat([]byte{7}, 32) },
			"no fields":            func(s *formats.Statement) { s.Fields = nil },
			"more fields":          func(s *formats.Statement) { s.Fields["x"] = "y" },
			"another format":       func(s *formats.Statement) { s.Format = "pdf" },
		} {
			s := p.Statement()
			s.Fields = maps.Clone(s.Fields)
			change(&s)
			_, err := format.Frame(s)
			expect.ErrorIs(t, "Frame of "+format.Name()+" with "+name, err, formats.ErrStatement)
		}
	}
}

func TestAttack_SIG_13_Token(t *testing.T) {
	for _, typ := range []string{"JWT", "at+jwt"} {
		o := formats.Options{Signer: signers()["RSA"].certificate, Fields: map[string]string{"typ": typ}}
		_, err := (text.JWS{}).Prepare(open(t, write(t, "file", []byte("{}"))), o)
		expect.ErrorIs(t, "Prepare with the typ "+typ, err, formats.ErrUnsupported)
	}
}

// A signature by another key, or over another text, is not written.
func TestAttack_SIG_13_SignatureOfAnotherFile(t *testing.T) {
	s := signers()["P-256"]
	digest := sha256.Sum256([]byte("other"))
	value, err := s.key.Sign(rand.Reader, digest[:], crypto.SHA256)
	if err != nil {
		t.Fatal(err)
	}

	for _, format := range textFormats {
		p, err := format.Prepare(open(t, write(t, "file", []byte(statement))), formats.Options{Signer: s.certificate})
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		if err := p.Embed(&out, value); !errors.Is(err, formats.ErrTampered) || out.Len() > 0 {
			t.Errorf("%s: wrote %d bytes, %v", format.Name(), out.Len(), err)
		}
	}
}

func TestLargeFiles(t *testing.T) {
	path := write(t, "file", make([]byte, text.MaxPayload+1))
	for _, format := range textFormats {
		_, err := format.Prepare(open(t, path), formats.Options{Signer: signers()["RSA"].certificate})
		reason := "use ssh or openpgp"
		if _, takesAnySize := format.(text.SSH); takesAnySize {
			reason = ""
		}
		expect.Outcome(t, "a large file as "+format.Name(), err, reason)
	}
}

// FuzzSignatures gives arbitrary bytes to all formats, alone and beside a file.
func FuzzSignatures(f *testing.F) {
	f.Add([]byte("eyJhbGciOiJFUzI1NiIsInR5cCI6IkpPU0UifQ.e30." + strings.Repeat("A", 86)))
	f.Add([]byte(`{"payload":"e30=","payloadType":"a/b","signatures":[{"sig":"AAAA"}]}`))
	f.Add([]byte(
		`{"mediaType":"application/vnd.dev.sigstore.bundle.v0.3+json","verificationMaterial":{"certificate":{"rawBytes":"AAAA"}},` +
			`"dsseEnvelope":{"payload":"e30=","payloadType":"a/b","signatures":[{"sig":"AAAA"}]}}`))
	f.Add([]byte("\xd2\x84\x44\xa1\x01\x38\xff\xa0\x40\x40"))
	f.Add([]byte("-----BEGIN SSH SIGNATURE-----\nU1NIU0lH\n-----END SSH SIGNATURE-----\n"))
	f.Add([]byte(
		`<?xml version="1.0"?><a x='1'>b<![CDATA[c]]>&#13;<?d e?><ds:Signature xmlns:ds="http://www.w3.org/2000/09/xmldsig#"/></a>`))

	path := filepath.Join(f.TempDir(), "file")
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}

		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()

		for _, format := range append([]formats.Format{text.XML{}}, textFormats...) {
			for _, detached := range [][]byte{nil, data} {
				all, err := format.Signatures(file, detached)
				if err == nil && len(all) == 0 {
					t.Errorf("%s: neither a signature nor an error", format.Name())
				}
				for _, one := range all {
					_ = text.Verify(one.Frame.(*formats.Text), one.Value, signers()["P-256"].key.Public())
				}
			}
		}
	})
}
