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
	if got := fmt.Sprint(whole.Subject, whole.DNSNames, whole.IPAddresses, whole.EmailAddresses, whole.URIs); got != want {
		t.Error(got)
	}
	if info, err := csr.Info(tmpl, whole.RawSubjectPublicKeyInfo); err != nil || !bytes.Equal(info, whole.RawTBSCertificateRequest) {
		t.Errorf("%x, %v", info, err)
	}
	if _, err := csr.Info(tmpl, []byte{0x30, 0}); err == nil {
		t.Error("an empty key is accepted")
	}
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
			t.Error(err)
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
