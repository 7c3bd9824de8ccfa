package ca_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"math/big"
	"strings"
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/san"
)

var searchNow = time.Date(2026, 11, 25, 12, 0, 0, 0, time.UTC)

// A pasted PEM finds its certificate, whatever the field has made of its line breaks.
func TestSearchByPEM(t *testing.T) {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	tmpl := &x509.Certificate{SerialNumber: big.NewInt(0x4f2a), Subject: pkix.Name{CommonName: "Jane Doe"}}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, k.Public(), k)
	if err != nil {
		t.Fatal(err)
	}

	der = bytes.ReplaceAll(der, []byte("Jane Doe"), []byte("Jane_Doe")) // which Go does not read, and other CAs have issued
	spki, _ := x509.MarshalPKIXPublicKey(k.Public())
	csr, _ := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, k)
	hash := sha256.Sum256(spki)
	c := &ca.Certificate{Serial: "4f2a", DER: der}
	for kind, der := range map[string][]byte{"CERTIFICATE": der, "CERTIFICATE REQUEST": csr, "PUBLIC KEY": spki} {
		text := string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
		forms := []string{
			text, strings.ReplaceAll(text, "\n", ""), strings.ReplaceAll(text, "\n", " "),
			"Certificate:\n  Data: …\n" + text, "\ufeff" + text,
		}
		if kind != "PUBLIC KEY" {
			forms = append(forms, base64.StdEncoding.EncodeToString(der))
		}

		for _, in := range forms {
			terms, err := certsearch.Parse(in, searchNow)
			if err != nil {
				t.Fatalf("parsing a %s as a search: %v", kind, err)
			}
			if last := terms[len(terms)-1]; last.Key != certsearch.ByKey || hex.EncodeToString(last.Octets) != hex.EncodeToString(hash[:]) {
				t.Errorf("a %s is parsed as %+v, want that it ends with the key %x", kind, terms, hash)
			}
			if q := (ca.Query{Terms: terms}); !q.Matches(c) {
				t.Errorf("%s does not find its certificate", kind)
			}
		}
	}
}

func FuzzParseSearch(f *testing.F) {
	for _, s := range []string{
		"vpn -eu", `cn:"Jane Doe" state:overdue`, "expires:2027-01-01..2027-02-01", "expires:<30d", "4F:2A:9C:07", "serial:4f*",
		"-----BEGIN PUBLIC KEY-----MFkw-----END PUBLIC KEY-----", "日本", "key:ab", "::1",
	} {
		f.Add(s)
	}

	c := &ca.Certificate{Serial: "4f2a", Names: []san.Name{{Kind: san.DNS, Value: "www.example.org"}}}
	f.Fuzz(func(t *testing.T, s string) {
		terms, err := certsearch.Parse(s, searchNow)
		if err != nil {
			var e *certsearch.Error
			if !errors.As(err, &e) || len(err.Error()) > 1000 {
				t.Fatalf("Parse(%q) = %v, want a certsearch.Error of at most 1000 bytes", s, err)
			}
			return
		}

		for _, term := range terms {
			if (term.Key == certsearch.BySerial || term.Key == certsearch.ByKey) != (len(term.Octets) > 0) || len(term.Octets) > 32 {
				t.Errorf("Parse(%q) has the term %+v, want 1 to 32 bytes in serials and keys, and none in others", s, term)
			}
		}

		(&ca.Query{Terms: terms, At: searchNow}).Matches(c)
	})
}
