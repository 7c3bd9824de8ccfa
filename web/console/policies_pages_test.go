package console_test

import (
	"context"
	"encoding/json/v2"
	"html"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/cmd/features"
	"chancery/ops/requests"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
	"chancery/web/console/services"
)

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
		t.Errorf("the preview must end on 2026-12-25 and have b.lab: %s", got)
	}

	for document, want := range map[string]string{
		"{": "no proper JSON", `{"keys":["P-256"],"validity":"1d","key_usage":["digitalSignature"],"x":1}`: "x is not known; there are",
	} {
		if got := preview(document, "a.lab"); !strings.Contains(got, want) || !strings.Contains(got, `id="refused"`) {
			t.Errorf("the preview of %s must be refused with %q: %s", document, want, got)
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
	const stops = "provisioner default would refuse every order"
	forNobody := strings.Replace(text, "{", `{"requesters":["nobody"],`, 1)
	Has(t, write("ask", forNobody), 200, stops)
	if got := preview(forNobody, "a.lab"); !strings.Contains(got, stops) {
		t.Errorf("preview of a profile for nobody: %s", got)
	}
	Has(t, write("draft", `{"validity":"x"}`), 422, `id="problem"`, "x")

	w := write("draft", shorter)
	if w.Code != 303 || w.Header().Get("Location") != path+"?version=1" || f.Policies.Docs[1].Author != "officer:ada" {
		t.Fatalf("saving a draft = %d to %q, want 303 to version 1, by ada: %+v",
			w.Code, w.Header().Get("Location"), f.Policies.Docs)
	}
	Has(t, v.Get(path+"?version=1"), 200, `<span class="gone">`, `<span class="new">`, `30d`, `id="activate"`)
	Has(t, v.Get("/console/profiles"), 200, "Draft version 1", "Web servers and other TLS services")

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
			t.Errorf("GET %s: status %d, want 404", missing, w.Code)
		}
	}

	if w := v.Get("/console/policies/new?kind=profile&name=web"); w.Header().Get("Location") != "/console/policies/profile/web/edit" {
		t.Errorf("a new policy: status %d, want a redirect to its form", w.Code)
	}

	// Someone who reads policies writes none.
	cyd := f.As(t, "cyd")
	Has(t, cyd.Get(path), 200)
	if w := cyd.Post(path+"/preview", "form_token", f.FormTokenOf(cyd), "document", text); w.Code != 403 {
		t.Errorf("an auditor runs a template: %d", w.Code)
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

func TestPolicyAsYAML(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	try := func(document string) *httptest.ResponseRecorder {
		return v.Post("/console/policies/profile/web/preview", "form_token", f.FormTokenOf(v),
			"view", "text", "show", "form", "test", "a.example",
			"document", "keys: [P-256]\nvalidity: 12d\nkey_usage: [digitalSignature]\n"+document)
	}
	Has(t, try(""), 200, `id="accepted"`, `name="f.validity" value="12d"`, `value="form" hidden checked`)
	Has(t, try("aproval: true"), 200, "did you mean approval")
	Has(t, try("approval:"), 200, `id="refused"`, `value="text" hidden checked`)
}

// Each policy is reached from, and leads back to, what it governs.
func TestPoliciesBelongToTheirThings(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	if to := v.Get("/console/policies").Header().Get("Location"); to != "/console/profiles" {
		t.Errorf("the old address leads to %q", to)
	}
	Has(t, v.Get("/console/acme/provisioners"), 200, "/acme/directory</code>", `href="/console/policies/provisioner/default"`)
	Has(t, v.Get("/console/policies/provisioner/default"), 200, `id="directory"`, "the defaults and the server configuration apply")
	Has(t, v.Get("/console/policies/signing/release-signing"), 200, `<a href="/console/keys/release-signing">`)
	Has(t, v.Get("/console/cas"), 200, `href="/console/policies/issuer/issuing`)
	Has(t, v.Get("/console/sealing"), 200, `href="/console/policies/new?kind=xks"`, `href="/console/policies/xks/aws`)
}

// A new policy sets nothing, offers what exists, and shows what an absent member means.
func TestNewPolicyOffersWhatExists(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "ada")
	const path = "/console/policies/provisioner/lab"
	Has(t, v.Get(path+"/edit"), 200, `<select id="f.profile"`, `<option value="tls-server">`, `<option value="issuing">`,
		`name="f.challenges.dns-01" value="true" checked`, ">{}</textarea>")
	review := Has(t, v.Post(path+"/edit", "form_token", f.FormTokenOf(v), "view", "form", "document", "{}", "act", "ask",
		"f.profile", "mtls", "f.challenges.http-01", "true", "f.challenges.dns-01", "true", "f.challenges.tls-alpn-01", "true"),
		200, `<span class="new">`)
	Lacks(t, review, `<span class="gone">`, "dns-01")
	Has(t, v.Get("/console/policies/sealing/orders/edit"), 200, `name="f.openers.picked" value="machine:builder`)
}

func TestSigningPolicySaysWhomItRefuses(t *testing.T) {
	f := Filled(t, func(_ *Fixture, b *Backend) { b.ServiceAccounts = signer{b.ServiceAccounts} })
	v := f.As(t, "ada")
	preview := func(requester string) string {
		return Has(t, v.Post("/console/policies/signing/contracts/preview", "form_token", f.FormTokenOf(v), "view", "text",
			"document", `{"requesters": ["`+requester+`"]}`), 200, `id="accepted"`)
	}
	const warning = "ci (created by ada) could no longer sign with contracts."
	if !strings.Contains(preview("officer:*"), warning) {
		t.Error("a service account is shut out without a warning")
	}
	Lacks(t, preview("machine:ci/*"), warning)
}

// signer has one service account, which may sign with any key.
type signer struct{ services.ServiceAccounts }

func (signer) List(context.Context) ([]admin.ServiceAccount, error) {
	return []admin.ServiceAccount{
		{Name: "ci", Owner: "officer:ada", Roles: []rbac.Assignment{{Role: rbac.Signer}}, Expires: Start.AddDate(1, 0, 0)},
	}, nil
}

func TestTheEditorTakesTheLongestPolicy(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	document := `{"requesters": [` + strings.Repeat("\r\n      \"machine:a/*\",", 9000) + `"officer:ada"]}`

	review := v.Post("/console/policies/signing/contracts/edit",
		"form_token", f.FormTokenOf(v), "view", "text", "document", document, "test", "", "act", "ask", "reason", "more")
	Has(t, review, 200, `id="ask"`)
}

// documentOf returns the policy that an editor has.
func documentOf(t *testing.T, page string) (document map[string]any) {
	t.Helper()
	text := regexp.MustCompile(`(?s)<textarea id="document"[^>]*>(.*?)</textarea>`).FindStringSubmatch(page)[1]
	if err := json.Unmarshal([]byte(html.UnescapeString(text)), &document); err != nil {
		t.Fatal(err)
	}
	return document
}

func TestAProfileStartsFromAnother(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	edited := func(path string) map[string]any { return documentOf(t, Has(t, ada.Get(path), 200)) }
	expect.Equal(t, "a new profile", edited("/console/policies/profile/week/edit"), edited("/console/policies/profile/tls-server/edit"))

	const duplicate = "/console/policies/new?from=mtls"
	Has(t, ada.Get("/console/profiles"), 200, duplicate)
	Has(t, ada.Get("/console/policies/profile/mtls"), 200, duplicate)
	Has(t, ada.Get(duplicate), 200, `<option value="mtls" selected>`)

	editor := ada.Get(duplicate + "&name=week").Header().Get("Location")
	expect.Equal(t, "a duplicate", edited(editor), edited("/console/policies/profile/mtls/edit"))

	Has(t, ada.Get(duplicate+"&name=vpn"), 200, `id="name-error"`, "A profile with this name already exists")
	Has(t, ada.Get("/console/policies/profile/week/edit?from=none"), 404)
}

func TestAProfileShowsThreeFields(t *testing.T) {
	page := Has(t, Filled(t).As(t, "ada").Get("/console/policies/profile/week/edit"), 200)
	shown, folded, _ := strings.Cut(page, `id="more"`)

	expect.Equal(t, "the fields that are shown", regexp.MustCompile(`name="f\.[^"]*`).FindAllString(shown, -1),
		[]string{`name="f.description`, `name="f.validity`, `name="f.names.permit`})
	expect.Contains(t, "the folded fields", folded, `name="f.keys.RSA-2048" value="true" checked`)
}

func TestAValidityIsTakenInWords(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	page := Has(t, ada.Post("/console/policies/profile/week/preview", "form_token", f.FormTokenOf(ada), "view", "form", "test", "a.example",
		"document", "{}", "f.validity", "7 days", "f.keys.P-256", "true", "f.key_usage.digitalSignature", "true"), 200, `id="accepted"`)
	expect.Equal(t, "the validity", documentOf(t, page)["validity"], any("7d"))
}

func TestAPickerOffersOnlyWhomItsListCanMatch(t *testing.T) {
	f := Busy(t)
	f.Policies.Docs = append(f.Policies.Docs, policy.Document{
		Kind: "login", Name: "k8s", Version: 1, State: policy.Active, Made: Start,
		JSON: []byte(`{"method":"kubernetes","issuer":"https://a.example","roles":{"web":{"namespaces":["a"],"service_accounts":["*"]}}}`),
	})
	ada := f.As(t, "ada")

	Has(t, ada.Get("/console/policies/profile/week/edit"), 200, `name="f.requesters.picked" value="acme:*">any ACME client`,
		`name="f.names.entitled.picked" value="officer:bob">bob`)

	signing := Has(t, ada.Get("/console/policies/signing/contracts/edit"), 200, `name="f.approvers.people.picked" value="bob"`)
	Lacks(t, signing, `value="acme:*"`, `name="f.approvers.people.picked" value="cyd"`)

	Has(t, ada.Get("/console/policies/mount/pki/edit"), 200,
		`name="f.roles.0.requesters.picked" value="login:k8s/web/*" checked>any pod or job with role web (login k8s)`)
	Has(t, ada.Get("/console/policies/login/k8s/edit"), 200, `value="signer,key=release-signing">Signer, key release-signing`)
	Has(t, ada.Get("/console/policies/login/k8s"), 200, "<dt>Role web: Kubernetes namespaces</dt><dd>a</dd>")
}

func TestEveryKindHasAFormInBothLanguages(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	missingText := regexp.MustCompile(`\[(field|add)\.[^\]]*\]`)

	for _, kind := range requests.PolicyKinds(features.All()) {
		for _, ada.Lang = range []string{"en", "ja"} {
			if kind.Example == "" {
				continue
			}
			page := Has(t, ada.Get("/console/policies/"+kind.Name+"/server/edit"), 200, `value="form" hidden checked`)
			expect.Equal(t, "the missing texts of "+kind.Name, missingText.FindString(page), "")
		}
	}
}

func TestOfficersReadTheChangeOfARoleAsAField(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	Has(t, ada.Post("/console/policies/ssh/lab/edit", "form_token", f.FormTokenOf(ada), "view", "form", "document", "{}", "act", "ask",
		"f.users.roles.0.name", "ops",
		"f.users.roles.0.requesters.picked", "officer:ada", "f.users.roles.0.requesters.picked", "officer:bob",
		"f.users.roles.0.principals", "{user}", "f.users.roles.0.ttl", "4 hours"),
		200, `id="ask"`, "User role ops: Certificate lifetime", "4h", "officer:bob")
}
