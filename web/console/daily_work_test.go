package console_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/ops/notices"
	. "chancery/test/kit/consoletest"
)

// The overview begins with what needs a person, and each number leads to its list. Someone who may see less is told less.
func TestOverview(t *testing.T) {
	f := Busy(t)
	f.Troubles = []notices.Trouble{
		{Event: notices.CRLOld, Subject: "issuing.crl", Cure: "look at the log"}, {Event: notices.HSMMember, Subject: "hsm-c"},
	}
	f.Board.Put("officer:bob", admin.GenerateKey,
		`{"name":"x","purpose":"code","algorithm":"P-256"}`, admin.GenerateKeyAct("x", "code", "P-256", nil))
	v := f.As(t, "ada")
	gone, hangUp := context.WithCancel(t.Context())
	hangUp()
	v.Get("/console/", func(r *http.Request) { *r = *r.WithContext(gone) }) // hides nothing from someone who comes next
	page := Has(t, v.Get("/console/"), 200, "HSM member hsm-c is fenced", "CRL issuing.crl is stale", "look at the log",
		`href="/console/certificates?q=state%3Aoverdue"`, `href="/console/approvals"`, `<ol class="weeks">`,
		"expires%3A2026-11-25..2026-12-01+state%3Agood")
	if strings.Index(page, "is fenced") > strings.Index(page, "overdue for renewal") ||
		strings.Index(page, `id="attention"`) > strings.Index(page, `class="tiles"`) {
		t.Error("the worst does not stand first")
	}
	if strings.Count(page, "hsm-c is") != 1 {
		t.Error("a member that is away is told twice")
	}
	if dan := f.As(t, "dan").Get("/console/").Body.String(); strings.Contains(dan, "hsm-c") || strings.Contains(dan, "issuing.crl") ||
		strings.Contains(dan, `href="/console/acme`) || !strings.Contains(dan, "overdue for renewal") {
		t.Error("a registration officer sees what is not theirs, or not what is")
	}
	// How much is signed now is of the last minute.
	if !regexp.MustCompile(`<b id="signatures">[1-9][0-9.]*<small> /s`).MatchString(page) {
		t.Error("no signatures, though there were some")
	}
	for range 3 {
		f.Advance(30 * time.Second)
		f.Refresh()
	}
	Has(t, v.Get("/console/live"), 200, `<b id="signatures">0<small> /s</small></b>`)
}

// Ctrl-K finds anything by its name, serial or ID; a single match is opened.
func TestJump(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "ada")
	to := func(q string) string { return v.Get("/console/jump?" + Form("q", q)).Header().Get("Location") }
	c := f.CA.Certs[5]
	for q, want := range map[string]string{
		c.Serial:                                 "/console/certificates/" + c.Serial,
		strings.ToUpper(f.Board.Proposals[0].ID): "/console/approvals/" + f.Board.Proposals[0].ID, "#11": "/console/ledger/11",
		"tea.corp": "/console/certificates/" + f.CA.Certs[len(f.CA.Certs)-1].Serial, ACMEID: "/console/acme/orders/" + ACMEID,
		"quorum and": "/console/officers/quorum", "builder": "/console/machines", "mtls": "/console/policies/profile/mtls",
		string(pemOf(c)): "/console/certificates/" + c.Serial,
	} {
		if got := to(q); got != want {
			t.Errorf("%.40q leads to %q, want %s", q, got, want)
		}
	}
	Has(t, v.Get("/console/jump?q=hsm"), 200, "hsm-a", "probe-hsm-b", `href="/console/hsm"`)
	if part := v.Get("/console/jump?q=vpn", Header("HX-Request", "true"),
		Header("HX-Request-Type", "partial")).Body.String(); strings.Contains(part, "<html") || !strings.Contains(part, `class="hits"`) ||
		!strings.Contains(part, "all matches") {
		t.Errorf("the list below the field: %s", part)
	}
	if dan := f.As(t, "dan").Get("/console/jump?q=a").Body.String(); strings.Contains(dan, "hsm-a") || strings.Contains(dan, "builder") ||
		strings.Contains(dan, "/console/officers") {
		t.Error("dan finds what he may not see")
	}
}

// pemOf returns a certificate as a browser's field takes it: without line breaks.
func pemOf(c *ca.Certificate) []byte {
	return bytes.ReplaceAll([]byte(string(certfile.PEM(c.DER))), []byte("\n"), nil)
}

// A profile is written with a look at the certificate, kept as a draft, compared, and asked for.
func TestPolicyPages(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	token := f.FormTokenOf(v)
	const path = "/console/policies/profile/tls-server"
	page := Has(t, v.Get(path+"/edit"), 200, `id="accepted"`, "dNSName: www.example.internal", "2027-02-23", "w_a_notice")
	text := regexp.MustCompile(`(?s)<textarea id="document"[^>]*>(.*?)</textarea>`).FindStringSubmatch(page)[1]
	text = strings.NewReplacer("&#34;", `"`, "&#43;", "+").Replace(text)
	shorter := strings.Replace(text, `"90d"`, `"30d"`, 1)
	part := []Edit{Header("HX-Request", "true"), Header("HX-Request-Type", "partial")}
	preview := func(document, test string) string {
		w := v.Do("POST", path+"/preview", Form("form_token", token, "document", document, "test", test, "reason", ""), part...)
		if strings.Contains(w.Body.String(), "<html") {
			t.Error("script gets a whole page")
		}
		return Has(t, w, 200)
	}
	if got := preview(shorter, "a.lab b.lab"); !strings.Contains(got, "2026-12-25") || !strings.Contains(got, "dNSName: b.lab") {
		t.Errorf("preview: %s", got)
	}
	for document, want := range map[string]string{
		"{": "no proper JSON", `{"keys":["P-256"],"validity":"1d","key_usage":["digitalSignature"],"x":1}`: "x is not known; there are",
	} {
		if got := preview(document, "a.lab"); !strings.Contains(got, want) || !strings.Contains(got, `id="refused"`) {
			t.Errorf("preview of %s: %s", document, got)
		}
	}
	if got := preview(shorter, "-----BEGIN CERTIFICATE REQUEST-----"); !strings.Contains(got, `id="refused"`) {
		t.Errorf("preview of half a request: %s", got)
	}
	if len(f.Policies.Docs) != 1 {
		t.Fatal("a preview was kept")
	}
	write := func(act, document string) *httptest.ResponseRecorder {
		return v.Post(path+"/edit", "form_token", token, "document", document, "test", "", "act", act, "reason", "shorter lives")
	}
	Has(t, write("draft", `{"validity":"x"}`), 422, `id="problem"`, "x")
	w := write("draft", shorter)
	if w.Code != 303 || w.Header().Get("Location") != path+"?version=1" || f.Policies.Docs[1].Author != "officer:ada" {
		t.Fatalf("draft: %d %s %+v", w.Code, w.Header().Get("Location"), f.Policies.Docs)
	}
	Has(t, v.Get(path+"?version=1"), 200, `<span class="gone">`, `<span class="new">`, `30d`, `id="activate"`)
	Has(t, v.Get("/console/policies"), 200, "version 1 in draft", "Web servers and other TLS services",
		`href="/console/policies/signing/release-signing"`)
	for _, w := range []*httptest.ResponseRecorder{
		write("ask", shorter), v.Post(path+"/ask", "form_token", token, "version", "1", "act", "activate", "reason", "shorter lives"),
	} {
		Has(t, w, 200, `id="ask"`, "shorter lives", `<span class="new">`, "change-policy")
	}
	Has(t, v.Post("/console/policies/signing/release-signing/ask", "form_token", token, "version", "1", "act", "retire", "reason", ""), 200,
		"Retire the policy", `id="ask"`)
	for _, missing := range []string{
		"/console/policies/colour/x", "/console/policies/profile/none", "/console/policies/profile/tls-server?version=9",
		"/console/policies/colour/x/edit",
	} {
		if w := v.Get(missing); w.Code != 404 {
			t.Errorf("%s: %d", missing, w.Code)
		}
	}
	if w := v.Get("/console/policies/new?kind=profile&name=web"); w.Header().Get("Location") != "/console/policies/profile/web/edit" {
		t.Errorf("a new one: %d", w.Code)
	}
	// Someone who reads policies writes none.
	cyd := f.As(t, "cyd")
	Has(t, cyd.Get(path), 200)
	if w := cyd.Post(path+"/preview", "form_token", f.FormTokenOf(cyd), "document", text); w.Code != 403 {
		t.Errorf("an auditor runs a template: %d", w.Code)
	}
}

// Certificates in parameters are put into words.
func TestIssuersInWords(t *testing.T) {
	f := Filled(t)
	c := f.Certificate("Corp CA", nil, "x", Start.AddDate(-1, 0, 0), Start.AddDate(4, 0, 0), true)
	for renews, want := range map[string]string{"true": "New certificate for an existing CA", "false": "CA to be adopted"} {
		a := f.Board.Put("admin-token", admin.AdoptIssuer, `{"name":"corp","key":"corp","certificate":"`+
			base64.StdEncoding.EncodeToString(c.DER)+`","renews":`+renews+`,"crl_number":7,"revoked":3}`, "adopt-issuer x")
		Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200, want, "CN=Corp CA", "2030-11-25 09:30:00 UTC", c.Serial)
	}
}

func TestSettingsPage(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	token := f.FormTokenOf(v)
	Has(t, v.Get("/console/settings"), 200, "1.2.3", "chancery.yaml, line 7", "Ready to sign", "default", "/api/v1/settings")
	Has(t, v.Post("/console/settings/notices/ops/test", "form_token", token), 200, `id="taken"`)
	Has(t, v.Post("/console/settings/notices/away/test", "form_token", token), 200, `id="refused"`, "connection refused")
	if w := v.Post("/console/settings/notices/none/test", "form_token", token); w.Code != 404 ||
		!slices.Equal(f.Service.Tried, []string{"ops", "away", "none"}) {
		t.Errorf("no target: %d %v", w.Code, f.Service.Tried)
	}
	f.Service.Err = errors.New("pq: password secret")
	if page := Has(t, v.Get("/console/settings"), 200, "Not ready"); strings.Contains(page, "password secret") {
		t.Error("the page shows the error")
	}
}

// What the first page says to paste is what docs/clients says, whose lines are run by tests.
func TestClientLines(t *testing.T) {
	f := NewFixture(t, func(_ *Fixture, c *Backend) {
		c.ACMEDirectory, c.PublicHTTPURL, c.RootSHA256, c.PublicURL = "https://ca.example.internal/acme/directory",
			"http://ca.example.internal", "FINGERPRINT", "https://ca.example.internal"
	})
	page := Has(t, f.As(t, "ada").Get("/console/welcome"), 200)
	page = strings.NewReplacer("&#34;", `"`, "&#39;", "'", "\\u{9}", "\t").Replace(page)
	page = strings.ReplaceAll(page, `"$(hostname -f)"`, "www.example.internal")
	for file, block := range map[string]string{
		"README.md": "sh trust", "lego.md": "sh enrol", "caddy.md": "caddyfile site", "traefik.md": "yaml static",
	} {
		b, err := os.ReadFile("../../docs/clients/" + file)
		if err != nil {
			t.Fatal(err)
		}
		m := regexp.MustCompile("(?s)```" + block + "\n(.*?)\n```").FindSubmatch(b)
		if m == nil || !strings.Contains(page, string(m[1])) {
			t.Errorf("the page lacks the block %q of %s", block, file)
		}
	}
	other := NewFixture(t, func(_ *Fixture, c *Backend) { c.HTTP01Port = 5002 })
	Has(t, other.As(t, "ada").Get("/console/welcome"), 200, "--http.address :5002", "http_port 5002", "&#34;:5002&#34;")
}

// Each page has a shortcut letter after g.
func TestMenuKeys(t *testing.T) {
	f := Filled(t)
	page := f.As(t, "ada").Get("/console/").Body.String()
	keys := regexp.MustCompile(`data-go="([^"]*)"`).FindAllStringSubmatch(page, -1)
	seen := map[string]bool{}
	for _, k := range keys {
		if seen[k[1]] || len(k[1]) != 1 {
			t.Errorf("the key %q is listed twice, or is invalid", k[1])
		}
		seen[k[1]] = true
	}
	if len(keys) < 12 || strings.Count(page, "<kbd>g</kbd>") != len(keys) {
		t.Errorf("%d keys, %d of them in the help", len(keys), strings.Count(page, "<kbd>g</kbd>"))
	}
}

// A change of many lines shows those around it alone.
func TestDifference(t *testing.T) {
	f := Filled(t)
	f.Policies.Docs = append(f.Policies.Docs, policy.Document{
		Kind: ca.ProfilePolicy, Name: "x", Version: 1, State: policy.Active,
		JSON: []byte(`{"a":1,"b":2,"c":3,"d":4,"e":5,"f":6,"g":7,"h":8,"i":9}`), Made: Start,
	},
		policy.Document{
			Kind: ca.ProfilePolicy, Name: "x", Version: 2, State: policy.Draft,
			JSON: []byte(`{"a":1,"b":2,"c":3,"d":4,"e":5,"f":6,"g":7,"h":8,"i":10}`), Made: Start,
		})
	page := Has(t, f.As(t, "ada").Get("/console/policies/profile/x?version=2"), 200, `<span class="gone">−   &#34;i&#34;: 9</span>`,
		`<span class="new">+   &#34;i&#34;: 10</span>`)
	diff := page[strings.Index(page, `class="diff"`):]
	if diff = diff[:strings.Index(diff, "</pre>")]; strings.Contains(diff, "&#34;b&#34;") || !strings.Contains(diff, "…") {
		t.Errorf("all lines are shown: %s", diff)
	}
}

// again is a body that never ends.
type again struct {
	text string
	sent int
}

func (a *again) Read(p []byte) (n int, _ error) {
	if a.sent > 32<<20 { // long enough
		return 0, io.EOF
	}
	for n < len(p) {
		n += copy(p[n:], a.text[(a.sent+n)%len(a.text):])
	}
	a.sent += n
	return n, nil
}

// maxBeforeFile is what the page for signatures reads of a form before its file: a signature of 4 MiB, and some more.
const maxBeforeFile = 5 << 20

// WEB-15: a form may have any number of parts, and the server stops at the first that does not belong there.
func TestAttack_WEB_15_Parts(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "ada")
	part := func(name string) string {
		return "--b\r\nContent-Disposition: form-data; name=" + name + "\r\n\r\n" + f.FormTokenOf(v) + "\r\n"
	}
	for first, text := range map[string]string{
		"x": part("x"), "form_token": part("form_token"), "file": part("file"), "nothing": "a line before the first part\r\n",
	} {
		parts := &again{text: text}
		w := v.Do("POST", "/console/verify", "", Header("Content-Type", "multipart/form-data; boundary=b"), func(r *http.Request) {
			r.Body, r.ContentLength = io.NopCloser(parts), -1
		})
		if w.Code != 400 || parts.sent > maxBeforeFile {
			t.Errorf("ATTACK WORKED: parts named %s: %d after %d octets", first, w.Code, parts.sent)
		}
	}
}
