package certfile_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"math/big"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"chancery/internal/certfile"
	"chancery/test/kit/expect"
)

// made returns a self-signed certificate.
func made(t testing.TB, cn string) []byte {
	t.Helper()

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(0x1234), Subject: pkix.Name{CommonName: cn}, NotAfter: time.Now().Add(time.Hour), IsCA: true,
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	return der
}

func wide(s string) string {
	var b strings.Builder
	for _, u := range utf16.Encode([]rune("\ufeff" + s)) {
		b.Write([]byte{byte(u), byte(u >> 8)})
	}
	return b.String()
}

// All certificates of a file come out, or an error; none is skipped.
func TestCertificates(t *testing.T) {
	one, two := made(t, "one"), made(t, "two")
	text := func(der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	both := text(one) + text(two)
	for what, in := range map[string]string{
		"plain": both, "byte order mark": "\ufeff" + both, "glued": strings.TrimSpace(text(one)) + text(two),
		"CR LF": strings.ReplaceAll(both, "\n", "\r\n"), "UTF-16": wide(both),
		"text around": "Certificate:\n  Data: x\n" + text(one) + "Bag Attributes\n friendlyName: é\n" + text(two) + "end",
		"indented":    "  " + strings.ReplaceAll(both, "\n", "\n  "), "in one line": strings.ReplaceAll(both, "\n", " "),
		"other blocks too": text(one) + string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: []byte{1}})) + text(two),
		"openssl's word":   strings.ReplaceAll(both, "CERTIFICATE", "X509 CERTIFICATE"),
	} {
		got, err := certfile.Certificates([]byte(in))
		if err != nil || len(got) != 2 || !bytes.Equal(got[0], one) || !bytes.Equal(got[1], two) {
			t.Errorf("%s: got %d certificates, %v; want both, in order", what, len(got), err)
		}
	}

	for what, in := range map[string]string{"DER": string(one), "base64": base64.StdEncoding.EncodeToString(one) + "\r\n"} {
		if got, err := certfile.Certificates([]byte(in)); err != nil || len(got) != 1 || !bytes.Equal(got[0], one) {
			t.Errorf("%s: got %d certificates, %v; want the first alone", what, len(got), err)
		}
	}

	for what, c := range map[string]struct{ in, says string }{
		"nothing":     {"", "neither PEM"},
		"cut off":     {text(one) + text(two)[:200], "has no line"},
		"another end": {strings.Replace(both, "-----END CERTIFICATE-----", "-----END CERTIFICATES-----", 1), "line 1: "},
		"a key":       {string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: []byte{1}})), "but PUBLIC KEY"},
		"no base64":   {"-----BEGIN CERTIFICATE-----\n!!\n-----END CERTIFICATE-----", "base64"},
	} {
		if got, err := certfile.Certificates([]byte(c.in)); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: got %d certificates, %v; want an error that says %q", what, len(got), err, c.says)
		}
	}
}

// A certificate with an underscore in a PrintableString is read with its own bytes.
func TestParse(t *testing.T) {
	der := made(t, "h1xold")
	at := bytes.Index(der, []byte("h1xold"))
	if _, err := certfile.Parse(der); err != nil || der[at-2] != 19 {
		t.Fatalf("%v; its name has tag %d", err, der[at-2])
	}

	der = bytes.ReplaceAll(der, []byte("h1xold"), []byte("h1_old"))
	if _, err := x509.ParseCertificate(der); err == nil {
		t.Fatal("Go reads it: this test has no object any more")
	}

	before := bytes.Clone(der)
	c, err := certfile.Parse(der)
	if err != nil || !bytes.Equal(der, before) {
		t.Fatalf("Parse = %v, and it changed its input: %v; want neither", err, !bytes.Equal(der, before))
	}

	expect.Equal(t, "Parse: serial number", c.SerialNumber.Int64(), 0x1234)
	expect.Equal(t, "Parse: Subject.CommonName", c.Subject.CommonName, "h1_old")
	if !bytes.Equal(c.Raw, der) {
		t.Error("Parse: Raw is not the input")
	}
	if !bytes.Contains(der, c.RawTBSCertificate) {
		t.Error("Parse: RawTBSCertificate is not a part of the input")
	}
	if !bytes.Contains(c.RawSubject, []byte("\x13\x06h1_old")) {
		t.Errorf("Parse: RawSubject is %q, want the name as it was written", c.RawSubject)
	}
	if !bytes.Equal(c.RawSubject, c.RawIssuer) {
		t.Errorf("Parse: RawSubject is %x, want %x", c.RawSubject, c.RawIssuer)
	}

	_, err = certfile.Parse([]byte("x"))
	expect.Error(t, "Parse of x", err, "x509: ")

	negative := bytes.Replace(der, []byte{2, 2, 0x12, 0x34}, []byte{2, 2, 0xff, 0x34}, 1)
	if _, err := certfile.Parse(negative); err != nil {
		t.Errorf("Parse with a negative serial: %v", err)
	}
	expect.Equal(t, "HasNegativeSerial(negative)", certfile.HasNegativeSerial(negative), true)
	expect.Equal(t, "HasNegativeSerial(positive)", certfile.HasNegativeSerial(der), false)
	expect.Equal(t, "Identify", certfile.Identify(negative), "serial -cc")
}

func FuzzObjects(f *testing.F) {
	der := made(f, "h1_old")
	f.Add(der)
	f.Add([]byte(wide("-----BEGIN A-----\nx: y\n\nAAAA\n-----END A-----")))
	f.Add(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))

	f.Fuzz(func(t *testing.T, b []byte) {
		all, err := certfile.Objects(b)
		if err == nil && len(all) == 0 {
			t.Error("nothing came of it, and no error")
		}

		for _, one := range all {
			if c, err := certfile.Parse(one.Bytes); err == nil && !bytes.HasPrefix(one.Bytes, c.Raw) {
				t.Error("other bytes")
			}
			_, _ = certfile.Identify(one.Bytes), certfile.HasNegativeSerial(one.Bytes)
		}
	})
}

func TestPEMFromAWebPage(t *testing.T) {
	der := made(t, "a")
	pasted := strings.NewReplacer(" ", "\u00a0", "\n", "\u200b\n\u3000").Replace(string(certfile.PEM(der)))

	got, err := certfile.Certificates([]byte(pasted))
	if err != nil || len(got) != 1 || !bytes.Equal(got[0], der) {
		t.Errorf("got %d certificates, %v; want the one that was pasted", len(got), err)
	}

	key := "-----BEGIN\u00a0PRIVATE\u00a0KEY-----\nAAAA\n-----END\u00a0PRIVATE\u00a0KEY-----\n"
	if _, err := certfile.Request([]byte(key)); !errors.Is(err, certfile.ErrPrivateKey) {
		t.Errorf("a private key as a request: got %v, want ErrPrivateKey", err)
	}
}
