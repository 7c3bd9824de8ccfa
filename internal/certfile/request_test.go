package certfile_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/internal/certfile"
	"chancery/test/kit/expect"
)

// asked makes a request by hand, with what Go would not write.
func asked(t testing.TB, subject func(*cryptobyte.Builder), attribute asn1.ObjectIdentifier) []byte {
	t.Helper()

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	spki, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}

	san, err := asn1.Marshal([]asn1.RawValue{{Class: 2, Tag: 2, Bytes: []byte("www.lab")}})
	if err != nil {
		t.Fatal(err)
	}
	extensions, err := asn1.Marshal([]pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Value: san}})
	if err != nil {
		t.Fatal(err)
	}

	sequence := func(b *cryptobyte.Builder, f func(*cryptobyte.Builder)) { b.AddASN1(cbasn1.SEQUENCE, f) }
	var info cryptobyte.Builder
	sequence(&info, func(b *cryptobyte.Builder) {
		b.AddASN1Int64(0)
		sequence(b, subject)
		b.AddBytes(spki)

		if attribute != nil {
			b.AddASN1(cbasn1.Tag(0).ContextSpecific().Constructed(), func(b *cryptobyte.Builder) {
				sequence(b, func(b *cryptobyte.Builder) {
					b.AddASN1ObjectIdentifier(attribute)
					b.AddASN1(cbasn1.SET, func(b *cryptobyte.Builder) { b.AddBytes(extensions) })
				})
			})
		}
	})

	digest := sha256.Sum256(info.BytesOrPanic())
	signature, err := ecdsa.SignASN1(rand.Reader, key, digest[:])
	if err != nil {
		t.Fatal(err)
	}

	var out cryptobyte.Builder
	sequence(&out, func(b *cryptobyte.Builder) {
		b.AddBytes(info.BytesOrPanic())
		sequence(b, func(b *cryptobyte.Builder) {
			b.AddASN1ObjectIdentifier(asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2})
		})
		b.AddASN1BitString(signature)
	})

	return out.BytesOrPanic()
}

func unit(tag cbasn1.Tag, text string) func(*cryptobyte.Builder) {
	return func(b *cryptobyte.Builder) {
		b.AddASN1(cbasn1.SET, func(b *cryptobyte.Builder) {
			b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
				b.AddASN1ObjectIdentifier(asn1.ObjectIdentifier{2, 5, 4, 11})
				b.AddASN1(tag, func(b *cryptobyte.Builder) { b.AddBytes([]byte(text)) })
			})
		})
	}
}

func TestRequestsOfOtherPrograms(t *testing.T) {
	for what, c := range map[string]struct {
		tag        cbasn1.Tag
		text, want string
		attribute  asn1.ObjectIdentifier
		names      int
	}{
		"as usual":                     {cbasn1.PrintableString, "farm", "farm", certfile.ExtensionRequest, 1},
		"underscore":                   {cbasn1.PrintableString, "web_farm", "web_farm", certfile.ExtensionRequest, 1},
		"umlaut, UTF-8":                {cbasn1.PrintableString, "Größe", "Größe", certfile.ExtensionRequest, 1},
		"umlaut, Latin-1":              {cbasn1.IA5String, "Gr\xf6\xdfe", "Größe", certfile.ExtensionRequest, 1},
		"not UTF-8":                    {cbasn1.UTF8String, "Gr\xf6\xdfe", "Größe", certfile.ExtensionRequest, 1},
		"names in the old attribute":   {cbasn1.PrintableString, "farm", "farm", certfile.OldExtensionRequest, 1},
		"old attribute and underscore": {cbasn1.PrintableString, "web_farm", "web_farm", certfile.OldExtensionRequest, 1},
		"no attributes":                {cbasn1.PrintableString, "farm", "farm", nil, 0},
	} {
		t.Run(what, func(t *testing.T) {
			der := asked(t, unit(c.tag, c.text), c.attribute)
			r, err := certfile.ParseRequest(der)
			if err != nil {
				t.Fatal(err)
			}

			if err := r.CheckSignature(); err != nil {
				t.Error(err)
			}

			if len(r.Subject.OrganizationalUnit) != 1 {
				t.Fatalf("ParseRequest: got %d units, want 1: %+v", len(r.Subject.OrganizationalUnit), r.Subject.OrganizationalUnit)
			}
			expect.Equal(t, "ParseRequest: unit", r.Subject.OrganizationalUnit[0], c.want)
			if len(r.DNSNames) != c.names {
				t.Errorf("ParseRequest: got %d DNS names, want %d: %+v", len(r.DNSNames), c.names, r.DNSNames)
			}
			if !bytes.Equal(r.Raw, der) {
				t.Error("ParseRequest: Raw is not the input")
			}
			if !bytes.Contains(r.RawSubject, []byte(c.text)) {
				t.Errorf("ParseRequest: RawSubject is %q, want it to contain %q", r.RawSubject, []byte(c.text))
			}
		})
	}
}

func FuzzParseRequest(f *testing.F) {
	f.Add(asked(f, unit(cbasn1.PrintableString, "a_b"), certfile.OldExtensionRequest))
	f.Add(asked(f, unit(cbasn1.UTF8String, "a"), nil))

	f.Fuzz(func(t *testing.T, der []byte) {
		r, err := certfile.ParseRequest(der)
		if err != nil {
			return
		}
		if !bytes.Equal(r.Raw, der) || !bytes.Contains(der, r.RawTBSCertificateRequest) {
			t.Error("it is another request")
		}
	})
}
