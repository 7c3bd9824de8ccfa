package web_test

import (
	"context"
	"encoding/json/v2"
	"net/url"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/oidc"
	"chancery/signing"
	"chancery/test/fake/idp"
)

const grant = "urn:ietf:params:oauth:grant-type:token-exchange"

func exchange(token string) string {
	return string(must(json.Marshal(map[string]string{
		"grant_type": grant, "subject_token": token, "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
	})))
}

// fakeWorkloads exchanges the token "good".
type fakeWorkloads struct{}

func (fakeWorkloads) Exchange(_ context.Context, token string) (string, error) {
	switch token {
	case "good":
		return "chw_x", nil
	case "away":
		return "", oidc.ErrAway
	}
	return "", &oidc.TokenError{Claim: "ref", Detail: "ref is wrong"}
}

func (fakeWorkloads) Principal(string) (admin.Principal, error) {
	return admin.Principal{}, admin.ErrUnknownMachine
}

// heard keeps the last order.
type heard struct {
	fakeFiles
	order *signing.Order
}

func (h heard) Sign(ctx context.Context, o signing.Order) (*signing.Signature, error) {
	*h.order = o
	return h.fakeFiles.Sign(ctx, o)
}

// A build exchanges its token, as a form and as JSON, and signs with the one key that it has.
func TestWorkloadSigns(t *testing.T) {
	i := idp.New(t)
	i.Claims = map[string]any{"aud": publicURL, "sub": "repo:example/app", "repository": "example/app"}
	rules := []oidc.Workload{
		{
			Issuer: i.URL, Audience: publicURL, Claims: map[string][]string{"repository": {"example/*"}},
			Roles: []admin.Assignment{{Role: admin.Signer, Key: "document"}},
		},
	}
	w := must(oidc.NewWorkloads(rules, admin.Passes{Secret: make([]byte, 32)}, nil, true))
	var order signing.Order
	f := newFixture(t, func(c *parts) {
		c.Workloads, c.Files = w, heard{c.Files.(fakeFiles), &order}
	})
	form := url.Values{
		"grant_type": {grant}, "subject_token": {i.Token()},
		"subject_token_type": {"urn:ietf:params:oauth:token-type:id_token"}, "scope": {"x"},
	}
	formed := map[string]string{"Content-Type": "application/x-www-form-urlencoded"}
	const path = "/api/v1/token"
	for name, c := range map[string]call{"form": {body: form.Encode(), header: formed}, "JSON": {body: exchange(i.Token())}} {
		c.method, c.path, c.noToken = "POST", path, true
		got := decode(t, f.do(c))
		pass, _ := got["access_token"].(string)
		if pass == "" || got["token_type"] != "Bearer" || got["expires_in"] != 600.0 {
			t.Fatalf("%s: %v", name, got)
		}
		auth := map[string]string{"Authorization": "Bearer " + pass}
		if a := f.do(call{method: "POST", path: "/api/v1/sign/cms", body: bodies["/api/v1/sign/cms"], header: auth}); a.Code != 201 {
			t.Errorf("%s: signing: %d %s", name, a.Code, a.Body)
		}
		if !strings.HasSuffix(order.Requester, "/repo:example/app") || order.Claims["repository"] != "example/app" {
			t.Errorf("%s: the signer hears %+v", name, order)
		}
		wantProblem(t, f.do(call{
			method: "POST", path: "/api/v1/sign/cms", body: `{"sha256": "` + strings.Repeat("00", 32) + `", "key": "other"}`, header: auth,
		}), 403, "forbidden")
		wantProblem(t, f.do(call{path: "/api/v1/certificates", header: auth}), 403, "forbidden")
		wantProblem(t, f.do(call{path: "/api/v1/whoami", header: map[string]string{"Authorization": "Bearer " + pass + "A"}}),
			401, "unauthorized")
	}
	twice := form.Encode() + "&subject_token=x"
	for name, c := range map[string]struct{ body, slug string }{
		"twice": {twice, "bad-parameter"}, "no form": {"%zz", "malformed-request"},
		"another grant": {"grant_type=password", "bad-parameter"},
		"another type":  {"grant_type=" + grant, "bad-parameter"},
		"other claims":  {strings.Replace(form.Encode(), "subject_token=", "subject_token=x", 1), "token-refused"},
	} {
		t.Run(name, func(t *testing.T) {
			wantProblem(t, f.do(call{method: "POST", path: path, body: c.body, header: formed, noToken: true}), 400, c.slug)
		})
	}
	if log := f.logged.String(); strings.Contains(log, "eyJ") {
		t.Errorf("a token appears in the log:\n%s", log)
	}
}
