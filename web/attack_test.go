package web_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
)

// A page of another site, or a form, cannot change anything; GET changes nothing.
//
// Threat WEB-02 (API and console): Cross-site request forgery. Defence: cross-origin writes rejected. See also TestAttack_WEB_02*.
func TestAttack_WEB_02_CrossSiteRequest(t *testing.T) {
	f := NewFixture(t)
	for name, h := range map[string]map[string]string{
		"origin null":    {"Origin": "null"},
		"other origin":   {"Origin": "https://evil.example"},
		"other port":     {"Origin": "https://ca.example"},
		"sub-domain":     {"Origin": "https://x.ca.example:8443"},
		"fetch metadata": {"Sec-Fetch-Site": "cross-site"},
		"same site only": {"Sec-Fetch-Site": "same-site"},
	} {
		for _, path := range []string{CertsPath, CertsPath + "/4f2a/revoke"} {
			p := WantProblem(t, f.Do(Call{Method: "POST", Path: path, Body: f.IssueBody(), Header: h}), 403, "cross-origin")
			if t.Failed() {
				t.Fatalf("%s, POST %s: got the problem %+v, want cross-origin", name, path, p)
			}
		}
	}

	for _, ct := range []string{
		"text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=x", "application/json; charset=utf-16",
		"application/jsonp", "",
	} {
		w := f.Do(Call{Method: "POST", Path: CertsPath, Body: f.IssueBody(), Header: map[string]string{"Content-Type": ct}})
		WantProblem(t, w, 415, "unsupported-media-type")
	}

	for _, m := range []string{"GET", "HEAD", "PUT", "DELETE", "PATCH"} {
		w := f.Do(Call{Method: m, Path: CertsPath + "/4f2a/revoke"})
		if w.Code != 405 {
			t.Errorf("%s revoke: status %d, want 405", m, w.Code)
		}
		if w.Header().Get("Allow") == "" {
			t.Errorf("%s revoke: 405 without Allow", m)
		}
	}

	if len(f.CA.Revoked) != 0 || f.CA.Asked.Profile != "" {
		t.Errorf("something reached the CA: %v %v", f.CA.Revoked, f.CA.Asked)
	}
}

// Members that are not the client's to set are refused, not ignored; nor does a case
// variant or a second copy of a member get through.
func TestAttack_WEB_07_MassAssignment(t *testing.T) {
	f := NewFixture(t)
	for name, body := range map[string]string{
		"role":          `{"csr": "x", "profile": "tls-server", "role": "admin"}`,
		"requester":     `{"requester": "acme:1", "csr": "x", "profile": "tls-server"}`,
		"serial":        `{"csr": "x", "profile": "tls-server", "serial": "01"}`,
		"case":          `{"CSR": "x", "profile": "tls-server"}`,
		"twice":         `{"csr": "x", "profile": "tls-server", "profile": "root"}`,
		"twice escaped": `{"csr": "x", "profile": "tls-server", "profil\u0065": "root"}`,
		"nested":        `{"csr": {"__proto__": 1}, "profile": "tls-server"}`,
	} {
		p := WantProblem(t, f.Do(Call{Method: "POST", Path: CertsPath, Body: body}), 400, "bad-json")
		if !strings.HasPrefix(p.Field, "/") {
			t.Errorf("%s: the field is %q, want a JSON pointer", name, p.Field)
		}
	}

	if f.CA.Asked.Profile != "" {
		t.Errorf("the CA was asked: %+v", f.CA.Asked)
	}
}

// Nothing that a client writes into a header makes it someone else.
func TestAttack_WEB_10_IdentityInHeaders(t *testing.T) {
	f := NewFixture(t)
	forged := map[string]string{
		"X-Forwarded-For": "203.0.113.66", "X-Real-Ip": "203.0.113.66", "Forwarded": "for=203.0.113.66", "X-Forwarded-Host": "evil.example",
		"X-Forwarded-Proto": "http",
		"X-Ssl-Client-Cert": "admin", "X-Client-Cert": "admin", "X-Forwarded-Client-Cert": "admin", "X-Remote-User": "admin",
		"X-Admin-Token": Token,
		"X-Request-Id":  "forged-id", "X-Http-Method-Override": "DELETE", "X-Original-Url": "/healthz", "X-Rewrite-Url": "/healthz",
	}
	WantProblem(t, f.Do(Call{Path: CertsPath, NoToken: true, Header: forged}), 401, "unauthorized")

	w := f.Do(Call{Path: CertsPath + "?limit=1", Header: forged})
	if w.Code != 200 || strings.Contains(w.Body.String()+w.Header().Get("Link"), "evil.example") {
		t.Errorf("%d: a forged host got into the answer: %s", w.Code, w.Body)
	}
	if id := w.Header().Get("X-Request-Id"); id == "forged-id" || len(id) != 36 {
		t.Errorf("request id %q", id)
	}
	if log := f.Logged.String(); strings.Contains(log, "203.0.113.66") || strings.Contains(log, "forged-id") {
		t.Errorf("the log believed a header:\n%s", log)
	}
}

func TestAttack_WEB_10_Tokens(t *testing.T) {
	f := NewFixture(t)
	for name, h := range map[string]string{
		"wrong": "Bearer nope", "empty": "Bearer ", "no scheme": Token, "basic": "Basic " + Token, "prefix": "Bearer " + Token + "x",
		"two spaces": "Bearer  " + Token, "list": "Bearer " + Token + ", Bearer x",
	} {
		for _, r := range f.Routes() {
			if r.Public {
				continue
			}

			w := f.Do(Call{
				Method: r.Method, Path: strings.Replace(r.Path, "{serial}", "4f2a", 1), Body: "{}",
				Header: map[string]string{"Authorization": h},
			})
			WantProblem(t, w, 401, "unauthorized")
			if w.Header().Get("WWW-Authenticate") == "" {
				t.Errorf("%s: no WWW-Authenticate", name)
			}
		}
	}

	_, twice := f.RoundTrip(Call{Path: CertsPath})
	twice.Header.Add("Authorization", "Bearer other")
	rec := httptest.NewRecorder()
	f.HTTPS().ServeHTTP(rec, twice)
	WantProblem(t, rec, 401, "unauthorized")
	w := f.Do(Call{Path: CertsPath + "?access_token=" + Token, NoToken: true})
	WantProblem(t, w, 401, "unauthorized")

	f.Do(Call{Path: CertsPath, Header: map[string]string{"Authorization": "bearer " + Token}})
	if strings.Contains(f.Logged.String(), Token) {
		t.Errorf("the token is in the log:\n%s", f.Logged)
	}

	p := WantProblem(t, f.Do(Call{Path: CertsPath, Plain: true}), 404, "not-found")
	if !strings.Contains(p.Detail, PublicURL) {
		t.Errorf("the HTTP door does not say where the API is: %s", p.Detail)
	}
}

// There is no redirect at all, so none that leads away.
//
// Threat WEB-12 (API and console): Open redirect. Defence: local paths only. See also TestAttack_WEB_12*.
func TestAttack_WEB_12_OpenRedirect(t *testing.T) {
	f := NewFixture(t)
	for _, plain := range []bool{false, true} {
		for _, path := range []string{
			"//evil.example", "//evil.example/..", "/?next=//evil.example", "/%2f%2fevil.example", "/\\evil.example/", "/problems/",
			"/problems//evil.example", "/acme", "/crl//evil.example/x.crl",
			"/%0d%0aLocation:%20//evil.example", "/static/..%2f..%2fetc/passwd", "/ca/..%2f..%2fetc%2fpasswd.cer", "/ca/.cer", "/crl/.crl",
			"/crl/issuing", "/crl/issuing.crl.crl", "/roots.pem/",
		} {
			w := f.Do(Call{Path: path, Plain: plain})
			if w.Code >= 300 && w.Code < 400 || w.Header().Get("Location") != "" {
				t.Errorf("GET %s = %d to %q, want no redirect", path, w.Code, w.Header().Get("Location"))
			}
			if w.Code != 200 && w.Code != 404 {
				t.Errorf("GET %s = %d %s, want 200 or 404", path, w.Code, w.Body)
			}

			if w.Code == 404 {
				WantProblem(t, w, 404, "not-found")
			}
		}
	}
}

// Threat WEB-15 (API and console): Huge or ambiguous body. Defence: strict JSON, size limits. See also TestAttack_WEB_15*.
func TestAttack_WEB_15_HugeOrAmbiguousBody(t *testing.T) {
	f := NewFixture(t)
	deep := strings.Repeat("[", 10000) + strings.Repeat("]", 10000)
	bad := map[string]string{
		"depth":         `{"csr": ` + deep + `, "profile": "tls-server"}`,
		"object depth":  strings.Repeat(`{"a":`, 5000) + "1" + strings.Repeat("}", 5000),
		"number":        `{"csr": 1e999, "profile": "tls-server"}`,
		"big number":    `{"csr": ` + strings.Repeat("9", 5000) + `}`,
		"duplicate":     `{"csr": "a", "csr": "b"}`,
		"unknown":       `{"csr": "a", "profil": "tls-server"}`,
		"invalid UTF-8": "{\"csr\": \"\xff\xfe\"}",
		"lone half":     `{"csr": "\ud800"}`,
		"nul":           "{\"csr\": \"\x00\"}",
		"trailing":      `{"csr": "a"} {"csr": "b"}`,
		"trailing text": `{"csr": "a"}x`,
		"BOM":           "\ufeff{}",
		"array":         `[{"csr": "a"}]`,
		"string":        `"csr"`,
		"comment":       `{/* */}`,
		"single quotes": `{'csr': 'a'}`,
		"comma":         `{"csr": "a",}`,
		"cut":           `{"csr": "a`,
		"blank":         "  \n ",
		"NaN":           `{"csr": NaN}`,
		"key of 60 KB":  `{"` + strings.Repeat("k", 60000) + `": 1}`,
		"evil key":      `{"<img src=x onerror=alert(1)>\u202e": 1}`,
	}

	for _, name := range slices.Sorted(maps.Keys(bad)) {
		w := f.Do(Call{Method: "POST", Path: CertsPath, Body: bad[name]})
		p := WantProblem(t, w, 400, "bad-json")
		if w.Body.Len() > 2000 || strings.Contains(w.Body.String(), "<img") || strings.ContainsRune(p.Detail, '\u202e') {
			t.Errorf("%s: raw input in the answer: %.300s", name, w.Body)
		}
		if strings.Contains(name, "depth") && !strings.Contains(p.Detail, "deeper") {
			t.Errorf("%s: the detail is %q, want it to say deeper", name, p.Detail)
		}
	}

	huge := strings.Repeat(" ", 65<<10)
	WantProblem(t, f.Do(Call{Method: "POST", Path: CertsPath, Body: huge}), 413, "too-large")

	for _, enc := range []string{"gzip", "br", "x"} {
		WantProblem(t, f.Do(Call{Method: "POST", Path: CertsPath, Body: f.IssueBody(), Header: map[string]string{"Content-Encoding": enc}}),
			415, "unsupported-media-type")
	}

	for _, q := range []string{
		"limit=0", "limit=-1", "limit=501", "limit=1e2", "limit=", "limit=1&limit=2", "before=0", "before=-1",
		"before=99999999999999999999", "before=x", "offset=3", "name=", "name=%00", "name=%ff", "name=a%20b",
		"name=" + strings.Repeat("a", 300), "limit=1;x=2", "%zz=1",
	} {
		WantProblem(t, f.Do(Call{Path: CertsPath + "?" + q}), 400, "bad-parameter")
	}
}

// What is downloaded says what it is and is interpreted as nothing else.
//
// Threat WEB-17 (API and console): Content sniffing. Defence: exact types, nosniff. See also TestAttack_WEB_17*.
func TestAttack_WEB_17_ContentSniffing(t *testing.T) {
	f := NewFixture(t, func(c *Parts) { c.Dev = true })
	for path, want := range map[string]string{
		"/crl/issuing.crl": "application/pkix-crl", "/ca/issuing.cer": "application/pkix-cert", "/roots.pem": "application/x-pem-file",
		"/healthz": "text/plain; charset=UTF-8",
		"/":        "text/html; charset=UTF-8", "/problems": "text/html; charset=UTF-8", "/static/chancery.css": "text/css; charset=utf-8",
		"/nothing": "application/problem+json", "/crl/x.crl": "application/problem+json",
	} {
		for _, m := range []string{"GET", "HEAD"} {
			w := f.Do(Call{Method: m, Path: path, Plain: true})
			h := w.Header()
			what := fmt.Sprintf("%v %v", m, path)
			expect.Equal(t, what+": Content-Type", h.Get("Content-Type"), want)
			expect.Equal(t, what+": X-Content-Type-Options", h.Get("X-Content-Type-Options"), "nosniff")

			csp := h.Get("Content-Security-Policy")
			if !strings.HasPrefix(csp, "default-src 'none'") {
				t.Errorf("%v %v: the content security policy is %q, want it to begin with \"default-src 'none'\"", m, path, csp)
			}
			expect.Contains(t, what+": the content security policy", csp, "frame-ancestors 'none'")
			expect.Lacks(t, what+": the content security policy", csp, "unsafe")
			expect.Equal(t, what+": Referrer-Policy", h.Get("Referrer-Policy"), "no-referrer")
		}
	}

	secure := NewFixture(t)
	for _, path := range []string{"/", CertsPath, "/acme/directory", "/nothing"} {
		if secure.Do(Call{Path: path}).Header().Get("Strict-Transport-Security") == "" {
			t.Errorf("%s: no HSTS", path)
		}
	}

	if h := secure.Do(Call{Path: "/roots.pem", Plain: true}).Header(); h.Get("Strict-Transport-Security") != "" {
		t.Error("HSTS over plain HTTP (RFC 6797 §7.2)")
	}
}

// Nothing for developers is open, and errors do not say what runs here.
//
// Threat WEB-23 (API and console): Debug endpoints, version leaks. Defence: not exposed.
func TestAttack_WEB_23_DebugRoutesAndBanners(t *testing.T) {
	f := NewFixture(t)
	for _, plain := range []bool{false, true} {
		for _, path := range []string{
			"/debug/pprof/", "/debug/vars", "/metrics", "/swagger", "/swagger/index.html", "/.git/config", "/.env", "/server-status",
			"/api/v1/", "/api",
		} {
			WantProblem(t, f.Do(Call{Path: path, Plain: plain}), 404, "not-found")
		}

		for _, path := range []string{"/", "/healthz", "/acme/directory", CertsPath, "/nothing"} {
			for _, m := range []string{"TRACE", "CONNECT"} {
				w := f.Do(Call{Method: m, Path: path, Plain: plain, Header: map[string]string{"X-Secret": "reflected"}})
				WantProblem(t, w, 405, "method-not-allowed")
				if strings.Contains(w.Body.String(), "reflected") || w.Header().Get("Allow") == "" {
					t.Errorf("TRACE = %s, want nothing reflected, and the header Allow", w.Body)
				}
			}
		}
	}

	for _, w := range []http.Header{f.Do(Call{Path: "/nothing"}).Header(), f.Do(Call{Path: "/"}).Header()} {
		for _, name := range []string{"Server", "X-Powered-By", "Via"} {
			if w.Get(name) != "" {
				t.Errorf("the header %s is %q, want none", name, w.Get(name))
			}
		}
	}
}

// A panic anywhere is logged under the request's id and revealed to nobody.
func TestPanicTellsNothing(t *testing.T) {
	f := NewFixture(t)
	f.CA.OnPrepay = func() { panic("pin=12345678") }
	w := f.Do(Call{Method: "POST", Path: CertsPath, Body: f.IssueBody()})
	WantProblem(t, w, 500, "internal")

	acme := f.Do(Call{Method: "POST", Path: "/acme/panic", Body: "{}"})
	if acme.Code != 500 || Decode(t, acme)["type"] != "urn:ietf:params:acme:error:serverInternal" {
		t.Errorf("a panic in ACME = %d %s, want 500 serverInternal", acme.Code, acme.Body)
	}

	for _, body := range []string{w.Body.String(), acme.Body.String()} {
		if strings.Contains(body, "12345678") || strings.Contains(body, "secret") || strings.Contains(body, ".go:") {
			t.Errorf("the answer tells: %s", body)
		}
	}

	if log := f.Logged.String(); !strings.Contains(log, w.Header().Get("X-Request-Id")) || !strings.Contains(log, "headers.go") {
		t.Errorf("the log lacks id or stack:\n%s", log)
	}

	f.CA.OnPrepay = nil
	if w := f.Do(Call{Method: "POST", Path: CertsPath, Body: f.IssueBody()}); w.Code != 201 {
		t.Errorf("the next request: %d", w.Code)
	}
}

// ACME is mounted as it is: any method, any content type, its own answers.
func TestACMEIsLeftAlone(t *testing.T) {
	f := NewFixture(t)
	for _, m := range []string{"GET", "HEAD", "POST", "OPTIONS", "PUT"} {
		w := f.Do(Call{Method: m, Path: "/acme/order/1/finalize?x=%2F", NoToken: true, Body: strings.Repeat("x", 100<<10),
			Header: map[string]string{"Content-Type": "application/jose+json", "Origin": "https://browser-client.example"}})
		if w.Code != 200 || w.Header().Get("X-Saw") != m+" /acme/order/1/finalize?x=%2F" {
			t.Errorf("%s = %d, and ACME saw %q; want 200, and the request as it was sent", m, w.Code, w.Header().Get("X-Saw"))
		}
	}
}

// A mounted handler gets the standard methods and those that it names. The router refuses all others.
func TestMountGetsNoUnknownMethod(t *testing.T) {
	f := NewFixture(t)
	for _, m := range []string{"LIST", "QUERY", "BREW"} {
		w := f.Do(Call{Method: m, Path: "/acme/directory", NoToken: true})
		WantProblem(t, w, 405, "method-not-allowed")
		if allow := w.Header().Get("Allow"); !strings.Contains(allow, "POST") || strings.Contains(allow, m) {
			t.Errorf("%s: Allow is %q, want the standard methods only", m, allow)
		}
	}
}

// One address that keeps a thousand requests in progress gets no more, and others are
// served all the same.
func TestAttack_WEB_14_RequestsUnderWay(t *testing.T) {
	hold, entered := make(chan struct{}), make(chan struct{}, 1024)
	f := NewFixture(t, func(c *Parts) {
		c.ACME = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/acme/hold" {
				entered <- struct{}{}
				<-hold
			}
		})
	})

	from := func(remote, path string) *httptest.ResponseRecorder {
		r := httptest.NewRequest("POST", PublicURL+path, nil)
		r.RemoteAddr = remote
		w := httptest.NewRecorder()
		f.HTTPS().ServeHTTP(w, r)
		return w
	}

	var wg sync.WaitGroup
	for i := range 1024 {
		wg.Go(func() { from(fmt.Sprintf("[2001:db8::%x]:9", i), "/acme/hold") }) // one /64
	}
	for range 1024 {
		<-entered
	}

	w := from("[2001:db8::ffff]:9", "/acme/directory")
	refusal := Decode(t, w)
	expect.Equal(t, "a request beyond the limit: status", w.Code, 503)
	expect.Equal(t, "a request beyond the limit: type", refusal["type"], "urn:ietf:params:acme:error:rateLimited")
	expect.Equal(t, "a request beyond the limit: Retry-After", w.Header().Get("Retry-After"), "1")

	w = from("[2001:db8::ffff]:9", "/v1/transit/keys")
	if w.Code != 503 || !strings.HasPrefix(w.Body.String(), `{"errors":["too many requests`) {
		t.Errorf("on Vault's paths: %d %s", w.Code, w.Body)
	}

	for _, other := range []string{"[2001:db8:0:1::1]:9", "203.0.113.9:9", "127.0.0.1:9"} {
		if w := from(other, "/acme/directory"); w.Code != 200 {
			t.Errorf("a request from %s = %d, want 200", other, w.Code)
		}
	}

	close(hold)
	wg.Wait()
	if w := from("[2001:db8::1]:9", "/acme/directory"); w.Code != 200 {
		t.Errorf("locked out for good: %d", w.Code)
	}
}
