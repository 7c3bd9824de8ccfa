package console_test

import (
	"fmt"
	"io/fs"
	"maps"
	"math"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/hsmstore"
	"chancery/test/fake/fakeencryption"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
	"chancery/web/console"
	"chancery/web/console/kit"
)

// pagePaths returns all pages of a filled console.
func pagePaths(f *Fixture) []string {
	good, revoked := f.CA.Certs[0], f.CA.Certs[7]
	last := f.Ledger.Head().Size - 1
	const ssh = "/console/ssh/certificates/500000000000000000" // and one digit: a user's, a host's, a revoked one
	paths := []string{
		"/console/", "/console/hsm", "/console/keys", "/console/certificates", "/console/certificates?q=vpn", "/console/certificates?q=zzz",
		"/console/certificates?q=state:overdue+-vpn", "/console/certificates?q=state:bad", "/console/certificates?q=issuer:x",
		"/console/certificates?q=-----BEGIN+CERTIFICATE-----",
		fmt.Sprintf("/console/certificates?before=%d", f.CA.Certs[60].Done), "/console/certificates/" + good.Serial,
		"/console/certificates/" + revoked.Serial, "/console/certificates/" + good.Serial + "/revoke",
		"/console/ledger", "/console/ledger?before=100", "/console/ledger?index=99999", "/console/ledger/0", "/console/ledger/3",
		"/console/ledger/10", "/console/ledger/11", "/console/ledger?show=entries&before=100",
		fmt.Sprintf("/console/ledger/%d", last), fmt.Sprintf("/console/ledger/%d", last-2), fmt.Sprintf("/console/ledger/%d", last-3),
		fmt.Sprintf("/console/ledger/%d", last-4), "/console/live", "/console/hsm/live",
		"/console/step-up", "/console/keys/new", "/console/approvals", "/console/approvals?tab=mine", "/console/approvals?tab=history",
		"/console/officers", "/console/officers/invite", "/console/officers/quorum", "/console/officers/roles?name=bob",
		"/console/machines", "/console/machines/new", "/console/connect", "/console/connect?use=encryption",
		"/console/connect?use=kubernetes",
		"/console/connect?use=github", "/console/connect?use=signing", "/console/connect?use=acme",
		"/console/connect?use=github", "/console/connect?use=gitlab",
		"/console/sign", "/console/encrypt", "/console/decrypt", "/console/devices/refusals",
		"/console/devices", "/console/devices/invitations", "/console/devices/provisioners", "/console/auth", "/console/auth/paths",
		"/console/ssh/invitations", "/console/ssh/refusals", "/console/ssh/cas", "/console/endpoints/add",
		"/console/ssh", "/console/ssh?q=zzz&type=host&soon=yes&expired=yes", "/console/ssh?before=9", "/console/ssh/setup",
		"/console/ssh/invite", "/console/policies/ssh/new/edit", ssh + "1", ssh + "1/revoke-key", ssh + "2/revoke", ssh + "3",
		"/console/sealing", "/console/keys/orders", "/console/sealing/orders/pending", "/console/ciphertexts",
		"/console/ciphertexts/" + fakeencryption.ID, "/console/key-stores/aws",
		"/console/tenant-keys", "/console/tenant-keys/" + fakeencryption.TenantID,
		"/console/hsm/hsm-a", "/console/hsm/hsm-c", "/console/hsm/hsm-a/live", "/console/hsm/hsm-b/drain", "/console/hsm/hsm-b/fence",
		"/console/hsm/hsm-c/admit", "/console/hsm/hsm-c/remove", "/console/hsm/add", "/console/hsm/hsm-d/join",
		"/console/keys/live", "/console/keys/issuing", "/console/keys/release-signing", "/console/keys/issuing/disable",
		"/console/keys/orders/versions", "/console/keys/orders/access", "/console/keys/orders/activity", "/console/keys/orders/copies",
		"/console/keys/orders/rotate", "/console/keys/orders/schedule", "/console/keys/contracts/export", "/console/keys/import",
		"/console/keys/issuing/destroy", "/console/keys/adopt", "/console/backups",
		"/console/cas", "/console/cas/issuing/revoke", "/console/cas/issuing/cross-sign", "/console/cas/issuing/rotate",
		"/console/cas/sign", "/console/cas/mesh/renew", "/console/cas/mesh/revoke",
		"/console/cas/issuing/drill", "/console/cas/issuing/drill/live", "/console/cas/issuing/waves", "/console/reports/7",
		"/console/ledger/find", "/console/ledger/find?key=issuing&outcome=done", "/console/ledger/find?member=hsm-a&op=key-generate",
		"/console/ledger/find?certificate=zz", "/console/ledger/find?before=90&actor=acme",
		"/console/acme/orders", "/console/acme/orders?tab=valid", "/console/acme/orders/" + ACMEID, "/console/acme/accounts",
		"/console/acme/accounts/" + ACMEID, "/console/acme/accounts/" + ACMEID + "/deactivate",
		"/console/acme/bindings", "/console/acme/bindings/new", "/console/acme/bindings/" + ACMEID + "/revoke",
		"/console/acme/problems/" + ACMEID,
		"/console/jump", "/console/jump?q=vpn", "/console/jump?q=zzzz", "/console/welcome", "/console/certificates/revoke?q=vpn",
		"/console/certificates/revoke?q=zzz", "/console/certificates/revoke?q=state:bad",
		"/console/profiles", "/console/acme/provisioners", "/console/policies/provisioner/default", "/console/policies/xks/aws/edit",
		"/console/policies/new", "/console/policies/new?kind=profile&name=a+b", "/console/policies/profile/tls-server",
		"/console/policies/signing/release-signing", "/console/policies/profile/tls-server/edit", "/console/policies/issuer/issuing/edit",
		"/console/signing", "/console/signing?before=11", "/console/keys/release-signing/access", "/console/keys/contracts",
		"/console/verify", "/console/settings", "/console/downloads",
		"/console/certificates/new", "/console/certificates/" + good.Serial + "/reissue",
		"/console/certificates/" + good.Serial + "/download",
		"/console/certificates/" + f.CA.Certs[3].Serial, "/console/certificates?q=state:revoked&sort=name", "/console/certificates/dismiss",
		"/console/certificates/owner?q=vpn", "/console/certificates/export?q=tea", "/console/endpoints", "/console/endpoints/edit",
		"/console/algorithms", "/console/evidence", "/console/evidence?from=2026-12-01&to=2026-12-31", "/console/evidence/waiting",
		"/console/evidence/running", "/console/evidence/done", "/console/evidence/failed", "/console/evidence/violated",
		"/console/account", "/console/account/passkey", "/console/cas/new", "/console/ledger/export?op=revoke", "/console/approvals/export",
		"/console/officers/export", "/console/policies/provisioner/lab/edit", "/console/policies/signing/release-signing/edit",
		"/console/policies/server/server/edit?view=text",
	}

	for _, rt := range f.Routes() {
		if rt.Form != nil && !strings.Contains(rt.Path, "{") {
			paths = append(paths, rt.Path)
		}
	}
	return paths
}

// wellFormed checks what a parser is too kind to complain about: duplicate ids, labels
// without a field, tags that are left open.
func wellFormed(t *testing.T, what, page string) {
	t.Helper()

	ids := map[string]bool{}
	var open []string
	void := []string{"meta", "link", "input", "img", "br", "path", "circle", "rect"}
	for z := html.NewTokenizer(strings.NewReader(page)); ; {
		switch tt := z.Next(); tt {
		case html.ErrorToken:
			if len(open) > 0 {
				t.Errorf("%s: left open: %v", what, open)
			}
			return

		case html.StartTagToken:
			tok := z.Token()
			for _, a := range tok.Attr {
				if a.Key == "id" && ids[a.Val] {
					t.Errorf("%s: id %s twice", what, a.Val)
				} else if a.Key == "id" {
					ids[a.Val] = true
				}
			}
			if !slices.Contains(void, tok.Data) {
				open = append(open, tok.Data)
			}

		case html.EndTagToken:
			tok := z.Token()
			if len(open) == 0 || open[len(open)-1] != tok.Data {
				t.Fatalf("%s: </%s> closes %v", what, tok.Data, open)
			}
			open = open[:len(open)-1]
		}
	}
}

func TestEveryPageInBothLanguages(t *testing.T) {
	tier.WithoutRace(t)

	for _, lang := range []string{"en", "ja"} {
		full, empty := Filled(t, func(_ *Fixture, c *Backend) { c.Dev = true }), NewFixture(t)
		check := func(v *Visitor, path string, want int) {
			t.Helper()

			w := v.Get(path)
			body := w.Body.String()
			if w.Code != want {
				t.Errorf("%s in %s: status %d, want %d: %s", path, lang, w.Code, want, body)
			}
			if strings.Contains(body, "ZgotmplZ") || regexp.MustCompile(`>\[[a-z]+\.|%!.?\(`).MatchString(body) {
				t.Errorf("%s %s: a text is broken:\n%s", lang, path, body)
			}
			if w.Header().Get("Content-Language") != lang ||
				!strings.Contains(path, "live") && !strings.Contains(body, `<html lang="`+lang+`">`) {
				t.Errorf("%s %s: Content-Language is %q, want the header and the page in that language",
					lang, path, w.Header().Get("Content-Language"))
			}

			wellFormed(t, lang+" "+path, body)
			hasJapanese := regexp.MustCompile(`\p{Hiragana}|\p{Katakana}`).MatchString(strings.ReplaceAll(body, "日本語", ""))
			if hasJapanese != (lang == "ja") {
				t.Errorf("%s %s: wrong language in the page", lang, path)
			}
		}

		v, e, out := full.SignedIn(t), empty.SignedIn(t), full.NewVisitor()
		v.Lang, e.Lang, out.Lang = lang, lang, lang+"-XX, fr;q=0.3"
		for _, p := range pagePaths(full) {
			check(v, p, 200)
		}

		for _, p := range []string{
			"/console/", "/console/hsm", "/console/keys", "/console/certificates", "/console/ledger", "/console/approvals",
			"/console/officers", "/console/machines", "/console/profiles", "/console/signing", "/console/settings", "/console/welcome",
			"/console/ledger/find",
		} {
			check(e, p, 200)
		}

		check(out, "/console/sign-in", 200)
		check(out, "/console/enrol", 200)
		check(out, "/console/signed-in", 400)
		check(v, "/console/nothing", 404)
		check(v, "/console/certificates/4f2a", 404)
		check(v, "/console/ledger/99999", 404)
	}
}

var usesText = regexp.MustCompile(`(?:\.T|\$\.T) "([a-zA-Z0-9.]+)"`)

// No key is missing in a language, and none is there for nothing.
func TestCatalogues(t *testing.T) {
	cats := NewFixture(t).Catalogues()
	en := cats["en"]
	verbs := regexp.MustCompile(`%[a-z]`)
	for lang, cat := range cats {
		for key := range maps.Keys(en) {
			if strings.TrimSpace(cat[key]) == "" {
				t.Errorf("%s: %q is missing", lang, key)
			}
			if a, b := verbs.FindAllString(en[key], -1), verbs.FindAllString(cat[key], -1); !slices.Equal(a, b) {
				t.Errorf("%s: %q has the verbs %v, English has %v", lang, key, b, a)
			}
		}

		for key := range cat {
			if _, ok := en[key]; !ok {
				t.Errorf("%s: %q is not in English", lang, key)
			}
		}
	}

	err := fs.WalkDir(os.DirFS("."), ".", func(p string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(d.Name(), ".html") {
			return err
		}

		b, err := fs.ReadFile(os.DirFS("."), p)
		for _, m := range usesText.FindAllStringSubmatch(string(b), -1) {
			if _, ok := en[m[1]]; !ok {
				t.Errorf("%s uses the text %q, which is not there", p, m[1])
			}
		}

		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	// Codes of lower-level packages that the console names by looking them up.
	for _, r := range []ca.Reason{0, 1, 2, 3, 4, 5, 6, 9} {
		wantKey(t, en, "reason."+r.String())
	}

	for _, change := range []string{"revoke", "hold", "release"} {
		for _, text := range []string{"button", "title", "this", "means", "do", "done"} {
			wantKey(t, en, change+"."+text)
		}
	}

	for _, s := range []hsmstore.State{
		hsmstore.Starting, hsmstore.Up, hsmstore.Suspect, hsmstore.Down, hsmstore.Fenced, hsmstore.Out, hsmstore.Joining, hsmstore.Absent,
	} {
		wantKey(t, en, "member."+string(s))
	}

	for k := range 6 {
		wantKey(t, en, "kind."+audit.Kind(k).String())
	}

	for o := range 256 {
		if name := audit.Op(o).String(); !strings.HasPrefix(name, "op(") {
			wantKey(t, en, "op."+name)
		}
	}

	for tag := range audit.Tag(math.MaxUint16) {
		if tag.Known() {
			wantKey(t, en, fmt.Sprint("tag.", int(tag)))
		}
	}

	for _, p := range rbac.Permissions() {
		wantKey(t, en, "permission."+string(p))
	}
	for p := 1; !strings.HasPrefix(audit.Purpose(p).String(), "purpose("); p++ {
		wantKey(t, en, "purpose."+audit.Purpose(p).String())
	}
	for fault := range certsearch.Faults() {
		wantKey(t, en, "search."+fault)
	}

	for key := range en {
		if strings.HasPrefix(key, "error.") && !strings.HasSuffix(key, ".cure") &&
			!slices.Contains([]string{"error.title", "error.status", "error.home", "error.id"}, key) {
			wantKey(t, en, key+".cure")
		}
	}
}

func wantKey(t *testing.T, en map[string]string, key string) {
	t.Helper()
	if _, ok := en[key]; !ok {
		t.Errorf("the catalogue has no %q", key)
	}
}

// The rules that keep html/template and the content security policy enough.
func TestTemplateRules(t *testing.T) {
	banned := regexp.MustCompile(
		`(?i)<script(?:>|[^>]*>[^<])|\sstyle\s*=|<style|\son[a-z]+\s*=|hx-on|hx-vals|hx-headers|javascript:|\bjs:|<base|<iframe|srcdoc|` +
			`<meta http-equiv|template\.HTML|\starget=`)
	urlAttr := regexp.MustCompile(
		`\s(hx-(?:get|post|put|patch|delete|query|action|push-url|replace-url|boost)|href|src|action|formaction)="((?:\{\{(?:"[^"]*"|` +
			`[^"}])*\}\}|[^"{])*)"`)
	built := regexp.MustCompile(`^\{\{(asset|url(\.[A-Z][A-Za-z]*){2})( [.$][A-Za-z.]*| "[a-z.]*"| 0| true| false)*\}\}$`)

	// Data of continue.html is a Path; html/template cares for href and action, but not for hx-*
	fixed := map[string]bool{"href #main": true, "hx-replace-url true": true, "href {{.Data}}": true, "href {{.}}": true}
	fixed["action {{.Data.To}}"], fixed["href {{.Here.Path}}"], fixed["href #without-order"] = true, true, true
	fixed["href #compare"] = true
	fixed["formaction {{.To}}"] = true
	fixed["signing/release.html href {{.URL}}"] = true // the only links to another site, which signing.SourceOf builds
	for _, path := range []string{"To", "Back", "Parent", "More", "Has", "Signed", "KeyTo", "Issued", "Join", "Manual"} {
		fixed["href {{."+path+"}}"] = true
	}
	for _, path := range []string{"To", "Again", "Verify", "Ask", "Repair"} {
		fixed["action {{."+path+"}}"] = true
	}

	seen := 0
	var pages []string
	err := fs.WalkDir(os.DirFS("."), ".", func(p string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(d.Name(), ".html") {
			return err
		}

		b, err := fs.ReadFile(os.DirFS("."), p)
		if d.Name() != "frame.html" && d.Name() != "parts.html" {
			pages = append(pages, p)
		}
		if m := banned.FindString(string(b)); m != "" {
			t.Errorf("the template %s has %q, which is banned", p, m)
		}

		for _, m := range urlAttr.FindAllStringSubmatch(string(b), -1) {
			seen++
			if !built.MatchString(m[2]) && !fixed[m[1]+" "+m[2]] && !fixed[p+" "+m[1]+" "+m[2]] {
				t.Errorf("%s: %s=%q is not from the URL builder", p, m[1], m[2])
			}
		}

		if n := strings.Count(string(b), "hx-get=") + strings.Count(string(b), "href=") +
			strings.Count(string(b), "action="); n > len(urlAttr.FindAllString(string(b), -1)) {
			t.Errorf("%s: some URL attributes were not understood", p)
		}

		return err
	})
	if err != nil || seen < 50 {
		t.Fatalf("reading the templates: got %d URL attributes, %v; want at least 50", seen, err)
	}
	if len(pages) < 64 {
		t.Errorf("got the pages %v, want at least 64", pages)
	}
}

func TestFailures(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	path := "/console/certificates/" + f.CA.Certs[0].Serial
	f.CA.Err = fmt.Errorf("dial tcp 10.0.0.7:5432: password authentication failed for user chancery")
	w := v.Get(path)
	id := w.Header().Get("X-Request-Id")
	expect.Equal(t, "a failure of the database: status", w.Code, 500)
	expect.Lacks(t, "a failure of the database: page", w.Body.String(), "10.0.0.7")
	expect.Contains(t, "a failure of the database: page", w.Body.String(), id)
	expect.Contains(t, "a failure of the database: log", f.Logged.String(), id)

	f.CA.Err = fmt.Errorf("appending: %w", audit.ErrBusy)
	if w := v.Get(path); w.Code != 503 || w.Header().Get("Retry-After") == "" {
		t.Errorf("a busy ledger: status %d, want 503 with Retry-After", w.Code)
	}

	f.CA.Err = nil
	f.CA.OnRead = func() { panic("pin=12345678") }
	if w := v.Get(path); w.Code != 500 || strings.Contains(w.Body.String(), "12345678") || strings.Contains(w.Body.String(), ".go:") {
		t.Errorf("a panic = %d %s, want 500 without its text or stack", w.Code, w.Body)
	}

	f.CA.OnRead = nil
	last := f.Ledger.Head().Size - 1
	if w := v.Get(fmt.Sprintf("/console/ledger/%d/proof", last)); w.Code != 503 || w.Header().Get("Retry-After") != "2" {
		t.Errorf("proof before its checkpoint: %d", w.Code)
	}

	for _, bad := range []string{
		"/console/ledger/01", "/console/ledger/-1", "/console/ledger/x", "/console/ledger/9999999999999999999999", "/console/static/x.js",
		"/console/static/..%2fconsole.go",
	} {
		if w := v.Get(bad); w.Code != 404 {
			t.Errorf("GET %s: status %d, want 404", bad, w.Code)
		}
	}

	f.Ledger.AddBytes([]byte("no leaf"))
	for _, p := range []string{"/console/ledger", fmt.Sprintf("/console/ledger/%d", last+1)} {
		if w := v.Get(p); w.Code != 200 || !strings.Contains(w.Body.String(), "Unreadable") {
			t.Errorf("%s with a broken leaf: %d", p, w.Code)
		}
	}

	// The edge's request id is kept.
	r := httptestRequest("GET", "/console/nothing")
	rec := newRecorder()
	rec.Header().Set("X-Request-Id", "from-the-edge")
	f.HTTP.ServeHTTP(rec, r)
	if !strings.Contains(rec.Body.String(), "from-the-edge") {
		t.Error("the error page has another id than the edge")
	}
}

func TestStatic(t *testing.T) {
	f := NewFixture(t)
	for name, kind := range map[string]string{
		"console.css": "text/css; charset=utf-8", "console.js": "text/javascript; charset=utf-8",
		"htmx.min.js": "text/javascript; charset=utf-8", "icon.svg": "image/svg+xml",
	} {
		p, err := assetPath(name)
		if err != nil {
			t.Fatal(err)
		}

		w := f.NewVisitor().Get(p)
		what := fmt.Sprintf("GET %v", p)
		expect.Equal(t, what+": status", w.Code, 200)
		expect.Equal(t, what+": Content-Type", w.Header().Get("Content-Type"), kind)
		expect.Contains(t, what+": Cache-Control", w.Header().Get("Cache-Control"), "immutable")

		if w := f.NewVisitor().Get(p, Header("If-None-Match", w.Header().Get("ETag"))); w.Code != 304 {
			t.Errorf("%s with its ETag: status %d, want 304", p, w.Code)
		}
	}

	_, err := assetPath("nothing.js")
	expect.Error(t, "the URL of a missing file", err, "there is no static file")
}

func TestLanguage(t *testing.T) {
	f := NewFixture(t)
	v := f.NewVisitor()
	w := v.Post("/console/language", "lang", "ja", "to", "hsm")
	expect.Equal(t, "choosing Japanese: status", w.Code, 303)
	expect.Equal(t, "choosing Japanese: Location", w.Header().Get("Location"), "/console/hsm")
	expect.Equal(t, "choosing Japanese: the cookie", v.Cookies["__Host-chancery-lang"], "ja")

	if set := w.Header().Get("Set-Cookie"); !strings.Contains(set, "; Secure") || !strings.Contains(set, "SameSite=Strict") {
		t.Errorf("the cookie is %s, want it Secure and SameSite=Strict", set)
	}
	if w := v.Get("/console/sign-in"); w.Header().Get("Content-Language") != "ja" {
		t.Error("the choice is forgotten")
	}
	if w := v.Post("/console/language", "lang", "xx", "to", ""); w.Code != 400 {
		t.Errorf("the language xx: status %d, want 400", w.Code)
	}

	for accept, want := range map[string]string{
		"": "en", "ja": "ja", "ja-JP, en;q=0.8": "ja", "fr, en;q=0.5, ja;q=0.2": "en", "xx": "en", ";;;": "en",
		strings.Repeat("ja,", 500): "en",
	} {
		n := f.NewVisitor()
		n.Lang = accept
		if w := n.Get("/console/sign-in"); w.Header().Get("Content-Language") != want {
			t.Errorf("Accept-Language %.20q gives %q, want %s", accept, w.Header().Get("Content-Language"), want)
		}
	}
}

func TestNewNeedsAll(t *testing.T) {
	_, err := console.New(console.Config{})
	expect.Error(t, "New with an empty configuration", err, "must be set")
	if none, unknown := NewFixture(t).UndeclaredRoute(); none == nil || unknown == nil {
		t.Error("a route may leave out who may use it, or name a permission that nobody has")
	}
	var _ http.Handler = NewFixture(t).Handler()
}

func assetPath(name string) (string, error) {
	p, err := kit.AssetURL(name)
	return string(p), err
}

func TestExportsAndTargets(t *testing.T) {
	f := Filled(t)
	f.Approvals.Put("officer:ada", admin.GenerateKey, `{"name":"k","purpose":"code","reason":"=1+1"}`, "x")
	v := f.SignedIn(t)
	Has(t, v.Get("/console/approvals/export?format=csv&from=2026-11-01"), 200,
		"Request ID,Request,Justification,Requested by,State,Officer,Vote,", ",Create the code-signing key k,'=1+1,ada,")
	Has(t, v.Get("/console/approvals/export?from=soon"), 400, "Invalid date")
	if rows := strings.Count(Has(t, v.Get("/console/ledger/export?format=csv&op=certificate"), 200), "\r\n"); rows != 1+len(f.CA.Certs) {
		t.Errorf("%d rows for %d certificates", rows, len(f.CA.Certs))
	}
	Has(t, v.Get("/console/settings"), 200, "hooks.corp.example", "certificate.expired", "pay@corp.example", "Send test email")
}
