package endpoint_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca/endpoint"
	"chancery/internal/egress"
	"chancery/test/kit/expect"
)

func TestParse(t *testing.T) {
	list, err := endpoint.Parse(
		[]byte("\ufeff# shops\r\nWWW.example.test:443\r\n\r\n[fd00::1]:8443  shop.test # one\nwww.example.test:443"))
	if err != nil {
		t.Fatalf("Parse: %v", err)
	}
	expect.Equal(t, "the endpoints", fmt.Sprint(list), "[www.example.test:443 [fd00::1]:8443 shop.test]")
	if list, err := endpoint.Parse([]byte("# saved on a Mac\ra.test:443\rb.test:443\r")); err != nil || len(list) != 2 {
		t.Errorf("lines that end in CR: %v, %v", list, err)
	}

	for _, bad := range []string{
		"a.test", "a.test:0", "a.test:1-9", ":443", "10.0.0.0/8:443", "*.test:443", "https://a.test", "a.test:1 b c",
	} {
		if _, err := endpoint.Parse([]byte("\n" + bad)); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
			t.Errorf("Parse(%q) = %v, want an error that begins with line 2", bad, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("a.test:443 b.test\n[::1]:1 # c"))
	f.Fuzz(func(t *testing.T, text []byte) {
		list, _ := endpoint.Parse(text)
		for _, e := range list {
			if again, err := endpoint.Parse([]byte(e.String())); err != nil || again[0] != e {
				t.Errorf("%q is read back as %v, %v", e, again, err)
			}
		}
	})
}

func TestCheck(t *testing.T) {
	mutual, plain := httptest.NewUnstartedServer(nil), httptest.NewServer(nil)
	defer plain.Close()
	mutual.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
	mutual.StartTLS()
	defer mutual.Close()
	list := []endpoint.Endpoint{{Address: mutual.Listener.Addr().String()}, {Address: plain.Listener.Addr().String()}}
	var dialled atomic.Int32
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		dialled.Add(1)
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	x, got := mutual.Certificate(), endpoint.Check(t.Context(), dial, list)
	if !bytes.Equal(got[0].DER, x.Raw) || got[1].DER != nil || got[1].Problem == "" || dialled.Load() != 2 {
		t.Fatalf("%d connections: %+v", dialled.Load(), got)
	}
	guard := &egress.Guard{Dial: dial} // allows no loopback
	if refused := endpoint.Check(t.Context(), guard.DialContext, list); !strings.Contains(refused[0].Problem, "not allowed") ||
		dialled.Load() != 2 {
		t.Errorf("through the guard: %+v", refused)
	}

	misnamed, during := got[0], x.NotBefore.Add(time.Hour)
	misnamed.Name = "other.test"
	for want, c := range map[endpoint.Status]struct {
		result endpoint.Result
		now    time.Time
		record endpoint.Record
	}{
		endpoint.Good:        {got[0], during, endpoint.Record{Renewed: true, Requester: "server:node-1"}},
		endpoint.Unreachable: {result: got[1], now: during},
		endpoint.WrongName:   {result: misnamed, now: during},
		endpoint.Expired:     {result: got[0], now: x.NotAfter.Add(time.Hour)},
		endpoint.Expiring:    {result: got[0], now: x.NotAfter.Add(-time.Hour)},
		endpoint.NotYetValid: {result: got[0], now: x.NotBefore.Add(-time.Hour)},
		endpoint.Revoked:     {got[0], during, endpoint.Record{Revoked: true, Renewed: true}},
		endpoint.Outdated:    {got[0], during, endpoint.Record{Renewed: true}},
	} {
		found, err := endpoint.Assess([]endpoint.Result{c.result}, c.now, nil,
			func(*x509.Certificate) (endpoint.Record, error) { return c.record, nil })
		if err != nil || found[0].Status != want {
			t.Errorf("want %s: %v, %v", want, found, err)
		}
	}
}

func TestListIsLimited(t *testing.T) {
	expect.Boundary(t, "the number of endpoints", endpoint.MaxListed, endpoint.MaxListed+1, func(n int) error {
		var text []byte
		for port := range n {
			text = fmt.Appendf(text, "a.test:%d\n", port+1)
		}
		_, err := endpoint.Parse(text)
		return err
	})
}

func TestReplaceRecordsWhoListedHowMany(t *testing.T) {
	entry, _ := endpoint.Replace(make([]endpoint.Endpoint, 3), "officer:ada", time.Now())
	leaf := audit.Leaf{Fields: entry.Fields.Sorted()}
	requester, _ := leaf.Get(audit.TagRequester)
	count, _ := leaf.Uint(audit.TagCount)

	expect.Equal(t, "the requester", string(requester), "officer:ada")
	expect.Equal(t, "the count", count, 3)
}

func TestFindingsBeginWithTheEarliestExpiry(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	var results []endpoint.Result
	for _, year := range []int{2032, 2030, 2031} {
		template := &x509.Certificate{NotAfter: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		expect.Outcome(t, "CreateCertificate", err, "")
		results = append(results, endpoint.Result{DER: der})
	}

	found, err := endpoint.Assess(results, time.Now(), nil, func(*x509.Certificate) (none endpoint.Record, _ error) { return none, nil })
	expect.Outcome(t, "Assess", err, "")
	for i, finding := range found {
		expect.Equal(t, fmt.Sprint("the expiry of finding ", i), finding.Certificate.NotAfter.Year(), 2030+i)
	}
}
