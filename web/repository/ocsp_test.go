package repository_test

import (
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/ca/responder"
	. "chancery/test/kit/webtest"
)

// The responses of fakeCA are the requests, so that each way of asking can be seen.
func TestOCSPOverHTTP(t *testing.T) {
	f := NewFixture(t)
	request := "\xfb\xef\xff\x00//++" // its base64 has + and /
	text := base64.StdEncoding.EncodeToString([]byte(request))
	for _, path := range []string{url.PathEscape(text), text, "/" + text, strings.ReplaceAll(text, "+", "%2b")} {
		w := f.Do(Call{Path: "/ocsp/" + path, Plain: true})
		h := w.Header()
		if w.Code != 200 || w.Body.String() != request || h.Get("Content-Type") != "application/ocsp-response" {
			t.Errorf("GET /ocsp/%s: %d %q %v", path, w.Code, w.Body, h)
		}

		expires, err := http.ParseTime(h.Get("Expires"))
		if h.Get("Cache-Control") != "max-age=5, public, no-transform, must-revalidate" ||
			h.Get("Last-Modified") != PKI().CRLThisUpdate.Format(http.TimeFormat) ||
			err != nil || time.Until(expires) > 5*time.Second || h.Get("Etag") == "" {
			t.Errorf("headers of RFC 5019 §6.2: %v", h)
		}
		if w := f.Do(Call{Path: "/ocsp/" + path, Plain: true, Header: map[string]string{"If-None-Match": h.Get("Etag")}}); w.Code != 304 ||
			w.Body.Len() != 0 {
			t.Errorf("unchanged: %d with %d bytes", w.Code, w.Body.Len())
		}
	}

	post := func(body string) string {
		w := f.Do(Call{
			Method: "POST", Path: "/ocsp", Plain: true, Body: body, Header: map[string]string{"Content-Type": "application/ocsp-request"},
		})
		if w.Code != 200 || w.Header().Get("Content-Type") != "application/ocsp-response" {
			t.Errorf("POST = %d %v, want 200 with an OCSP response", w.Code, w.Header())
		}
		return w.Body.String()
	}

	if post(request) != request {
		t.Error("POST does not hand on what it got")
	}

	malformed := string(ocsp.MalformedRequestErrorResponse)
	if post(strings.Repeat("x", responder.MaxRequest+1)) != malformed || post("") != malformed ||
		f.Do(Call{Path: "/ocsp/!", Plain: true}).Body.String() != malformed {
		t.Error("no request is not called malformed")
	}
	if w := f.Do(Call{Path: "/ocsp/!", Plain: true}); w.Header().Get("Cache-Control") != "no-store" {
		t.Errorf("caches may keep an error: %v", w.Header())
	}
}

func TestOCSPErrorsAreCounted(t *testing.T) {
	f := NewFixture(t)
	get := func(path string) {
		if w := f.Do(Call{Path: path, Plain: true}); w.Code != 200 {
			t.Errorf("GET %s: status %d, want 200", path, w.Code)
		}
	}

	get("/ocsp/AAAA")
	get("/ocsp/!")
	f.CA.Fail = errors.New("no database")
	get("/ocsp/AAAA")
	if got := f.Traffic()[0]; got.Service != "ocsp" || got.ByClass != [4]uint64{1, 0, 1, 1} {
		t.Errorf("counted %+v, want ocsp with the classes [1 0 1 1]", got)
	}
}
