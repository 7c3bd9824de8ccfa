package console_test

import (
	"bytes"
	"encoding/pem"
	neturl "net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/revocation"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
	"chancery/web/console/kit"
)

func TestListsSortAndCount(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	page := Has(t, v.Get("/console/certificates?q=expires:<80d"), 200, ">Renewed</th>", "/certificates/count?q=", "sort=expires\">Next")
	if ends := regexp.MustCompile(`datetime="[^"]*`).FindAllString(page, -1); len(ends) < 50 || !slices.IsSorted(ends) {
		t.Errorf("what ends first is not first: %v", ends)
	}
	Has(t, v.Get("/console/certificates/count"), 200, "119 results")
	Has(t, v.Get("/console/certificates?q=state:revoked&sort=name"), 200, ">9 results<", ">Revoked at</th>",
		"Superseded", "narrow the search")
	Has(t, v.Get("/console/certificates/selected?act=revoke&serial=zz"), 400)

	// A limited role marks only its own certificates.
	own, other := f.CA.Certs[0], f.CA.Certs[1]
	other.Issuer = "root"
	dan := f.As(t, "dan")
	selected := dan.Get("/console/certificates/selected?act=owner&serial=" + own.Serial + "&serial=" + other.Serial)
	form := HiddenFields(Has(t, dan.Get(selected.Header().Get("Location")), 200))
	for owner, status := range map[string]int{`a"b`: 422, "Pay": 303} {
		Has(t, dan.Post("/console/certificates/owner", "form_token", form["form_token"], "q", form["q"], "at", form["at"], "owner", owner),
			status)
	}
	Has(t, dan.Post("/console/certificates/"+other.Serial+"/note", "form_token", form["form_token"]), 403)
	notes := Written[catalog.PutNote](f)
	if len(notes) != 1 {
		t.Fatalf("setting the owner: got %d notes, want 1: %+v", len(notes), notes)
	}
	expect.Equal(t, "setting the owner: Lineage", notes[0].Lineage, catalog.Lineage(own))
	expect.Equal(t, "setting the owner: By", notes[0].By, "officer:dan")

	Has(t, v.Get("/console/certificates?q=api"), 200, ">Owner</th>", "<td>Pay</td>")
}

// A role for one issuer neither reads nor changes the notes on another issuer's certificates for the same names.
func TestNotesKeepToTheIssuer(t *testing.T) {
	f := Filled(t)
	f.CA.Certs[11].Issuer, f.CA.Certs[21].Issuer = "root", "next"
	page := func(n int) string { return "/console/certificates/" + f.CA.Certs[n].Serial }
	ada, dan := f.As(t, "ada"), f.As(t, "dan")
	Has(t, ada.Post(page(11)+"/note", "form_token", f.FormTokenOf(ada), "notes", "in the vault"), 303)
	Lacks(t, Has(t, dan.Get(page(1)), 200), "in the vault")
	Has(t, dan.Post(page(1)+"/note", "form_token", f.FormTokenOf(dan), "notes", "in the lab"), 303)
	for n, note := range map[int]string{1: "in the lab", 11: "in the vault", 21: "in the vault"} {
		Has(t, ada.Get(page(n)), 200, note)
	}
}

// The page of a certificate says what is in it, why it was issued, and how to have the same elsewhere.
func TestCertificatePage(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	c := f.CA.Certs[40]
	Has(t, v.Get("/console/certificates/"+c.Serial), 200, "subjectAltName", "dNSName: "+c.Names[0].Value, "Issuing CA G1",
		`href="/console/acme/orders/`+ACMEID, "w_rsa_key_is_long", "<dd>hsm-a</dd>", "chancery cert show "+c.Serial,
		"/api/v1/certificates/"+c.Serial, `href="/console/policies/profile/tls-server"`, "(this certificate)",
		f.CA.Certs[20].Serial[:16], f.CA.Certs[60].Serial[:16])
	f.CA.Lint = ""
	Has(t, v.Get("/console/certificates/"+c.Serial), 200, "No evidence is available")
}

// A search gets a name, and is there again; each person has their own.
func TestSavedViews(t *testing.T) {
	f := Filled(t)
	v, bob := f.As(t, "ada"), f.As(t, "bob")
	token := f.FormTokenOf(v)
	keep := func(pairs ...string) int {
		return v.Post("/console/certificates/views", append([]string{"form_token", token}, pairs...)...).Code
	}
	if code := keep("name", "night shift", "q", "san:vpn state:good"); code != 303 {
		t.Fatalf("saving a view: status %d, want 303", code)
	}

	page := Has(t, v.Get("/console/certificates?"+Form("q", "san:vpn state:good")), 200, "night shift",
		`id="forget-view"`, `aria-current="page"`)
	if strings.Contains(page, `id="keep-view"`) || strings.Contains(bob.Get("/console/certificates").Body.String(), "night shift") {
		t.Error("it can be kept again, or somebody else has it")
	}

	_, issuer := SigningCA()
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: issuer.RawSubjectPublicKeyInfo}))
	if code := keep("name", "stolen", "q", key); code != 303 {
		t.Errorf("saving a view of a pasted key: status %d, want 303", code)
	}

	// PostgreSQL accepts neither of the last
	for _, bad := range [][]string{
		{"name", "", "q", "x"}, {"name", "x", "q", ""}, {"name", "x", "q", "state:blue"}, {"name", "x", "q", key + "\x00"},
		{"name", "x", "q", key + "\xff"},
	} {
		if code := keep(bad...); code != 422 {
			t.Errorf("saving the view %q: status %d, want 422", bad, code)
		}
	}

	keep("name", "night shift", "q", "san:vpn state:good", "forget", "yes")
	if strings.Contains(v.Get("/console/certificates").Body.String(), "night shift") {
		t.Error("it is not forgotten")
	}
}

func TestSearch(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.CA.Certs[5]
	colons := strings.ToUpper(strings.Join(regexp.MustCompile("..").FindAllString(c.Serial, -1), ":"))
	for _, q := range []string{c.Serial, colons, "0x" + c.Serial, "  " + c.Serial + "  "} {
		w := v.Get("/console/certificates?" + Form("q", q))
		if !strings.Contains(w.Body.String(), `data-rows="1"`) || !strings.Contains(w.Body.String(), "/console/certificates/"+c.Serial) {
			t.Errorf("%q does not find the serial", q)
		}
	}

	for q, want := range map[string]string{"VPN": "vpn", "vpn.corp": "vpn.corp", "日本.corp.example": "xn--wgv71a.corp.example"} {
		v.Get("/console/certificates?" + Form("q", q))
		if got := f.CA.Queries[len(f.CA.Queries)-1]; len(got.Terms) != 1 || got.Terms[0].ASCII != want || got.Limit != kit.PerPage {
			t.Errorf("%q asked for %+v", q, got)
		}
	}

	// Keyset pages reach every certificate once.
	seen, path := map[string]bool{}, "/console/certificates"
	next := regexp.MustCompile(`<a rel="next" href="([^"]+)"`)
	row := regexp.MustCompile(`<th scope="row" class="ticked"><input [^>]*><a href="/console/certificates/([0-9a-f]+)"`)
	for pages := 0; path != "" && pages < 10; pages++ {
		body := v.Get(path).Body.String()
		for _, m := range row.FindAllStringSubmatch(body, -1) {
			if seen[m[1]] {
				t.Errorf("the certificate %s is listed twice", m[1])
			}
			seen[m[1]] = true
		}

		path = ""
		if m := next.FindStringSubmatch(body); m != nil {
			path = m[1]
		}
	}

	if len(seen) != len(f.CA.Certs) {
		t.Errorf("%d of %d certificates are reached", len(seen), len(f.CA.Certs))
	}
	if w := v.Get("/console/certificates?before=x"); w.Code != 400 {
		t.Errorf("before=x: status %d, want 400", w.Code)
	}
	if w := v.Get("/console/certificates?q=vpn", Header("HX-Request", "true"),
		Header("HX-Request-Type", "partial")); strings.Contains(w.Body.String(), "<html") || !strings.Contains(w.Body.String(), "<table") {
		t.Errorf("htmx gets a whole page: %s", w.Body)
	}
}

// Someone who revokes for a compromised key sees what else has it, and revokes that with it.
func TestRevocationOfSameKey(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.CA.Certs[4]
	twin := *c
	twin.Serial, twin.Issuer = "7777777777777777", "issuing"
	f.CA.Certs = append(f.CA.Certs, &twin)

	path := "/console/certificates/" + c.Serial
	page := v.Get(path + "/revoke").Body.String()
	if !strings.Contains(page, `id="same-key"`) || !strings.Contains(page, "/console/certificates/"+twin.Serial) {
		t.Fatalf("the other certificate of the key is not named:\n%s", page)
	}

	h := HiddenFields(page)
	if w := v.Post(path+"/revoke", "form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"],
		"reason", "keyCompromise"); w.Code != 303 {
		t.Fatalf("revoking with the same key: status %d, want 303: %s", w.Code, w.Body)
	}
	if got := f.CA.Revocations(); len(got) != 2 || got[0].Serial != c.Serial || got[1].Serial != twin.Serial {
		t.Errorf("the revocations are %+v, want the certificate and then its twin", got)
	}
	if !strings.Contains(page, "Revoke 2 certificates") {
		t.Error("the button counts one")
	}
}

func TestRevocationCoversTheRenewalChain(t *testing.T) {
	for only, want := range map[string]int{"": 2, "yes": 1} {
		f := Filled(t)
		c := f.CA.Certs[4]
		renewal := f.Certificate("renewal", nil, "renewal:"+c.Serial, Start.AddDate(-1, 0, 0), Start.AddDate(1, 0, 0), false)

		v := f.SignedIn(t)
		path := "/console/certificates/" + c.Serial
		Has(t, v.Get(path+"/hold"), 200, `id="renewal-chain"`, renewal.Serial)
		h := HiddenFields(Has(t, v.Get(path+"/revoke"), 200, `id="renewal-chain"`, renewal.Serial, "Revoke 2 certificates"))

		w := v.Post(path+"/revoke", "form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"],
			"reason", "cessationOfOperation", "only", only)
		if got := len(f.CA.Revocations()); got != want {
			t.Errorf("with only=%q: %d revocations, want %d", only, got, want)
		}

		result := Has(t, v.Get(w.Header().Get("Location")), 200)
		if said := strings.Contains(result, "also covered 1 other certificate"); said != (want == 2) {
			t.Errorf("with only=%q: the result names the renewal: %t", only, said)
		}
	}
}

func TestAllRevokedWithAKeyAreListedWhenTheSearchStopsEarly(t *testing.T) {
	f := Filled(t)
	f.CA.StopsEarly = true
	c := f.CA.Certs[4]
	twin := *c
	twin.Serial = "7777777777777777"
	f.CA.Certs = append(f.CA.Certs, &twin)

	v := f.SignedIn(t)
	path := "/console/certificates/" + c.Serial + "/revoke"
	h := HiddenFields(Has(t, v.Get(path), 200))
	w := v.Post(path, "form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"],
		"reason", "keyCompromise")

	Has(t, v.Get(w.Header().Get("Location")), 200, `id="together"`, twin.Serial)
}

// A certificate that the database has lost is found by its PEM, and revoked by it.
func TestRevocationOfLost(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	lost := *f.CA.Certs[4]
	f.CA.Certs = f.CA.Certs[:4]
	lost.Predecessor, lost.Done = true, 0
	f.CA.Lost = &lost

	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: lost.DER}))
	q := "?q=" + neturl.QueryEscape(text)
	if page := v.Get("/console/certificates" + q).Body.String(); !strings.Contains(page, `id="revoke-lost"`) {
		t.Fatalf("it cannot be revoked from the search:\n%s", page)
	}

	path := "/console/certificates/" + lost.Serial + "/revoke"
	h := HiddenFields(v.Get(path + q).Body.String())
	v.Post(path, "form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"], "certificate", text, "reason", "superseded")
	if got := f.CA.Revocations(); len(got) != 1 || got[0].Serial != lost.Serial || !bytes.Equal(got[0].Certificate, lost.DER) {
		t.Errorf("asked for %+v", got)
	}
}

func TestRevocation(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.CA.Certs[4]
	path := "/console/certificates/" + c.Serial
	page := v.Get(path + "/revoke").Body.String()
	for _, want := range []string{c.Serial, c.Names[0].Value, c.Names[1].Value, "192.0.2.17"} {
		if !strings.Contains(page, want) {
			t.Errorf("the confirm page does not name %s", want)
		}
	}

	h := HiddenFields(page)
	if w := v.Post(path+"/revoke", "form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"],
		"reason", ""); w.Code != 422 || !strings.Contains(w.Body.String(), `role="alert"`) {
		t.Errorf("without a reason: status %d, want 422 with an alert", w.Code)
	}

	for _, reason := range []string{"cACompromise", "certificateHold", "removeFromCRL", "Superseded"} {
		if w := v.Post(path+"/revoke", "form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"],
			"reason", reason); w.Code != 422 {
			t.Errorf("the reason %s: status %d, want 422", reason, w.Code)
		}
	}

	if len(f.CA.Revocations()) != 0 {
		t.Fatal("revoked without a reason")
	}

	w := v.Post(path+"/revoke", "form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"], "reason", "keyCompromise")
	if w.Code != 303 || w.Header().Get("Location") != path+"?done=revoke" {
		t.Fatalf("revoking = %d to %q, want 303 to the certificate with done=revoke: %s",
			w.Code, w.Header().Get("Location"), w.Body)
	}

	want := revocation.Request{Issuer: "issuing", Serial: c.Serial, Reason: ca.KeyCompromise, Requester: "officer:ada", Client: "192.0.2.7"}
	got := slices.Clone(f.CA.Revocations())
	for i := range got {
		got[i].May = nil // functions cannot be compared
	}
	if len(got) != 1 || !reflect.DeepEqual(got[0], want) {
		t.Errorf("the revocations are %+v, want %+v", got, want)
	}

	after := v.Get(path + "?done=revoke").Body.String()
	if !strings.Contains(after, "Key compromise") || !strings.Contains(after, `role="status"`) || strings.Contains(after, `id="revoke"`) {
		t.Errorf("the page does not show it:\n%s", after)
	}
	if w := v.Get(path + "/revoke"); w.Code != 303 {
		t.Errorf("a revoked certificate has a revoke page: %d", w.Code)
	}
	if w := v.Post(path+"/revoke", "form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"],
		"reason", "superseded"); w.Code != 303 || w.Header().Get("Location") != path+"?already=0" {
		t.Errorf("revoking a second time = %d to %q, want 303 to the certificate", w.Code, w.Header().Get("Location"))
	}

	// A lie in the URL is not trusted.
	if body := v.Get("/console/certificates/" + f.CA.Certs[9].Serial + "?done=revoke").Body.String(); strings.Contains(body,
		`role="status"`) {
		t.Error("a good certificate is said to be revoked")
	}

	issuer := f.Certificate("Issuing CA G2", nil, "ceremony", Start.AddDate(-1, 0, 0), Start.AddDate(4, 0, 0), true)
	path = "/console/certificates/" + issuer.Serial + "/revoke"
	if body := v.Get(path).Body.String(); strings.Contains(body, `id="do-revoke"`) {
		t.Error("a CA can be revoked at the console")
	}
	if w := v.Post(path, "form_token", h["form_token"], "serial", issuer.Serial, "digest", Digest(issuer),
		"reason", "superseded"); w.Code != 403 {
		t.Errorf("a CA was revoked: %d", w.Code)
	}
}

// A certificate is put on hold, is released, and can be revoked from its hold.
func TestHold(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.CA.Certs[4]
	path := "/console/certificates/" + c.Serial
	change := func(what, shows string, more ...string) {
		t.Helper()

		if body := v.Get(path).Body.String(); !strings.Contains(body, `id="`+what+`"`) {
			t.Errorf("the page does not offer to %s", what)
		}

		h := HiddenFields(v.Get(path + "/" + what).Body.String())
		if w := v.Post(path+"/"+what, append([]string{
			"form_token", h["form_token"], "serial", h["serial"], "digest", Digest(f.CA.Certs[5]),
		}, more...)...); w.Code != 409 {
			t.Errorf("%s of another than shown: %d", what, w.Code)
		}

		w := v.Post(path+"/"+what,
			append([]string{"form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"]}, more...)...)
		if w.Code != 303 || w.Header().Get("Location") != path+"?done="+what {
			t.Fatalf("%s = %d to %q, want 303 to the certificate: %s", what, w.Code, w.Header().Get("Location"), w.Body)
		}
		if body := v.Get(path + "?done=" + what).Body.String(); !strings.Contains(body, `role="status"`) ||
			!strings.Contains(body, shows) || strings.Contains(body, `id="`+what+`"`) {
			t.Errorf("after %s the page must confirm it, show %q, and not offer it again:\n%s", what, shows, body)
		}
	}

	change("hold", "On hold since")
	if got := f.CA.Revocations(); len(got) != 1 || got[0].Reason != ca.CertificateHold || got[0].Requester != "officer:ada" ||
		got[0].Client != "192.0.2.7" {
		t.Errorf("the revocations are %+v, want one hold by ada from 192.0.2.7", got)
	}
	if w := v.Get(path + "/hold"); w.Code != 303 {
		t.Errorf("a held certificate can be held: %d", w.Code)
	}

	change("release", `id="hold"`)
	if want := (revocation.ReleaseRequest{
		Issuer: "issuing", Serial: c.Serial, Requester: "officer:ada", Client: "192.0.2.7",
	}); len(f.CA.Released) != 1 || f.CA.Released[0] != want {
		t.Errorf("the releases are %+v, want %+v", f.CA.Released, want)
	}
	if w := v.Post(path+"/release", "form_token", f.FormTokenOf(v), "serial", c.Serial, "digest", Digest(c)); w.Code != 303 ||
		w.Header().Get("Location") != path {
		t.Errorf("releasing a second time: status %d, want 303 to the certificate", w.Code)
	}

	change("hold", `id="revoke"`)
	change("revoke", "Revoked at", "reason", "superseded")
	issuer := f.Certificate("Issuing CA G2", nil, "ceremony", Start.AddDate(-1, 0, 0), Start.AddDate(4, 0, 0), true)
	if w := v.Post("/console/certificates/"+issuer.Serial+"/hold", "form_token", f.FormTokenOf(v), "serial", issuer.Serial,
		"digest", Digest(issuer)); w.Code != 403 {
		t.Errorf("a CA was held: %d", w.Code)
	}
}
