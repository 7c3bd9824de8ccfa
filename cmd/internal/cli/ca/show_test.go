package ca

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"chancery/api"
	"chancery/internal/certfile"
	"chancery/internal/dn"
)

func TestShowTellsTheLimitsOfAnIssuer(t *testing.T) {
	name, err := dn.Parse("/CN=Old CA/O=Corp/emailAddress=ca@corp.test")
	if err != nil {
		t.Fatal(err)
	}

	tmpl := &x509.Certificate{PermittedDNSDomains: []string{".corp.test"}, ExcludedDNSDomains: []string{"hr.corp.test"}}
	if tmpl.RawSubject, err = name.DER(); err != nil {
		t.Fatal(err)
	}

	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	end := time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)
	var out strings.Builder
	printIssuer(&out, &api.Issuer{Certificate: string(certfile.PEM(der)), NotAfter: end, ChainEnds: end.AddDate(-9, 0, 0)})

	for _, want := range []string{
		"=ca@corp.test,O=Corp,CN=Old CA\n", "valid until\t2040-", "chain ends\t2031-", "only names\tdns:.corp.test",
		"no names\tdns:hr.corp.test",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}
