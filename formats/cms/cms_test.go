package cms_test

import (
	"bytes"
	"crypto"
	"encoding/asn1"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

var content = []byte("a document\n")

func frame(t testing.TB, hash crypto.Hash, attached bool) *formats.CMS {
	t.Helper()

	h := hash.New()
	h.Write(content)
	f := &formats.CMS{ContentType: cms.OIDData, Digest: h.Sum(nil)}
	if attached {
		var err error
		if f.Content, err = asn1.Marshal(content); err != nil {
			t.Fatal(err)
		}
	}

	return f
}

func write(t testing.TB, name string, b []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// OpenSSL reads what is written here, CAdES included, and what it does not accept is not accepted here.
func TestOpenSSLVerifies(t *testing.T) {
	tier.Real(t)

	doc := write(t, "doc", content)
	other := write(t, "other", []byte("another document\n"))
	for _, algorithm := range softsigner.Algorithms {
		s := softsigner.New(t, algorithm)
		for name, hash := range formats.Hashes {
			for _, attached := range []bool{false, true} {
				f := frame(t, hash, attached)
				der := s.CMS(t, f, hash, name == "sha256")
				args := []string{
					"cms", "-verify", "-cades", "-binary", "-inform", "DER", "-in", write(t, "sig", der), "-CAfile", s.RootFile(t),
					"-out", os.DevNull,
				}
				if !attached {
					args = append(args, "-content", doc)
				}

				softsigner.Must(t, "", "openssl", args...)
				if !attached {
					if out, err := softsigner.Run(t, "", "openssl", append(args, "-content", other)...); err == nil {
						t.Errorf("openssl accepts another document: %s", out)
					}
				}

				signed, err := cms.Parse(der)
				if err != nil {
					t.Fatal(err)
				}

				signer, err := signed.Verify(f)
				if err != nil {
					t.Fatalf("Verify with %v and %v: %v", algorithm, name, err)
				}
				expect.Equal(t, fmt.Sprintf("Verify with %v and %v: Bound", algorithm, name), signer.Bound, true)
				if time.Since(signer.Time) > time.Minute {
					t.Errorf("Verify with %v and %v: age of the signature is %v, want at most %v",
						algorithm, name, time.Since(signer.Time), time.Minute)
				}
				if !signer.Certificate.Equal(s.Chain[0]) {
					t.Errorf("Verify with %v and %v: the signer's certificate is not ours", algorithm, name)
				}
				if len(signed.Chain) != 2 {
					t.Errorf("Verify with %v and %v: got %d certificates in the chain, want 2: %+v",
						algorithm, name, len(signed.Chain), signed.Chain)
				}
				if (len(signer.Stamps) == 1) != (name == "sha256") {
					t.Errorf("Verify with %v and %v: got %d time-stamps, want one with sha256 and none otherwise",
						algorithm, name, len(signer.Stamps))
				}

				f.Digest = make([]byte, hash.Size())
				_, err = signed.Verify(f)
				expect.ErrorIs(t, "Verify with another digest", err, formats.ErrTampered)
			}
		}
	}
}

// Signatures of others come in BER, without certificate hash, without attributes, or with PSS.
func TestReadsOpenSSL(t *testing.T) {
	tier.Real(t)

	s, second := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	doc := write(t, "doc", content)
	for name, args := range map[string][]string{
		"plain":      {},
		"BER":        {"-stream", "-nodetach"},
		"key id":     {"-keyid"},
		"PSS":        {"-keyopt", "rsa_padding_mode:pss"},
		"PSS 384":    {"-keyopt", "rsa_padding_mode:pss", "-md", "sha384"},
		"bare":       {"-noattr"},
		"SHA-1":      {"-md", "sha1"},
		"no signer":  {"-nocerts"},
		"two signer": {"-signer", second.CertificateFile(t), "-inkey", second.KeyFile(t)},
	} {
		sig := filepath.Join(t.TempDir(), "sig")
		softsigner.Must(t, "", "openssl", append([]string{"cms", "-sign", "-binary", "-in", doc, "-outform", "DER", "-out", sig,
			"-signer", s.CertificateFile(t), "-inkey", s.KeyFile(t)}, args...)...)
		der, err := os.ReadFile(sig)
		if err != nil {
			t.Fatal(err)
		}

		signed, err := cms.Parse(append(der, 0, 0, 0)) // padded as in a PDF
		if want := map[string]error{
			"SHA-1": formats.ErrUnsupported, "no signer": formats.ErrMalformed, "two signer": formats.ErrUnsupported,
		}[name]; want != nil {
			if !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", name, err, want)
			}
			continue
		}
		if err != nil {
			t.Errorf("Parse of %q: %v", name, err)
			continue
		}

		f := frame(t, signed.Hash, false)
		if _, err := signed.Verify(f); (err != nil) != (name == "bare") {
			t.Errorf("Verify of %q = %v, want an error only for the bare signature", name, err)
		}

		f.Bare = true
		if signer, err := signed.Verify(f); err != nil || signer.Bound {
			t.Errorf("Verify of %q with bare signatures allowed = %+v, %v; want a signer that is not bound", name, signer, err)
		}
	}
}

// No byte of a signature can change so that it is valid and says something else.
func TestTamperedSignature(t *testing.T) {
	s := softsigner.New(t, "P-256")
	f := frame(t, crypto.SHA256, true)
	der := s.CMS(t, f, crypto.SHA256, false)
	for i := range der {
		bad := bytes.Clone(der)
		bad[i] ^= 1
		signed, err := cms.Parse(bad)
		if err != nil {
			continue
		}
		if signer, err := signed.Verify(f); err == nil && !signer.Certificate.Equal(s.Chain[0]) {
			t.Errorf("octet %d may change, and the signer is another one", i)
		}
	}

	if _, err := cms.Parse(append(der, 1)); !errors.Is(err, formats.ErrMalformed) {
		t.Errorf("data behind the signature: %v", err)
	}
}

func TestDraftRefuses(t *testing.T) {
	s := softsigner.New(t, "P-256")
	f := frame(t, crypto.SHA256, false)
	if _, err := cms.New(f, crypto.SHA384, s.Chain, time.Time{}); !errors.Is(err, formats.ErrStatement) {
		t.Errorf("digest of another hash: %v", err)
	}

	d, err := cms.New(f, crypto.SHA256, s.Chain, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Finish([]byte("no signature")); !errors.Is(err, formats.ErrTampered) {
		t.Errorf("wrong signature: %v", err)
	}

	f.Attributes = []formats.Attribute{{Type: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 4}, Value: asn1.NullRawValue}}
	if _, err := cms.New(f, crypto.SHA256, s.Chain, time.Time{}); !errors.Is(err, formats.ErrStatement) {
		t.Errorf("a second digest: %v", err)
	}
}

func FuzzParse(f *testing.F) {
	s := softsigner.New(f, "P-256")
	fr := frame(f, crypto.SHA256, true)
	fr.Bare = true
	f.Add(s.CMS(f, fr, crypto.SHA256, true))
	f.Add(softsigner.New(f, "ML-DSA-44").CMS(f, fr, crypto.SHA256, false))
	f.Add([]byte{0x30, 0x80, 0x24, 0x80, 0x04, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00})

	f.Fuzz(func(t *testing.T, b []byte) {
		signed, err := cms.Parse(b)
		if err != nil {
			return
		}
		if signer, err := signed.Verify(fr); err == nil && signer.Certificate == nil {
			t.Error("valid without a signer")
		}
	})
}

// FuzzOutline checks that what is nested in a signature comes out again, in its order.
func FuzzOutline(f *testing.F) {
	frame := &formats.CMS{ContentType: cms.OIDData, Digest: make([]byte, 32)}
	f.Add(softsigner.New(f, "P-256").CMS(f, frame, crypto.SHA256, false))
	nested := asn1.ObjectIdentifier{1, 2, 3}

	f.Fuzz(func(t *testing.T, der []byte) {
		outline, err := cms.ReadOutline(der)
		if err != nil {
			return
		}
		if _, err := outline.Take(nested); err != nil {
			return
		}

		values := [][]byte{{0x04, 1, 2}, {0x04, 1, 1}}
		again, err := cms.ReadOutline(outline.With(nested, values))
		if err != nil {
			t.Fatalf("ReadOutline of a signature with a further attribute: %v", err)
		}
		taken, err := again.Take(nested)
		expect.Outcome(t, "Take", err, "")
		expect.Equal(t, "the values", taken, values)
		expect.Equal(t, "the content", again.Content, outline.Content)
	})
}

func TestFrameRefusesUnknownField(t *testing.T) {
	s := formats.Statement{Format: "cms", Hash: "sha256", Digest: make([]byte, 32), Artefact: make([]byte, 32)}
	_, err := cms.Document{}.Frame(s)
	expect.ErrorIs(t, "a valid statement", err, nil)

	s.Fields = map[string]string{"other": ""}
	_, err = cms.Document{}.Frame(s)
	expect.Error(t, "an unknown field", err, "has no field")
}
