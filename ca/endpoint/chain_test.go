package endpoint_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"net/http/httptest"
	"testing"
	"time"

	"chancery/ca/endpoint"
	"chancery/internal/certfile"
)

func TestChains(t *testing.T) {
	const year, forClients = 365 * 24 * time.Hour, 300 * 24 * time.Hour
	now := time.Now()
	key := func(name string) ed25519.PrivateKey {
		return ed25519.NewKeyFromSeed(bytes.Repeat([]byte(name), 32)[:32])
	}
	sign := func(name, by string, lifetime time.Duration) []byte {
		c := &x509.Certificate{
			SerialNumber: big.NewInt(0x1234), Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-time.Hour),
			NotAfter: now.Add(lifetime),
			IsCA:     name != "leaf", BasicConstraintsValid: true, DNSNames: []string{"a.lab"},
		}
		if lifetime == forClients {
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
		}

		der, err := x509.CreateCertificate(nil, c, &x509.Certificate{Subject: pkix.Name{CommonName: by}}, key(name).Public(), key(by))
		if err != nil {
			t.Fatal(err)
		}

		return der
	}

	root, issuer, leaf := sign("root", "root", year), sign("issuer", "root", year), sign("leaf", "issuer", year)
	cross, stale := sign("root", "old root", year), sign("issuer", "root", -time.Minute)
	negative := bytes.Replace(leaf, []byte{2, 2, 0x12, 0x34}, []byte{2, 2, 0xff, 0x34}, 1)
	for name, c := range map[string]struct {
		sent, ours, roots [][]byte
		want              endpoint.Status
	}{
		"complete":                      {[][]byte{leaf, issuer}, [][]byte{issuer}, [][]byte{root}, endpoint.Good},
		"alone":                         {[][]byte{leaf}, [][]byte{issuer}, [][]byte{root}, endpoint.Incomplete},
		"the root in its place":         {[][]byte{leaf, root}, [][]byte{issuer}, [][]byte{root}, endpoint.Incomplete},
		"an expired issuer":             {[][]byte{leaf, stale}, [][]byte{issuer}, [][]byte{root}, endpoint.Incomplete},
		"without the cross-certificate": {[][]byte{leaf, issuer}, [][]byte{issuer, cross}, [][]byte{root}, endpoint.Good},
		"a root that is not given":      {[][]byte{leaf, issuer}, [][]byte{issuer}, nil, endpoint.Good},
		"a client's":                    {[][]byte{sign("leaf", "issuer", forClients)}, nil, nil, endpoint.WrongPurpose},
		"an appliance's own":            {[][]byte{negative}, nil, [][]byte{root}, endpoint.Good},
	} {
		s := httptest.NewUnstartedServer(nil)
		s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: c.sent, PrivateKey: key("leaf")}}}
		s.StartTLS()
		results := endpoint.Check(t.Context(), new(net.Dialer).DialContext,
			[]endpoint.Endpoint{{Address: s.Listener.Addr().String(), Name: "a.lab"}})
		s.Close()

		found, err := endpoint.Assess(results, now, certfile.PoolOf(c.roots), func(*x509.Certificate) (endpoint.Record, error) {
			return endpoint.Record{Ours: c.ours != nil, Issuers: c.ours}, nil
		})
		if err != nil {
			t.Fatalf("%s: Assess: %v", name, err)
		}
		if found[0].Status != c.want {
			t.Errorf("%s: the status is %s (%s), want %s", name, found[0].Status, found[0].Problem, c.want)
		}
	}
}
