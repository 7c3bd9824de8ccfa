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

	. "chancery/test/kit/webtest"
)

func TestCRLIsCachedForSecondsOnly(t *testing.T) {
	f := NewFixture(t)
	w := f.Do(Call{Path: "/crl/issuing.crl", Plain: true})
	h := w.Header()
	if w.Code != 200 || w.Body.String() != string(PKI().CRL) || h.Get("Cache-Control") != "public, max-age=5, must-revalidate" ||
		h.Get("Last-Modified") != PKI().CRLThisUpdate.Format(http.TimeFormat) || !strings.HasPrefix(h.Get("Etag"), `"`) {
		t.Errorf("%d %v", w.Code, h)
	}

	for name, cond := range map[string]map[string]string{
		"etag": {"If-None-Match": h.Get("Etag")}, "date": {"If-Modified-Since": h.Get("Last-Modified")}, "any": {"If-None-Match": "*"},
	} {
		if w := f.Do(Call{Path: "/crl/issuing.crl", Plain: true, Header: cond}); w.Code != 304 || w.Body.Len() != 0 {
			t.Errorf("%s: %d", name, w.Code)
		}
	}

	for _, cond := range []map[string]string{
		{"If-None-Match": `"other"`}, {"Range": "bytes=0-1"}, {"Range": "bytes=9999999-"}, {"Range": "x"}, {"If-Match": `"other"`},
		{"If-Unmodified-Since": "Mon, 02 Jan 2006 15:04:05 GMT"},
	} {
		if w := f.Do(Call{Path: "/crl/issuing.crl", Plain: true, Header: cond}); w.Code != 200 || w.Body.String() != string(PKI().CRL) {
			t.Errorf("%v: %d", cond, w.Code)
		}
	}

	if w := f.Do(Call{Method: "HEAD", Path: "/crl/issuing.crl", Plain: true}); w.Code != 200 || w.Body.Len() != 0 ||
		w.Header().Get("Content-Length") == "" {
		t.Errorf("HEAD: %d, %d bytes", w.Code, w.Body.Len())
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
		t.Errorf("%d %s", w.Code, w.Header().Get("Cache-Control"))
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
		t.Errorf("%d roots", n)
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
