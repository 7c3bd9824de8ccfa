package web_test

import (
	"context"
	"encoding/json/v2"
	"strings"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// fakePolicies has one profile in force; it fails on command.
type fakePolicies struct{ fail *error }

func (f fakePolicies) one() policy.Document {
	return policy.Document{
		Kind: "profile", Name: "web", Version: 2, State: policy.Active, JSON: []byte(`{"validity":"30d"}`), Author: "admin",
		Made: time.Unix(1790000000, 0).UTC(), Leaf: 7,
	}
}

func (f fakePolicies) InForce(context.Context) (*policy.Set, error) {
	return policy.NewSet(f.one()), *f.fail
}

func (f fakePolicies) Versions(_ context.Context, kind, name string) ([]policy.Document, error) {
	switch {
	case kind != "profile":
		return nil, &refusal.Error{Field: "kind", Detail: "it is no kind of policy; allowed: profile"}
	case name != "web":
		return nil, *f.fail
	}
	return []policy.Document{f.one()}, *f.fail
}

func (f fakePolicies) Write(_ context.Context, kind, name string, text []byte, author string) (policy.Document, error) {
	if err := ca.CheckProfile(name, text); err != nil {
		return policy.Document{}, &refusal.Error{Field: "document", Detail: err.Error()}
	}
	return policy.Document{Kind: kind, Name: name, Version: 1, State: policy.Draft, JSON: text, Author: author}, *f.fail
}

func (f *fakeCA) Preview(_ context.Context, profile string, _ []byte, r ca.Request) (*ca.Preview, error) {
	if f.fail != nil {
		return nil, f.fail
	}
	if profile == "" || len(r.CSR) == 0 {
		return nil, &refusal.Error{Code: refusal.BadProfile, Field: "profile", Detail: "there is no such profile"}
	}
	return &ca.Preview{DER: f.issuer, Issuer: "issuing"}, nil
}

func (f *fakeCA) Issuers(context.Context) ([]ca.IssuerInfo, error) {
	if f.fail != nil {
		return nil, f.fail
	}
	return []ca.IssuerInfo{
		{
			Name: "issuing", Parent: "root", Key: "issuing", DER: f.issuer, Entry: 9, Default: true,
			Cross: []ca.CrossCertificate{{By: "old", DER: f.issuer}},
		},
	}, nil
}

func TestPolicies(t *testing.T) {
	f := newFixture(t)
	var list struct {
		Policies []struct{ Kind, Name, State string }
	}
	w := f.do(call{path: "/api/v1/policies"})
	if err := json.Unmarshal(w.Body.Bytes(), &list, json.MatchCaseInsensitiveNames(true)); err != nil ||
		len(list.Policies) != len(certprofile.Shipped())+1 {
		t.Fatalf("%v: %s", err, w.Body)
	}
	if w := f.do(call{path: "/api/v1/policies/profile/tls-server"}); w.Code != 200 ||
		!strings.Contains(w.Body.String(), `"validity":"90d"`) {
		t.Errorf("a shipped one: %d %s", w.Code, w.Body)
	}
	wantProblem(t, f.do(call{path: "/api/v1/policies/profile/nothing"}), 404, "not-found")
	wantProblem(t, f.do(call{path: "/api/v1/policies/person/web"}), 400, "bad-policy")
	good := `{"document":{"keys":["P-256"],"validity":"1d","key_usage":["digitalSignature"]}}`
	if w := f.do(call{method: "POST", path: "/api/v1/policies/profile/x", body: good}); w.Code != 201 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if p := wantProblem(t, f.do(call{
		method: "POST", path: "/api/v1/policies/profile/x", body: strings.Replace(good, "validity", "valdity", 1),
	}), 400, "bad-policy"); p.Field != "/document" || !strings.Contains(p.Detail, "valdity") {
		t.Errorf("%+v", p)
	}
	body := string(must(json.Marshal(map[string]string{"csr": f.csr})))
	if w := f.do(call{method: "POST", path: "/api/v1/profiles/web/preview", body: body}); w.Code != 200 ||
		!strings.Contains(w.Body.String(), "BEGIN CERTIFICATE") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// A certificate that officers decide on waits for them, once nothing else is wrong with it.
func TestIssueWithApproval(t *testing.T) {
	f := newFixture(t)
	f.ca.prepare = &refusal.Error{Code: refusal.NeedsApproval, Field: "profile", Detail: "officers decide about each certificate"}
	w := f.do(call{method: "POST", path: "/api/v1/certificates", body: f.issueBody()})
	if w.Code != 202 || w.Header().Get("Location") == "" {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
