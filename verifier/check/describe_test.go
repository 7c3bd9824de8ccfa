package check

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net"
	"testing"
	"time"
)

func describedCertificate(t testing.TB) []byte {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{
		SerialNumber:   big.NewInt(0x80),
		Subject:        pkix.Name{Organization: []string{"Example"}, CommonName: "ada", SerialNumber: "7"},
		NotAfter:       time.Date(2051, 1, 2, 3, 4, 5, 0, time.UTC),
		DNSNames:       []string{"a.example", "*.b.example"},
		EmailAddresses: []string{"ada@example.org"},
		IPAddresses:    []net.IP{net.IPv4(192, 0, 2, 7).To4()},
	}

	der, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func TestDescribe(t *testing.T) {
	d, err := Describe(describedCertificate(t))
	if err != nil {
		t.Fatal(err)
	}

	got := fmt.Sprintf("%x | %s | %s | %s | %s", d.Serial, d.NotAfter.UTC().Format(time.DateTime), d.Subject(), d.DNSNames, d.OtherNames)
	const want = "80 | 2051-01-02 03:04:05 | O=Example, CN=ada, 2.5.4.5=7 | [a.example *.b.example] | [email:ada@example.org ip:192.0.2.7]"
	if got != want {
		t.Errorf("Describe = %s, want %s", got, want)
	}
}

func FuzzDescribe(f *testing.F) {
	f.Add(describedCertificate(f))
	f.Fuzz(func(t *testing.T, der []byte) {
		d, err := Describe(der)
		if err != nil {
			return
		}

		d.Subject()
		if c, err := x509.ParseCertificate(der); err == nil && fmt.Sprint(c.DNSNames) != fmt.Sprint(d.DNSNames) {
			t.Errorf("the DNS names are %q, and crypto/x509 reads %q", d.DNSNames, c.DNSNames)
		}
	})
}
