package acme_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"chancery/acme"
)

// sane accepts any response except a server error: an object, or a problem document that says something.
func sane(t *testing.T, status int, body []byte) {
	t.Helper()
	var p struct{ Type, Detail string }
	if err := json.Unmarshal(body, &p); err != nil || status >= 500 || status >= 400 && (p.Type == "" || p.Detail == "") {
		t.Errorf("got the status %d and %s; want JSON, a status below 500, and a type and detail in a refusal", status, body)
	}
}

func FuzzNewOrder(f *testing.F) {
	h := newHouse(f, with(
		`{"subdomains": true, "profiles": {"short-lived": ""}, "limits": {"orders_per_hour": -1, "same_names_per_day": -1}}`))
	c := h.member()

	for _, s := range []string{
		`{"identifiers":[{"type":"dns","value":"a.lab"}]}`, `{"identifiers":[{"type":"dns","value":"a.b.lab","ancestorDomain":"b.lab"}],` +
			`"profile":"short-lived","notAfter":"2027-01-01T00:00:00Z"}`,
		`{"identifiers":[{"type":"ip","value":"::1"}],"replaces":"AA.AA"}`, `{"identifiers":{}}`,
		`{"identifiers":[{"type":"dns","value":"*.\u0000"}]}`, `[]`, `null`, ``,
	} {
		f.Add(s)
	}

	f.Fuzz(func(t *testing.T, payload string) {
		h.t = t
		a := c.post("/acme/new-order", payload)
		sane(t, a.status, a.body)
	})
}

func FuzzBinding(f *testing.F) {
	h := newHouse(f, with(`{"external_account_required": true, "limits": {"accounts_per_hour": -1}}`))
	b := h.binding(nil)
	good, _ := json.Marshal(h.client().bind(b, nil, nil))
	for _, s := range []string{
		string(good), `{"protected":"e30","payload":"e30","signature":""}`, `{}`, `null`, `"x"`,
		`{"protected":"eyJhbGciOiJIUzI1NiJ9","payload":"","signature":"AA"}`,
	} {
		f.Add(s)
	}

	f.Fuzz(func(t *testing.T, binding string) {
		h.t = t
		a := h.client().post("/acme/new-account", `{"externalAccountBinding":`+binding+`}`)
		sane(t, a.status, a.body)
		if a.status < 300 {
			t.Errorf("an account for somebody else's key: %s", binding)
		}
	})
}

func FuzzCertID(f *testing.F) {
	h := newHouse(f)
	_, id := h.member().got("a.lab")
	for _, s := range []string{id, "", ".", "AA.AA", id + "A", "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE"} {
		f.Add(s)
	}

	f.Fuzz(func(t *testing.T, id string) {
		r := httptest.NewRequest(http.MethodGet, h.url+"/acme/renewal-info/"+url.PathEscape(id), nil)
		w := httptest.NewRecorder()
		h.srv.Handler().ServeHTTP(w, r)
		sane(t, w.Code, w.Body.Bytes())
	})
}

// What officers approve as a provisioner is a JSON document, and reading it never ends the server.
func FuzzProvisioner(f *testing.F) {
	f.Add([]byte(`{"subdomains": true, "challenges": ["http-01"], "profiles": {"short-lived": ""}, "limits": {"orders_per_hour": -1}}`))
	f.Add([]byte(`{"external_account_required": true, "caa": ["ca.example"], "names": {"permit": ["lab.internal", "10.0.0.0/8"]}}`))

	f.Fuzz(func(t *testing.T, text []byte) {
		if _, err := acme.ReadProvisioner("lab", text); err == nil && !json.Valid(text) {
			t.Errorf("ReadProvisioner(%q) = nil, want an error, as it is not JSON", text)
		}
	})
}
