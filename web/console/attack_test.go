package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/ca/san"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/ops/health"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
	"chancery/web/console"
	"chancery/web/console/kit"
)

func httptestRequest(method, path string) *http.Request {
	return httptest.NewRequest(method, path, nil)
}
func newRecorder() *httptest.ResponseRecorder { return httptest.NewRecorder() }

// poisoned returns a console in which every text that someone else wrote is s.
func poisoned(t *testing.T, s string) *Fixture {
	drills := &FakeDrills{Evil: s}
	f := NewFixture(t, func(_ *Fixture, c *Backend) { c.Drills = drills })
	some := s[:min(len(s), 250)] // what is signed is shown whole
	f.Approvals.Put("machine:ci", admin.RevokeMany,
		string(Must(json.Marshal(admin.RevokeManyParameters{Search: some, List: 8, Number: 1, Digest: some, Cause: some}))),
		quorum.RevokeManyAct(1, [32]byte{}, "superseded"))

	f.HSMs = []hsmstore.HSMStatus{
		{Name: s, State: hsmstore.State(s), Since: Start, Serial: s, Label: s, Err: fmt.Errorf("%s", s)},
		{Name: s, State: hsmstore.Down, Since: Start},
	}
	f.Keys = []hsmstore.KeyInfo{
		{Name: s, Purpose: 99, Algorithm: s, SPKI: []byte(s), Origin: s, Members: []string{s}},
	}

	plain := audit.Text(s, 1000)
	f.Ledger.Add(audit.Leaf{
		Kind: audit.KindEvent, Op: 99, Time: Start, Closes: audit.NoIndex, Fields: []audit.Field{
			{Tag: audit.TagKey, Value: Hash([]byte(s))}, {Tag: audit.TagRequester, Value: []byte(plain)},
			{Tag: audit.TagReason, Value: []byte(plain)},
			{Tag: audit.TagKeyName, Value: []byte(plain)}, {Tag: audit.TagMember, Value: []byte(plain)}, {
				Tag: audit.TagAttributes, Value: EncodeList([]byte(s), []byte("\xff\x00")),
			}, {Tag: audit.TagAttempts, Value: EncodeList([]byte(s), []byte{0, 0, 0, 1})}, {Tag: 0x9000, Value: []byte(s)},
		},
	})

	f.Ledger.AddBytes([]byte(s))
	f.Ledger.Signed = 1
	c := f.Certificate(plain, []san.Name{{Kind: san.Kind(s), Value: s}, {Kind: san.DNS, Value: s}}, s, Start, Start.AddDate(0, 3, 0), false)
	drills.Serials, _ = json.Marshal(revocation.ChosenList{Search: s, By: s, Certificates: []string{"issuing/" + c.Serial}})
	c.Profile, c.Issuer, c.Receipt.Origin, c.Receipt.ProofURL = s, s, s, s
	f.CA.Lint, f.Signer.Evil, f.Service.Evil = s, s, s
	f.Findings = []healthcheck.Finding{
		{Kind: health.HSMDown, Subject: s, Text: phrase.Plain(s), Remedy: phrase.Plain(s), Affects: []string{s}},
	}

	text, _ := json.Marshal(map[string]string{"description": audit.Text(s, 250)})
	f.Policies.Docs = append(f.Policies.Docs,
		policy.Document{Kind: ca.ProfilePolicy, Name: "poisoned", Version: 1, State: policy.Draft, JSON: text, Author: s, Made: Start})
	f.Sessions.SavedViews = map[string][]sessions.View{sessions.Officer + "ada": {{Name: audit.Text(s, 60), Query: audit.Text(s, 250)}}}
	return f
}

func poisonedPaths(f *Fixture, s string) []string {
	c := f.CA.Certs[0].Serial
	return []string{
		"/console/", "/console/hsm", "/console/keys", "/console/certificates?" + Form("q", s), "/console/certificates",
		"/console/certificates/" + c, "/console/certificates/" + c + "/revoke", "/console/ledger", "/console/ledger?" + Form("index", s),
		"/console/ledger/0", "/console/ledger/1", "/console/live", "/console/hsm/live", "/console/keys/live",
		"/console/jump?" + Form("q", s), "/console/certificates/revoke?" + Form("q", s), "/console/signing",
		"/console/settings", "/console/profiles", "/console/policies/profile/poisoned",
		"/console/policies/profile/poisoned/edit", "/console/welcome",
		"/console/ledger/find", "/console/ledger/find?" + Form("op", s),
		"/console/ledger/find?" + Form("key", s, "member", s, "actor", s, "certificate", s, "from", s, "to", s),
		"/console/ledger/find?" + Form("actor", s), "/console/keys/adopt", "/console/cas/issuing/drill", "/console/cas/issuing/waves",
		"/console/reports/7", "/console/approvals/" + f.Approvals.Proposals[0].ID, "/console/sign-in?" + Form("to", s),
	}
}

// Whatever appears in a name, label, reason or error text, it stays text.
//
// Threat WEB-01 (API and console): Cross-site scripting. Defence: escaping, strict CSP.
func TestAttack_WEB_01_CrossSiteScripting(t *testing.T) {
	tier.WithoutRace(t)

	clean := map[string][]string{}
	for i, s := range append([]string{"harmless!"}, HostileTexts...) {
		f := poisoned(t, s)
		v := f.SignedIn(t)
		for n, p := range poisonedPaths(f, s) {
			if strings.Contains(p, "sign-in") {
				v = f.NewVisitor()
			}

			w := v.Get(p)
			if strings.HasPrefix(p, "/console/ledger?") && w.Code == 303 { // a name leads to the search
				w = v.Get(w.Header().Get("Location"))
			}
			if w.Code != 200 {
				t.Errorf("%q on %s: status %d, want 200", s, p, w.Code)
			}
			if strings.Contains(w.Header().Get("Content-Security-Policy"), "unsafe") {
				t.Fatal("the policy allows inline code")
			}

			// The elements and the names of their attributes are the same as with harmless text.
			got := Skeleton(w.Body.String())
			key := fmt.Sprint(n)
			if i == 0 {
				clean[key] = got
				continue
			}

			// a search that finds something else has other rows
			if strings.Contains(p, Form("q", s)) || strings.Contains(p, Form("index", s)) {
				for _, tag := range got {
					if strings.Contains(tag, "onerror") || strings.Contains(tag, "onload") || strings.Contains(tag, "onfocus") ||
						strings.HasPrefix(tag, "img") {
						t.Errorf("%q on %s became the tag %s, want it to stay text", s, p, tag)
					}
				}
				continue
			}

			if strings.Join(got, "\n") != strings.Join(clean[key], "\n") {
				t.Errorf("%q on %s changes the page", s, p)
			}
		}
	}
}

// Only a POST of this session's own pages changes anything.
func TestAttack_WEB_02_CrossSiteRequest(t *testing.T) {
	f := Filled(t)
	v, other := f.SignedIn(t), f.SignedIn(t)
	c := f.CA.Certs[0]
	path := "/console/certificates/" + c.Serial + "/revoke"
	mine, theirs := HiddenFields(v.Get(path).Body.String()), HiddenFields(other.Get(path).Body.String())
	good := Form("form_token", mine["form_token"], "serial", c.Serial, "digest", Digest(c), "reason", "superseded")
	if mine["form_token"] == theirs["form_token"] || len(mine["form_token"]) != 64 {
		t.Fatal("form tokens are not of the session")
	}

	for name, e := range map[string]Edit{
		"cross-site": Header("Sec-Fetch-Site", "cross-site"), "same-site": Header("Sec-Fetch-Site", "same-site"),
		"origin null":  func(r *http.Request) { r.Header.Del("Sec-Fetch-Site"); r.Header.Set("Origin", "null") },
		"other origin": func(r *http.Request) { r.Header.Del("Sec-Fetch-Site"); r.Header.Set("Origin", "https://evil.example") },
		"sub-domain": func(r *http.Request) {
			r.Header.Del("Sec-Fetch-Site")
			r.Header.Set("Origin", "https://x.ca.example:8443")
		},
		"other port": func(r *http.Request) { r.Header.Del("Sec-Fetch-Site"); r.Header.Set("Origin", "https://ca.example") },
	} {
		for _, p := range []string{path, "/console/sign-out", "/console/sign-in", "/console/language"} {
			if w := v.Do("POST", p, good, e); w.Code != 403 {
				t.Errorf("%s, POST %s: status %d, want 403", name, p, w.Code)
			}
		}
	}

	for name, token := range map[string]string{"none": "", "another session's": theirs["form_token"], "cut": mine["form_token"][:63]} {
		if w := v.Post(path, "form_token", token, "serial", c.Serial, "digest", Digest(c), "reason", "superseded"); w.Code != 403 {
			t.Errorf("the form token %s: status %d, want 403", name, w.Code)
		}
	}

	for _, m := range []string{"GET", "HEAD", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE"} {
		w := v.Do(m, path+"?"+good, good)
		if want := map[bool]int{true: 200, false: 405}[m == "GET" || m == "HEAD"]; w.Code != want {
			t.Errorf("%s: status %d, want %d", m, w.Code, want)
		}
	}

	if w := v.Get("/console/sign-out"); w.Code != 405 || w.Header().Get("Allow") != "POST" {
		t.Errorf("GET sign-out: %d", w.Code)
	}

	for _, ct := range []string{"text/plain", "application/json", "multipart/form-data; boundary=x", ""} {
		if w := v.Do("POST", path, good, Header("Content-Type", ct)); w.Code != 415 {
			t.Errorf("a form of the type %q: status %d, want 415", ct, w.Code)
		}
	}

	if w := v.Do("POST", path, good+"&x="+strings.Repeat("a", 17000)); w.Code != 413 {
		t.Errorf("a long body: status %d, want 413", w.Code)
	}
	if len(f.CA.Revocations()) != 0 {
		t.Fatalf("something was revoked: %v", f.CA.Revocations())
	}
	if w := f.NewVisitor().Do("POST", path, good); w.Code != 303 || !strings.HasPrefix(w.Header().Get("Location"), "/console/sign-in") {
		t.Errorf("without a session: status %d, want 303 to the sign-in", w.Code)
	}
	if w := v.Do("POST", path, good); w.Code != 303 || len(f.CA.Revocations()) != 1 {
		t.Errorf("the good one: %d", w.Code)
	}
}

// A session begins at sign-in with a new id and ends permanently: even when its officer leaves the roster, or changes there,
// and at step-up, where the old id is invalid at once.
func TestAttack_WEB_03_SessionFixation(t *testing.T) {
	f := Filled(t)
	ada := Passkeys()["ada"]
	v := f.NewVisitor()
	planted := strings.Repeat("ab", 32)
	v.Cookies[kit.CookieName] = planted
	v.SignIn(t, ada)

	first := v.Cookies[kit.CookieName]
	if first == planted || len(first) != 64 {
		t.Fatalf("the planted id stays: %q", first)
	}
	if f.Sessions.Holds(first) {
		t.Error("the server keeps the id itself")
	}
	if f.Sessions.Count() != 1 {
		t.Errorf("got %d sessions, want 1", f.Sessions.Count())
	}

	v.SignIn(t, ada)
	second := v.Cookies[kit.CookieName]
	if second == first || f.Sessions.Count() != 1 {
		t.Error("signing in again keeps the old session")
	}

	stale := f.NewVisitor()
	for _, id := range []string{first, planted, "", second[:63], second + "0", strings.ToUpper(second)} {
		stale.Cookies[kit.CookieName] = id
		if w := stale.Get("/console/keys"); w.Code != 303 {
			t.Errorf("id %q is good: %d", id, w.Code)
		}
	}

	// Two cookies of the name: one was planted, so neither counts.
	if w := v.Get("/console/keys", func(r *http.Request) {
		r.AddCookie(&http.Cookie{Name: kit.CookieName, Value: planted})
	}); w.Code != 303 {
		t.Errorf("two cookies: %d", w.Code)
	}

	// A step-up leaves nothing of the old id and form token, and does not extend the session.
	old := HiddenFields(v.Get("/console/keys").Body.String())["form_token"]
	f.Advance(time.Minute)
	w := v.Post("/console/step-up", "form_token", old, "to", "keys", "assertion", ada.Answer(v.Challenge(t, "/console/step-up/options")))
	third := v.Cookies[kit.CookieName]
	if w.Code != 303 || third == second || w.Header().Get("Location") != "/console/keys" {
		t.Fatalf("step-up: %d %s", w.Code, w.Header().Get("Location"))
	}

	stale.Cookies[kit.CookieName] = second
	if w := stale.Get("/console/keys"); w.Code != 303 {
		t.Errorf("the id from before the step-up is good: %d", w.Code)
	}

	formToken := HiddenFields(v.Get("/console/keys").Body.String())["form_token"]
	if w := v.Post("/console/sign-out", "form_token", old); w.Code != 403 || formToken == old {
		t.Errorf("the form token from before the step-up is good: %d", w.Code)
	}
	if w := v.Post("/console/sign-out", "form_token", formToken); w.Code != 303 || v.Cookies[kit.CookieName] != "" {
		t.Errorf("sign-out: %d", w.Code)
	}

	stale.Cookies[kit.CookieName] = third
	if w := stale.Get("/console/keys"); w.Code != 303 || f.Sessions.Count() != 0 {
		t.Errorf("after sign-out: %d, %d sessions", w.Code, f.Sessions.Count())
	}

	w = f.NewVisitor().SignIn(t, ada)
	ck := w.Result().Cookies()[0]
	expect.Equal(t, "the cookie: Name", ck.Name, "__Host-chancery")
	expect.Equal(t, "the cookie: Secure", ck.Secure, true)
	expect.Equal(t, "the cookie: HttpOnly", ck.HttpOnly, true)
	expect.Equal(t, "the cookie: SameSite", ck.SameSite, http.SameSiteStrictMode)
	expect.Equal(t, "the cookie: Path", ck.Path, "/")
	expect.Equal(t, "the cookie: Domain", ck.Domain, "")

	for name, edit := range map[string]func(r *quorum.UserList){
		"other roles":    func(r *quorum.UserList) { r.Officers[0].Roles = r.Officers[0].Roles[:1] },
		"a passkey less": func(r *quorum.UserList) { r.Officers[0].Passkeys = r.Officers[0].Passkeys[:1] },
		"a CLI key":      func(r *quorum.UserList) { r.Officers[0].SPKI = []byte("x") },
		"another host":   func(r *quorum.UserList) { r.RPID = "example" },
		"not there":      func(r *quorum.UserList) { r.Officers = r.Officers[1:] },
		"a name like it": func(r *quorum.UserList) { r.Officers[0].Name = "Ada" },
	} {
		f := Filled(t)
		v, other := f.As(t, "ada"), f.As(t, "bob")
		f.Approvals.ChangeUserList(edit)
		if w := v.Get("/console/keys"); w.Code != 303 || f.Sessions.Count() != 1 {
			t.Errorf("%s: status %d with %d sessions, want 303 and 1", name, w.Code, f.Sessions.Count())
		}
		if w := other.Get("/console/keys"); w.Code != 200 && name != "another host" {
			t.Errorf("%s signs bob out: %d", name, w.Code)
		}
	}

	// A session of an unknown kind belongs to nobody.
	v = f.As(t, "ada")
	for id, one := range f.Sessions.Rows {
		one.Kind = "root"
		f.Sessions.Rows[id] = one
	}

	if w := v.Get("/console/keys"); w.Code != 303 {
		t.Errorf("a session of an unknown kind: %d", w.Code)
	}
}

func TestSessionTimes(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	for range 40 { // 10 h of use, 15 min at a time less a second
		f.Advance(sessions.IdleTimeout - time.Second)
		if w := v.Get("/console/keys"); w.Code != 200 {
			if used := f.Clock().Sub(Start); used < sessions.MaxAge {
				t.Fatalf("ended after %v", used)
			}
			break
		}
	}

	if w := v.Get("/console/keys"); w.Code != 303 {
		t.Error("a session has no end")
	}

	v = f.SignedIn(t)
	f.Advance(sessions.IdleTimeout)
	if w := v.Get("/console/keys"); w.Code != 303 || w.Header().Get("Location") != "/console/sign-in?to=keys" {
		t.Errorf("an idle session = %d to %q, want 303 to the sign-in", w.Code, w.Header().Get("Location"))
	}

	// What the page fetches on its own does not keep the session alive.
	v = f.SignedIn(t)
	for range 3 {
		f.Advance(sessions.IdleTimeout / 2)
		if w := v.Get("/console/live", Header("HX-Request", "true")); w.Code == 204 {
			if !strings.HasPrefix(w.Header().Get("HX-Redirect"), "/console/sign-in") {
				t.Errorf("HX-Redirect %q", w.Header().Get("HX-Redirect"))
			}
			v = nil
			break
		}
	}

	if v != nil {
		t.Error("an open page keeps the session alive")
	}

	// Use is written at most once a minute.
	v = f.SignedIn(t)
	before := f.Sessions.Writes
	for range 50 {
		f.Advance(2 * time.Second)
		v.Get("/console/keys")
	}

	if n := f.Sessions.Writes - before; n != 1 {
		t.Errorf("%d writes in 100 s", n)
	}
}

// Fields that a form does not have are refused, not ignored; so are duplicates.
func TestAttack_WEB_07_UnknownAndDuplicateFields(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.CA.Certs[0]
	path := "/console/certificates/" + c.Serial + "/revoke"
	h := HiddenFields(v.Get(path).Body.String())
	good := Form("form_token", h["form_token"], "serial", c.Serial, "digest", Digest(c), "reason", "superseded")
	for _, extra := range []string{
		"&role=admin", "&requester=acme:1", "&issuer=root", "&reason=keyCompromise", "&serial=" + c.Serial, "&Serial=x", "&at=0",
		"&approved=true", "&token=x", "&x;y", "&%zz",
	} {
		if w := v.Do("POST", path, good+extra); w.Code != 400 {
			t.Errorf("a form with %s: status %d, want 400", extra, w.Code)
		}
	}

	if w := v.Do("POST", path+"?reason=superseded", strings.Replace(good, "reason=superseded", "reason=", 1)); w.Code != 422 {
		t.Errorf("a field from the query: %d", w.Code)
	}
	if w := f.NewVisitor().Post("/console/sign-in", "assertion", "x", "admin", "1"); w.Code != 400 {
		t.Errorf("sign-in with a field more: %d", w.Code)
	}
	if len(f.CA.Revocations()) != 0 {
		t.Errorf("revoked %v, want nothing", f.CA.Revocations())
	}
}

// Every redirect leads to a page of the console.
func TestAttack_WEB_12_OpenRedirect(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	ours := regexp.MustCompile(`^/console/[a-z0-9/?=%&-]*$`)
	for _, to := range []string{
		"//evil.example", `/\evil.example`, "https:evil.example", "https://evil.example", "javascript:alert(1)", "/console/../../evil",
		"certificate://evil", "certificate:4f2a\r\nLocation: //evil", "\x00", "hsm",
	} {
		out := f.NewVisitor()
		for name, w := range map[string]*httptest.ResponseRecorder{
			"language": v.Post("/console/language", "lang", "en", "to", to),
			"sign-in": out.Post("/console/sign-in", "assertion", Passkeys()["ada"].Answer(out.Challenge(t, "/console/sign-in/options")),
				"to", to),
			"step-up": v.Post("/console/step-up", "form_token", HiddenFields(v.Get("/console/step-up").Body.String())["form_token"],
				"assertion", Passkeys()["ada"].Answer(v.Challenge(t, "/console/step-up/options")), "to", to),
			"signed-in": v.Get("/console/signed-in?" + Form("to", to)),
			"page":      v.Get("/console/sign-in?" + Form("to", to)),
		} {
			if loc := w.Header().Get("Location"); w.Code != 303 || !ours.MatchString(loc) || strings.Contains(loc, "evil") {
				t.Errorf("%s to %q = %d to %q, want 303 to a page of the console", name, to, w.Code, loc)
			}
		}
	}

	for _, p := range []string{
		"//evil.example", "/console//evil.example", "/console/..//evil.example", "/console/./hsm", "/console/hsm/",
		"/console/%2f%2fevil.example", "/console/certificates/%2f%2fevil.example", "/consolex", "/", "/console/hsm/../keys",
	} {
		for _, who := range []*Visitor{v, f.NewVisitor()} {
			if w := who.Do("GET", "/console/", "", func(r *http.Request) { r.URL.Path, r.RequestURI = p, p }); w.Code != 404 &&
				!ours.MatchString(w.Header().Get("Location")) {
				t.Errorf("GET %s = %d to %q, want 404 or a page of the console", p, w.Code, w.Header().Get("Location"))
			}
		}
	}

	w := f.NewVisitor().Get("/console/certificates/" + f.CA.Certs[0].Serial)
	if w.Header().Get("Location") != "/console/sign-in?to=certificates%2F"+f.CA.Certs[0].Serial {
		t.Errorf("sign-in does not lead back: %s", w.Header().Get("Location"))
	}
}

// Every answer says what it is and may do nothing else.
func TestAttack_WEB_17_ContentSniffing(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := "/console/certificates/" + f.CA.Certs[0].Serial
	for path, want := range map[string]string{
		c + "/certificate.pem": "application/x-pem-file", c + "/chain.pem": "application/x-pem-file",
		c + "/certificate.cer":       "application/pkix-cert",
		"/console/ledger/checkpoint": "text/plain; charset=utf-8", "/console/ledger/3/proof": "text/plain; charset=utf-8",
		"/console/": "text/html; charset=utf-8", "/console/nothing": "text/html; charset=utf-8",
		"/console/live": "text/html; charset=utf-8",
	} {
		for _, m := range []string{"GET", "HEAD"} {
			w := v.Do(m, path, "")
			h := w.Header()
			what := fmt.Sprintf("%v %v", m, path)
			expect.Equal(t, what+": Content-Type", h.Get("Content-Type"), want)
			expect.Equal(t, what+": X-Content-Type-Options", h.Get("X-Content-Type-Options"), "nosniff")
			expect.Equal(t, what+": Cache-Control", h.Get("Cache-Control"), "no-store")
			expect.Equal(t, what+": Content-Security-Policy", h.Get("Content-Security-Policy"),
				console.Policy)

			file := !strings.HasPrefix(want, "text/html")
			if file != strings.HasPrefix(h.Get("Content-Disposition"), `attachment; filename="`) {
				t.Errorf("%s has the Content-Disposition %q, want an attachment: %t", path, h.Get("Content-Disposition"), file)
			}
		}
	}

	if body := v.Get(c + "/chain.pem").Body.String(); strings.Count(body, "BEGIN CERTIFICATE") != 2 {
		t.Errorf("chain.pem must have two certificates: %s", body)
	}

	// No route but the public ones answers without a session.
	for _, r := range f.Routes() {
		p := strings.NewReplacer("{$}", "", "{serial}", f.CA.Certs[0].Serial, "{index}", "1", "{file}", "x", "{id}", "00112233445566aa").
			Replace(r.Path)
		m := "GET"
		if !r.Get {
			m = "POST"
		}

		w := f.NewVisitor().Do(m, p, "")
		if !r.Public && !r.SignedIn && !r.Permission.Known() {
			t.Errorf("%s does not say who may use it", r.Path)
		}
		if !r.Public && (w.Code != 303 || !strings.HasPrefix(w.Header().Get("Location"), "/console/sign-in")) {
			t.Errorf("%s without a session: status %d, want 303 to the sign-in", p, w.Code)
		}
	}
}

// No page can be framed, and the form revokes what its page showed or nothing.
func TestAttack_WEB_18_FramingAndSwappedForms(t *testing.T) {
	tier.WithoutRace(t)

	f := Filled(t)
	v := f.SignedIn(t)
	a, b := f.CA.Certs[0], f.CA.Certs[1]
	for _, p := range append(pagePaths(f), "/console/nothing") {
		if h := v.Get(p).Header(); !strings.Contains(h.Get("Content-Security-Policy"), "frame-ancestors 'none'") ||
			h.Get("X-Frame-Options") != "DENY" {
			t.Errorf("%s can be framed", p)
		}
	}

	h := HiddenFields(v.Get("/console/certificates/" + a.Serial + "/revoke").Body.String())
	if h["serial"] != a.Serial || h["digest"] != Digest(a) {
		t.Fatalf("the form does not say what it shows: %v", h)
	}

	for name, w := range map[string]*httptest.ResponseRecorder{
		"shows A, posts B": v.Post("/console/certificates/"+b.Serial+"/revoke", "form_token", h["form_token"], "serial", a.Serial,
			"digest", Digest(a), "reason", "superseded"),
		"B's serial, A bytes": v.Post("/console/certificates/"+b.Serial+"/revoke", "form_token", h["form_token"], "serial", b.Serial,
			"digest", Digest(a), "reason", "superseded"),
		"no serial": v.Post("/console/certificates/"+b.Serial+"/revoke", "form_token", h["form_token"], "digest", Digest(b),
			"reason", "superseded"),
		"no digest": v.Post("/console/certificates/"+b.Serial+"/revoke", "form_token", h["form_token"], "serial", b.Serial,
			"reason", "superseded"),
	} {
		if w.Code != 409 {
			t.Errorf("%s: status %d, want 409", name, w.Code)
		}
	}

	if len(f.CA.Revocations()) != 0 {
		t.Errorf("revoked %v, want nothing", f.CA.Revocations())
	}
}

// Names that look like others, turn the line around or never end are shown for what they are.
func TestAttack_WEB_19_DeceptiveNames(t *testing.T) {
	tier.WithoutRace(t)

	for in, want := range map[string]string{
		"a\u202egro.elpmaxe": `a\u{202e}gro.elpmaxe`, "\u2066x\u2069": `\u{2066}x\u{2069}`, "zero\u200bwidth": `zero\u{200b}width`,
		"nul\x00": `nul\u{0}`, "tab\tline\n": `tab\u{9}line\u{a}`, "bad\xff": `bad\xff`,
		"\ufeffbom": `\u{feff}bom`, "a\u0301\u0301": `a\u{301}\u{301}`, "soft\u00adhyphen": `soft\u{ad}hyphen`, "nb\u00a0sp": `nb\u{a0}sp`,
		"日本語": "日本語", "xn--pple-43d.com": "xn--pple-43d.com", "line\u2028": `line\u{2028}`, "tag\U000e0041": `tag\u{e0041}`,
	} {
		if got := kit.Sanitize(in, 100); got != want {
			t.Errorf("%q is shown as %s", in, got)
		}
	}

	long := strings.Repeat("w", 10000)
	if got := kit.Sanitize(long, 100); got != strings.Repeat("w", 100)+"…" {
		t.Errorf("Sanitize leaves %d bytes, want 100 letters and an ellipsis", len(got))
	}

	for _, s := range []string{"safe\u202egnp.exe", "x\u2066\u2069y", long, "\u200f\u061c"} {
		f := poisoned(t, s)
		v := f.SignedIn(t)
		for _, p := range poisonedPaths(f, "q") {
			body := v.Get(p).Body.String()
			if strings.ContainsAny(body, "\u202e\u2066\u2069\u200f\u061c\u200b") {
				t.Errorf("%s shows bidi controls as they are", p)
			}
			if i := strings.Index(body, strings.Repeat("w", 300)); i >= 0 {
				t.Errorf("%s shows %d characters of a name", p, len(body))
			}
		}

		// The digest is shown beside the name.
		c := f.CA.Certs[0]
		if body := v.Get("/console/certificates/" + c.Serial + "/revoke").Body.String(); !strings.Contains(
			strings.ToLower(strings.ReplaceAll(body, ":", "")), Digest(c)) {
			t.Error("no digest beside the name")
		}
	}
}
