package repository_test

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
)

func TestCRLIsCachedForSecondsOnly(t *testing.T) {
	f := NewFixture(t)
	w := f.Do(Call{Path: "/crl/issuing.crl", Plain: true})
	h := w.Header()
	expect.Equal(t, "the CRL: status", w.Code, 200)
	expect.Equal(t, "the CRL: body", w.Body.String(), string(PKI().CRL))
	expect.Equal(t, "the CRL: Cache-Control", h.Get("Cache-Control"), "public, max-age=5, must-revalidate")
	expect.Equal(t, "the CRL: Last-Modified", h.Get("Last-Modified"), PKI().CRLThisUpdate.Format(http.TimeFormat))
	if !strings.HasPrefix(h.Get("Etag"), `"`) {
		t.Errorf("the CRL: Etag is %q, want it to begin with %q", h.Get("Etag"), `"`)
	}

	for name, cond := range map[string]map[string]string{
		"etag": {"If-None-Match": h.Get("Etag")}, "date": {"If-Modified-Since": h.Get("Last-Modified")}, "any": {"If-None-Match": "*"},
	} {
		if w := f.Do(Call{Path: "/crl/issuing.crl", Plain: true, Header: cond}); w.Code != 304 || w.Body.Len() != 0 {
			t.Errorf("a request with a condition (%s) = %d with %d bytes, want 304 without a body", name, w.Code, w.Body.Len())
		}
	}

	for _, cond := range []map[string]string{
		{"If-None-Match": `"other"`}, {"Range": "bytes=0-1"}, {"Range": "bytes=9999999-"}, {"Range": "x"}, {"If-Match": `"other"`},
		{"If-Unmodified-Since": "Mon, 02 Jan 2006 15:04:05 GMT"},
	} {
		if w := f.Do(Call{Path: "/crl/issuing.crl", Plain: true, Header: cond}); w.Code != 200 || w.Body.String() != string(PKI().CRL) {
			t.Errorf("a request with %v = %d with %d bytes, want 200 with the whole CRL", cond, w.Code, w.Body.Len())
		}
	}

	if w := f.Do(Call{Method: "HEAD", Path: "/crl/issuing.crl", Plain: true}); w.Code != 200 || w.Body.Len() != 0 ||
		w.Header().Get("Content-Length") == "" {
		t.Errorf("HEAD = %d with %d bytes, want 200 with a length and no body", w.Code, w.Body.Len())
	}
}

// discard is a client that reads and keeps nothing.
type discard struct{ h http.Header }

func (d discard) Header() http.Header         { return d.h }
func (d discard) Write(b []byte) (int, error) { return len(b), nil }
func (d discard) WriteHeader(int)             {}

// Everybody may ask for all CRLs of an issuer, many times at once: that costs no copy each time.
func TestAttackAllCRLsInMemory(t *testing.T) {
	f := NewFixture(t)
	f.CA.CRLDER = make([]byte, 4<<20)
	ask := func() {
		r := httptest.NewRequest("GET", PublicHTTP+"/crl/issuing/all.pem", nil)
		f.HTTP().ServeHTTP(discard{http.Header{}}, r)
	}
	ask()

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 10 {
		ask()
	}

	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 8<<20 {
		t.Errorf("ATTACK WORKED: ten requests took %d bytes of memory", n)
	}
}

// A CRL whose successor is late is still served – it says itself that it is old – but no cache keeps it.
func TestLateCRLIsNotCached(t *testing.T) {
	f := NewFixture(t)
	f.CA.CRLNextUpdate = time.Now().Add(-time.Minute)
	if w := f.Do(Call{Path: "/crl/issuing.crl", Plain: true}); w.Code != 200 || w.Header().Get("Cache-Control") != "no-cache" {
		t.Errorf("a late CRL = %d with the Cache-Control %q, want 200 with no-cache", w.Code, w.Header().Get("Cache-Control"))
	}
	f.CA.Fail = errors.New("disk I/O error")
	WantProblem(t, f.Do(Call{Path: "/crl/issuing.crl", Plain: true}), 500, "internal")
}

func TestRootsAreSortedPEM(t *testing.T) {
	f := NewFixture(t)
	a, b := PKI().Root, PKI().Issuing
	f.CA.RootsDER = [][]byte{a, b}
	one := f.Do(Call{Path: "/roots.pem", Plain: true})
	f.CA.RootsDER = [][]byte{b, a}
	two := f.Do(Call{Path: "/roots.pem"})
	if one.Body.String() != two.Body.String() || one.Header().Get("Etag") != two.Header().Get("Etag") {
		t.Error("the order of roots shows")
	}

	rest, n := one.Body.Bytes(), 0
	for block, r := pem.Decode(rest); block != nil; block, r = pem.Decode(r) {
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			t.Error(err)
		}
		n++
	}

	if n != 2 {
		t.Errorf("got %d roots, want 2", n)
	}

	f.CA.RootsDER = nil
	WantProblem(t, f.Do(Call{Path: "/roots.pem"}), 404, "not-found")
}

// A path without a name must not fall through to the CA's default issuer.
func TestIssuerMustBeNamed(t *testing.T) {
	f := NewFixture(t)
	for _, path := range []string{"/ca/.cer", "/ca/", "/ca/issuing", "/ca/issuing.crl", "/crl/.crl", "/crl/issuing.cer"} {
		WantProblem(t, f.Do(Call{Path: path, Plain: true}), 404, "not-found")
	}
}
