package trust

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/pdf"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

func TestVerdictRefuses(t *testing.T) {
	s := softsigner.NewUnder(t, "P-256", "ML-DSA-44") // for which the fake's timestamps need no OpenSSL
	roots := x509.NewCertPool()
	roots.AddCert(s.Root)

	digest := sha256.Sum256([]byte("a file"))
	frame := &formats.CMS{ContentType: cms.OIDData, Digest: digest[:]}
	unstamped := formats.Signature{Frame: frame, Value: s.CMS(t, frame, crypto.SHA256, false)}
	stamped := formats.Signature{Frame: frame, Value: s.CMS(t, frame, crypto.SHA256, true)}

	borrowed := (&party{s.Chain[0], s.Key.(*ecdsa.PrivateKey)}).sign(t, frame, s.Issuer())
	borrowed.Stamp(s.Token(t, digest[:]))
	withBorrowedStamp, err := borrowed.DER()
	expect.ErrorIs(t, "DER", err, nil)

	bare := &formats.Bare{Digest: digest[:]}
	value, err := s.Key.Sign(rand.Reader, digest[:], crypto.SHA256)
	expect.ErrorIs(t, "Sign", err, nil)

	for _, c := range []struct {
		name, problem string
		signature     formats.Signature
		later         time.Duration
	}{
		{"CMS", "", unstamped, 0},
		{"time in the future", "claims a time in the future", unstamped, -2 * time.Hour},
		{"expired with a timestamp", "", stamped, 48 * time.Hour},
		{"expired without a timestamp", "without a time-stamp", unstamped, 48 * time.Hour},
		{"timestamp of other data", "covers different data", formats.Signature{Frame: frame, Value: withBorrowedStamp}, 0},
		{"changed file", "was changed", formats.Signature{Frame: frame, Value: unstamped.Value, Err: formats.ErrTampered}, 0},

		{"plain", "", formats.Signature{Frame: bare, Value: value, Chain: s.Chain}, 0},
		{"no certificate", "carries no certificate", formats.Signature{Frame: bare, Value: value}, 0},
		{"wrong value", "signed with another key", formats.Signature{Frame: bare, Value: value[1:], Chain: s.Chain}, 0},
		{"OpenPGP without a keyring", "key is not known", formats.Signature{Frame: &formats.OpenPGP{}}, 0},
	} {
		v := Anchors{Roots: roots, Now: time.Now().Add(c.later)}.evaluate("cms", c.signature)
		expect.Equal(t, c.name+": Valid", v.Valid, c.problem == "")
		expect.Contains(t, c.name, v.Problem, c.problem)
	}
}

func TestPurposeRefusesUnsuitableUsages(t *testing.T) {
	mail := &x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageEmailProtection}}
	servers := &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	expect.Equal(t, "signing a document", allowsPurpose([]*x509.Certificate{mail, {}}, false), true)
	expect.Equal(t, "signing code", allowsPurpose([]*x509.Certificate{mail, {}}, true), false)
	expect.Equal(t, "under a root for servers", allowsPurpose([]*x509.Certificate{mail, {}, servers}, false), false)

	mail.KeyUsage = x509.KeyUsageKeyEncipherment
	expect.Equal(t, "with an encryption key", allowsPurpose([]*x509.Certificate{mail, {}}, false), false)
}

func TestFileRefusesUnknownFormat(t *testing.T) {
	_, err := File(packages.Open(t, "file", nil), "unknown", nil, Anchors{})
	expect.Error(t, "File", err, "there is no format")
}

func TestFileRefusesTimestampWithoutSignature(t *testing.T) {
	document := "%PDF-1.7\n"
	table := "xref\n0 4\n0000000000 65535 f \n"
	for i, object := range []string{"/Catalog /Pages 2 0 R", "/Pages /Kids [3 0 R] /Count 1", "/Page /Parent 2 0 R /MediaBox [0 0 9 9]"} {
		table += fmt.Sprintf("%010d 00000 n \n", len(document))
		document += fmt.Sprintf("%d 0 obj\n<</Type %s>>\nendobj\n", i+1, object)
	}
	document += fmt.Sprintf("%strailer\n<</Size 4 /Root 1 0 R>>\nstartxref\n%d\n%%%%EOF\n", table, len(document))

	prepared, err := pdf.PrepareDocumentStamp(packages.Open(t, "a.pdf", []byte(document)), formats.Options{Reserve: 20_000})
	expect.ErrorIs(t, "PrepareDocumentStamp", err, nil)
	token := softsigner.NewUnder(t, "P-256", "ML-DSA-44").Token(t, prepared.Statement().Digest)
	var stamped bytes.Buffer
	expect.ErrorIs(t, "Embed", prepared.Embed(&stamped, token), nil)

	_, err = File(packages.Open(t, "a.pdf", stamped.Bytes()), "pdf", nil, Anchors{})
	expect.Error(t, "File", err, "but no signature")
}
