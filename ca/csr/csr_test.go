package csr_test

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"testing"

	"chancery/ca/csr"
	"chancery/internal/dn"
	"chancery/internal/refusal"
	"chancery/test/kit/expect"
)

func TestInfoIsWhatTheKeyWouldSign(t *testing.T) {
	tmpl, err := csr.Template("WWW.example.test, 10.0.0.1\nFD00::1 a@example.test spiffe://lab/db www.example.test",
		dn.Name{{Type: "O", Value: "Lab"}})
	key, keyErr := csr.GenerateKey("P-384")
	if err := errors.Join(err, keyErr); err != nil {
		t.Fatal(err)
	}

	der, err := x509.CreateCertificateRequest(rand.Reader, tmpl, key)
	whole, parseErr := x509.ParseCertificateRequest(der)
	if err := errors.Join(err, parseErr); err != nil {
		t.Fatal(err)
	}

	const want = "CN=www.example.test,O=Lab [www.example.test] [10.0.0.1 fd00::1] [a@example.test] [spiffe://lab/db]"
	got := fmt.Sprint(whole.Subject, whole.DNSNames, whole.IPAddresses, whole.EmailAddresses, whole.URIs)
	expect.Equal(t, "the request's subject and names", got, want)
	if info, err := csr.Info(tmpl, whole.RawSubjectPublicKeyInfo); err != nil || !bytes.Equal(info, whole.RawTBSCertificateRequest) {
		t.Errorf("Info = %x, %v; want %x", info, err, whole.RawTBSCertificateRequest)
	}

	_, err = csr.Info(tmpl, []byte{0x30, 0})
	expect.Error(t, "Info with an empty key", err, "it is not a public key")
}

// Any text gives a request, or a refusal that a person can read.
func FuzzTemplate(f *testing.F) {
	for _, s := range []string{"", "a..b", "*.a.test ::1", "@", "x://", "日本.test"} {
		f.Add(s)
	}

	f.Fuzz(func(t *testing.T, names string) {
		tmpl, err := csr.Template(names, nil)
		if err == nil {
			_, err = csr.Sample(tmpl)
		}
		if err != nil && refusal.As(err) == nil {
			t.Errorf("a request for %q: got %v, want success or a refusal", names, err)
		}
	})
}

func TestKeyTypesInAnyCase(t *testing.T) {
	for _, kind := range []string{"ed25519", "ED25519", "p-256", "rsa-2048"} {
		if _, err := csr.GenerateKey(kind); err != nil {
			t.Error(err)
		}
	}
}
