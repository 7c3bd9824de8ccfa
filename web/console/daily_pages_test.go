package console_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"mime/multipart"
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
)

// has expects texts on a page.
func has(t *testing.T, w *httptest.ResponseRecorder, status int, texts ...string) string {
	t.Helper()
	body := strings.ReplaceAll(w.Body.String(), "&#43;", "+")
	if w.Code != status {
		t.Fatalf("status %d, want %d: %.1500s", w.Code, status, body[max(0, strings.Index(body, "<main")):])
	}
	for _, text := range texts {
		if !strings.Contains(body, text) {
			t.Errorf("the page lacks %s", text)
		}
	}
	return body
}

// The overview begins with what needs a person, and each number leads to its list. Someone who may see less is told less.
func TestOverview(t *testing.T) {
	f := busy(t)
	f.wrong = []notices.Trouble{
		{Event: notices.CRLOld, Subject: "issuing.crl", Cure: "look at the log"}, {Event: notices.HSMMember, Subject: "hsm-c"},
	}
	f.board.put("officer:bob", admin.GenerateKey,
		`{"name":"x","purpose":"code","algorithm":"P-256"}`, admin.GenerateKeyAct("x", "code", "P-256", nil))
	v := f.as(t, "ada")
	gone, hangUp := context.WithCancel(t.Context())
	hangUp()
	v.get("/console/", func(r *http.Request) { *r = *r.WithContext(gone) }) // hides nothing from someone who comes next
	page := has(t, v.get("/console/"), 200, "HSM member hsm-c is fenced", "CRL issuing.crl is stale", "look at the log",
		`href="/console/certificates?q=state%3Aoverdue"`, `href="/console/approvals"`, `<ol class="weeks">`,
		"expires%3A2026-11-25..2026-12-01+state%3Agood")
	if strings.Index(page, "is fenced") > strings.Index(page, "overdue for renewal") ||
		strings.Index(page, `id="attention"`) > strings.Index(page, `class="tiles"`) {
		t.Error("the worst does not stand first")
	}
	if strings.Count(page, "hsm-c is") != 1 {
		t.Error("a member that is away is told twice")
	}
	if dan := f.as(t, "dan").get("/console/").Body.String(); strings.Contains(dan, "hsm-c") || strings.Contains(dan, "issuing.crl") ||
		strings.Contains(dan, `href="/console/acme`) || !strings.Contains(dan, "overdue for renewal") {
		t.Error("a registration officer sees what is not theirs, or not what is")
	}
	// How much is signed now is of the last minute.
	if !regexp.MustCompile(`<b id="signatures">[1-9][0-9.]*<small> /s`).MatchString(page) {
		t.Error("no signatures, though there were some")
	}
	for range 3 {
		f.pass(30 * time.Second)
		f.Refresh()
	}
	has(t, v.get("/console/live"), 200, `<b id="signatures">0<small> /s</small></b>`)
}

// Ctrl-K finds anything by its name, serial or ID; a single match is opened.
func TestJump(t *testing.T) {
	f := busy(t)
	v := f.as(t, "ada")
	to := func(q string) string { return v.get("/console/jump?" + form("q", q)).Header().Get("Location") }
	c := f.ca.certs[5]
	for q, want := range map[string]string{
		c.Serial:                                 "/console/certificates/" + c.Serial,
		strings.ToUpper(f.board.proposals[0].ID): "/console/approvals/" + f.board.proposals[0].ID, "#11": "/console/ledger/11",
		"tea.corp": "/console/certificates/" + f.ca.certs[len(f.ca.certs)-1].Serial, acmeID: "/console/acme/orders/" + acmeID,
		"quorum and": "/console/officers/quorum", "builder": "/console/machines", "mtls": "/console/policies/profile/mtls",
		string(pemOf(c)): "/console/certificates/" + c.Serial,
	} {
		if got := to(q); got != want {
			t.Errorf("%.40q leads to %q, want %s", q, got, want)
		}
	}
	has(t, v.get("/console/jump?q=hsm"), 200, "hsm-a", "probe-hsm-b", `href="/console/hsm"`)
	if part := v.get("/console/jump?q=vpn", header("HX-Request", "true"),
		header("HX-Request-Type", "partial")).Body.String(); strings.Contains(part, "<html") || !strings.Contains(part, `class="hits"`) ||
		!strings.Contains(part, "all matches") {
		t.Errorf("the list below the field: %s", part)
	}
	if dan := f.as(t, "dan").get("/console/jump?q=a").Body.String(); strings.Contains(dan, "hsm-a") || strings.Contains(dan, "builder") ||
		strings.Contains(dan, "/console/officers") {
		t.Error("dan finds what he may not see")
	}
}

// pemOf returns a certificate as a browser's field takes it: without line breaks.
func pemOf(c *ca.Certificate) []byte {
	return bytes.ReplaceAll([]byte(string(certfile.PEM(c.DER))), []byte("\n"), nil)
}

// The page of a certificate says what is in it, why it was issued, and how to have the same elsewhere.
func TestCertificatePage(t *testing.T) {
	f := filled(t)
	v := f.as(t, "ada")
	c := f.ca.certs[40]
	has(t, v.get("/console/certificates/"+c.Serial), 200, "subjectAltName", "dNSName: "+c.Names[0].Value, "Issuing CA G1",
		`href="/console/acme/orders/`+acmeID, "w_rsa_key_is_long", "hsm-a ×1", "chancery cert show "+c.Serial,
		"/api/v1/certificates/"+c.Serial, `href="/console/policies/profile/tls-server"`, "(this one)",
		f.ca.certs[20].Serial[:16], f.ca.certs[60].Serial[:16])
	f.ca.lint = ""
	has(t, v.get("/console/certificates/"+c.Serial), 200, "No evidence is available")
}

// A search gets a name, and is there again; each person has their own.
func TestSavedViews(t *testing.T) {
	f := filled(t)
	v, bob := f.as(t, "ada"), f.as(t, "bob")
	token := f.formTokenOf(v)
	keep := func(pairs ...string) int {
		return v.post("/console/certificates/views", append([]string{"form_token", token}, pairs...)...).Code
	}
	if code := keep("name", "night shift", "q", "san:vpn state:good"); code != 303 {
		t.Fatal(code)
	}
	page := has(t, v.get("/console/certificates?"+form("q", "san:vpn state:good")), 200, "night shift",
		`id="forget-view"`, `aria-current="page"`)
	if strings.Contains(page, `id="keep-view"`) || strings.Contains(bob.get("/console/certificates").Body.String(), "night shift") {
		t.Error("it can be kept again, or somebody else has it")
	}
	_, issuer := signer()
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: issuer.RawSubjectPublicKeyInfo}))
	if code := keep("name", "stolen", "q", key); code != 303 {
		t.Errorf("a pasted key: %d", code)
	}
	// PostgreSQL accepts neither of the last
	for _, bad := range [][]string{
		{"name", "", "q", "x"}, {"name", "x", "q", ""}, {"name", "x", "q", "state:blue"}, {"name", "x", "q", key + "\x00"},
		{"name", "x", "q", key + "\xff"},
	} {
		if code := keep(bad...); code != 422 {
			t.Errorf("%q: %d", bad, code)
		}
	}
	keep("name", "night shift", "q", "san:vpn state:good", "forget", "yes")
	if strings.Contains(v.get("/console/certificates").Body.String(), "night shift") {
		t.Error("it is not forgotten")
	}
}

// A profile is written with a look at the certificate, kept as a draft, compared, and asked for.
func TestPolicyPages(t *testing.T) {
	f := filled(t)
	v := f.as(t, "ada")
	token := f.formTokenOf(v)
	const path = "/console/policies/profile/tls-server"
	page := has(t, v.get(path+"/edit"), 200, `id="accepted"`, "dNSName: www.example.internal", "2027-02-23", "w_a_notice")
	text := regexp.MustCompile(`(?s)<textarea id="document"[^>]*>(.*?)</textarea>`).FindStringSubmatch(page)[1]
	text = strings.NewReplacer("&#34;", `"`, "&#43;", "+").Replace(text)
	shorter := strings.Replace(text, `"90d"`, `"30d"`, 1)
	part := []edit{header("HX-Request", "true"), header("HX-Request-Type", "partial")}
	preview := func(document, test string) string {
		w := v.do("POST", path+"/preview", form("form_token", token, "document", document, "test", test, "reason", ""), part...)
		if strings.Contains(w.Body.String(), "<html") {
			t.Error("script gets a whole page")
		}
		return has(t, w, 200)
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
	if len(f.policies.docs) != 1 {
		t.Fatal("a preview was kept")
	}
	write := func(act, document string) *httptest.ResponseRecorder {
		return v.post(path+"/edit", "form_token", token, "document", document, "test", "", "act", act, "reason", "shorter lives")
	}
	has(t, write("draft", `{"validity":"x"}`), 422, `id="problem"`, "x")
	w := write("draft", shorter)
	if w.Code != 303 || w.Header().Get("Location") != path+"?version=1" || f.policies.docs[1].Author != "officer:ada" {
		t.Fatalf("draft: %d %s %+v", w.Code, w.Header().Get("Location"), f.policies.docs)
	}
	has(t, v.get(path+"?version=1"), 200, `<span class="gone">`, `<span class="new">`, `30d`, `id="activate"`)
	has(t, v.get("/console/policies"), 200, "version 1 in draft", "Web servers and other TLS services",
		`href="/console/policies/signing/release-signing"`)
	for _, w := range []*httptest.ResponseRecorder{
		write("ask", shorter), v.post(path+"/ask", "form_token", token, "version", "1", "act", "activate", "reason", "shorter lives"),
	} {
		has(t, w, 200, `id="ask"`, "shorter lives", `<span class="new">`, "change-policy")
	}
	has(t, v.post("/console/policies/signing/release-signing/ask", "form_token", token, "version", "1", "act", "retire", "reason", ""), 200,
		"Retire the policy", `id="ask"`)
	for _, missing := range []string{
		"/console/policies/colour/x", "/console/policies/profile/none", "/console/policies/profile/tls-server?version=9",
		"/console/policies/colour/x/edit",
	} {
		if w := v.get(missing); w.Code != 404 {
			t.Errorf("%s: %d", missing, w.Code)
		}
	}
	if w := v.get("/console/policies/new?kind=profile&name=web"); w.Header().Get("Location") != "/console/policies/profile/web/edit" {
		t.Errorf("a new one: %d", w.Code)
	}
	// Someone who reads policies writes none.
	cyd := f.as(t, "cyd")
	has(t, cyd.get(path), 200)
	if w := cyd.post(path+"/preview", "form_token", f.formTokenOf(cyd), "document", text); w.Code != 403 {
		t.Errorf("an auditor runs a template: %d", w.Code)
	}
}

// Keys that sign are explained, and so is what officers are asked to sign.
func TestSigningPages(t *testing.T) {
	f := filled(t)
	a := f.askToSign("machine:ci")
	v := f.as(t, "ada")
	has(t, v.get("/console/signing"), 200, "release-signing", "Officers, for each file", "Sign a file: release-signing",
		`href="/console/approvals/`+a.ID, `href="/console/ledger/11"`)
	has(t, v.get("/console/signing/release-signing"), 200, "machine:ci", "1,200", "08:00–18:00 UTC mon",
		"--wait-approval", "Token claim ref", `href="/console/policies/signing/release-signing"`)
	has(t, v.get("/console/approvals/"+a.ID), 200, "SHA-256 of the file", strings.Repeat("00", 32), "123,456 bytes",
		"setup", "sha256sum FILE")
	if w := v.get("/console/signing/none"); w.Code != 404 {
		t.Errorf("no key: %d", w.Code)
	}
	// Someone who signs with one key sees that one; someone who does neither sees none.
	f.board.change(func(r *admin.Roster) {
		r.Officers[4].Roles = []admin.Assignment{{Role: admin.Signer, Key: "contracts"}}
	})
	if page := has(t, f.as(t, "eve").get("/console/signing"), 200, "contracts"); strings.Contains(page, "release-signing") {
		t.Error("eve sees the other key")
	}
	if page := f.as(t, "dan").get("/console/signing").Body.String(); strings.Contains(page, "contracts") ||
		strings.Contains(page, "release-signing") {
		t.Error("dan sees keys")
	}
}

// Certificates in parameters are put into words.
func TestIssuersInWords(t *testing.T) {
	f := filled(t)
	c := f.certificate("Corp CA", nil, "x", start.AddDate(-1, 0, 0), start.AddDate(4, 0, 0), true)
	for renews, want := range map[string]string{"true": "New certificate for an existing CA", "false": "CA to be adopted"} {
		a := f.board.put("admin-token", admin.AdoptIssuer, `{"name":"corp","key":"corp","certificate":"`+
			base64.StdEncoding.EncodeToString(c.DER)+`","renews":`+renews+`,"crl_number":7,"revoked":3}`, "adopt-issuer x")
		has(t, f.as(t, "ada").get("/console/approvals/"+a.ID), 200, want, "CN=Corp CA", "2030-11-25 09:30:00 UTC", c.Serial)
	}
}

// upload posts a form with a file.
func (v *visitor) upload(path string, parts [][3]string, edits ...edit) *httptest.ResponseRecorder {
	var b bytes.Buffer
	m := multipart.NewWriter(&b)
	for _, p := range parts {
		make := m.CreateFormField
		if p[1] != "" {
			make = func(name string) (io.Writer, error) { return m.CreateFormFile(name, p[1]) }
		}
		w, _ := make(p[0])
		_, _ = w.Write([]byte(p[2]))
	}
	m.Close()
	return v.do("POST", path, b.String(), append([]edit{header("Content-Type", m.FormDataContentType())}, edits...)...)
}

func TestVerifyPage(t *testing.T) {
	f := filled(t)
	v := f.as(t, "ada")
	token := f.formTokenOf(v)
	verify := func(status int, name, text, signature string, want ...string) {
		t.Helper()
		has(t, v.upload("/console/verify", [][3]string{
			{"form_token", "", token}, {"signature", map[bool]string{true: "x.sig"}[signature != ""], signature}, {"file", name, text},
		}), status, want...)
	}
	verify(200, "a.pdf", "good CN=ada", "", `data-valid="true"`, "a.pdf", "All signatures are valid",
		"CN=ada", `href="/console/ledger/11"`, `href="/console/certificates/4f2a"`, "officer:ada")
	verify(200, "a.pdf", "bad", "by the TSA", `data-valid="false"`, "Do not trust", "by the TSA")
	verify(200, "a.pdf", "unsigned", "", "there is no signature in it")
	verify(422, "a.pdf", strings.Repeat("x", 2000), "", "longer than 1000 octets")
	// A long file takes longer than other requests may.
	late, over := context.WithCancel(t.Context())
	over()
	has(t, v.upload("/console/verify", [][3]string{{"form_token", "", token}, {"signature", "", ""}, {"file", "a.pdf", "good"}},
		func(r *http.Request) { *r = *r.WithContext(late) }), 200, `data-valid="true"`)
}

// WEB-02 on the form that carries a file: the token of this session is its first part.
func TestAttack_WEB_02_Upload(t *testing.T) {
	f := busy(t)
	v, other := f.as(t, "ada"), f.as(t, "ada")
	token, file := f.formTokenOf(v), [3]string{"file", "a", "good"}
	none := [3]string{"signature", "", ""}
	for name, c := range map[string]struct {
		status int
		parts  [][3]string
		edits  []edit
	}{
		"no token":                  {400, [][3]string{none, file}, nil},
		"an empty token":            {403, [][3]string{{"form_token", "", ""}, none, file}, nil},
		"the token of another":      {403, [][3]string{{"form_token", "", f.formTokenOf(other)}, none, file}, nil},
		"the token behind the file": {400, [][3]string{file, none, {"form_token", "", token}}, nil},
		"a part that is not known":  {400, [][3]string{{"form_token", "", token}, none, {"is_admin", "", "1"}, file}, nil},
		"cross-site": {403, [][3]string{{"form_token", "", token}, none, file},
			[]edit{header("Sec-Fetch-Site", "cross-site")}},
		"as text": {415, [][3]string{{"form_token", "", token}, none, file},
			[]edit{header("Content-Type", "text/plain")}},
		"a token without end": {400, [][3]string{{"form_token", "", strings.Repeat("a", 10000)}, none, file}, nil},
		"a signature that is a file": {400,
			[][3]string{{"form_token", "", token}, {"signature", "s", strings.Repeat("a", 4<<20+1)}, file}, nil},
	} {
		if w := v.upload("/console/verify", c.parts, c.edits...); w.Code != c.status {
			t.Errorf("%s: %d", name, w.Code)
		}
	}
}

func TestSettingsPage(t *testing.T) {
	f := filled(t)
	v := f.as(t, "ada")
	token := f.formTokenOf(v)
	has(t, v.get("/console/settings"), 200, "1.2.3", "chancery.yaml, line 7", "Ready to sign", "default", "/api/v1/settings")
	has(t, v.post("/console/settings/notices/ops/test", "form_token", token), 200, `id="taken"`)
	has(t, v.post("/console/settings/notices/away/test", "form_token", token), 200, `id="refused"`, "connection refused")
	if w := v.post("/console/settings/notices/none/test", "form_token", token); w.Code != 404 ||
		!slices.Equal(f.service.tried, []string{"ops", "away", "none"}) {
		t.Errorf("no target: %d %v", w.Code, f.service.tried)
	}
	f.service.err = errors.New("pq: password secret")
	if page := has(t, v.get("/console/settings"), 200, "Not ready"); strings.Contains(page, "password secret") {
		t.Error("the page shows the error")
	}
}

// What the first page says to paste is what docs/clients says, whose lines are run by tests.
func TestClientLines(t *testing.T) {
	f := newFixture(t, func(_ *fixture, c *backend) {
		c.ACMEDirectory, c.PublicHTTPURL, c.RootSHA256, c.PublicURL = "https://ca.example.internal/acme/directory",
			"http://ca.example.internal", "FINGERPRINT", "https://ca.example.internal"
	})
	page := has(t, f.as(t, "ada").get("/console/welcome"), 200)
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
	other := newFixture(t, func(_ *fixture, c *backend) { c.HTTP01Port = 5002 })
	has(t, other.as(t, "ada").get("/console/welcome"), 200, "--http.address :5002", "http_port 5002", "&#34;:5002&#34;")
}

// Each page has a shortcut letter after g.
func TestMenuKeys(t *testing.T) {
	f := filled(t)
	page := f.as(t, "ada").get("/console/").Body.String()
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
	f := filled(t)
	f.policies.docs = append(f.policies.docs, policy.Document{
		Kind: ca.ProfilePolicy, Name: "x", Version: 1, State: policy.Active,
		JSON: []byte(`{"a":1,"b":2,"c":3,"d":4,"e":5,"f":6,"g":7,"h":8,"i":9}`), Made: start,
	},
		policy.Document{
			Kind: ca.ProfilePolicy, Name: "x", Version: 2, State: policy.Draft,
			JSON: []byte(`{"a":1,"b":2,"c":3,"d":4,"e":5,"f":6,"g":7,"h":8,"i":10}`), Made: start,
		})
	page := has(t, f.as(t, "ada").get("/console/policies/profile/x?version=2"), 200, `<span class="gone">−   &#34;i&#34;: 9</span>`,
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
	f := busy(t)
	v := f.as(t, "ada")
	part := func(name string) string {
		return "--b\r\nContent-Disposition: form-data; name=" + name + "\r\n\r\n" + f.formTokenOf(v) + "\r\n"
	}
	for first, text := range map[string]string{
		"x": part("x"), "form_token": part("form_token"), "file": part("file"), "nothing": "a line before the first part\r\n",
	} {
		parts := &again{text: text}
		w := v.do("POST", "/console/verify", "", header("Content-Type", "multipart/form-data; boundary=b"), func(r *http.Request) {
			r.Body, r.ContentLength = io.NopCloser(parts), -1
		})
		if w.Code != 400 || parts.sent > maxBeforeFile {
			t.Errorf("ATTACK WORKED: parts named %s: %d after %d octets", first, w.Code, parts.sent)
		}
	}
}
