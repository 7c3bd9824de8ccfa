package rest_test

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"chancery/signing"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
	"chancery/test/kit/logintest"
	. "chancery/test/kit/webtest"
)

// heard keeps the last order.
type heard struct {
	FakeFiles
	order *signing.Order
}

func (h heard) Sign(ctx context.Context, o signing.Order) (*signing.Signature, error) {
	*h.order = o
	return h.FakeFiles.Sign(ctx, o)
}

// A build exchanges its token, as a form and as JSON, and signs with the one key that it has.
func TestWorkloadSigns(t *testing.T) {
	i := idp.New(t)
	i.Claims = map[string]any{"aud": PublicURL, "sub": "repo:example/app", "repository": "example/app"}

	logins := logintest.New(t)
	logins.SetLogins(map[string]string{"ci": fmt.Sprintf(`{"method": "jwt", "issuer": %q, "audiences": [%q],
		"roles": {"sign": {"claims": {"repository": ["example/*"]}, "grants": ["signer,key=document"]}}}`, i.URL, PublicURL)})

	var order signing.Order
	f := NewFixture(t, func(c *Parts) {
		c.Workloads, c.Files = logins.Service, heard{c.Files.(FakeFiles), &order}
	})
	form := url.Values{
		"grant_type": {ExchangeGrant}, "subject_token": {i.Token()},
		"subject_token_type": {"urn:ietf:params:oauth:token-type:id_token"}, "scope": {"x"},
	}

	formed := map[string]string{"Content-Type": "application/x-www-form-urlencoded"}
	const path = "/api/v1/token"
	for name, c := range map[string]Call{"form": {Body: form.Encode(), Header: formed}, "JSON": {Body: ExchangeBody(i.Token())}} {
		c.Method, c.Path, c.NoToken = "POST", path, true
		got := Decode(t, f.Do(c))
		pass, _ := got["access_token"].(string)
		if pass == "" {
			t.Fatalf("the exchange by %v: access_token is empty, want it set", name)
		}
		expect.Equal(t, fmt.Sprintf("the exchange by %v: token_type", name), got["token_type"], "Bearer")
		expect.Equal(t, fmt.Sprintf("the exchange by %v: expires_in", name), got["expires_in"], 600.0)

		auth := map[string]string{"Authorization": "Bearer " + pass}
		if a := f.Do(Call{Method: "POST", Path: "/api/v1/sign/cms", Body: ValidBodies["/api/v1/sign/cms"], Header: auth}); a.Code != 201 {
			t.Errorf("signing with the token by %s = %d %s, want 201", name, a.Code, a.Body)
		}
		if !strings.HasSuffix(order.Requester, "/repo:example/app") || order.Claims["repository"] != "example/app" {
			t.Errorf("%s: the signer hears %+v", name, order)
		}

		WantProblem(t, f.Do(Call{
			Method: "POST", Path: "/api/v1/sign/cms", Body: `{"sha256": "` + strings.Repeat("00", 32) + `", "key": "other"}`, Header: auth,
		}), 403, "forbidden")
		WantProblem(t, f.Do(Call{Path: "/api/v1/certificates", Header: auth}), 403, "forbidden")
		WantProblem(t, f.Do(Call{Path: "/api/v1/whoami", Header: map[string]string{"Authorization": "Bearer " + pass + "A"}}),
			401, "unauthorized")
	}

	twice := form.Encode() + "&subject_token=x"
	for name, c := range map[string]struct{ body, slug string }{
		"twice": {twice, "bad-parameter"}, "no form": {"%zz", "malformed-request"},
		"another grant": {"grant_type=password", "bad-parameter"},
		"another type":  {"grant_type=" + ExchangeGrant, "bad-parameter"},
		"other claims":  {strings.Replace(form.Encode(), "subject_token=", "subject_token=x", 1), "token-refused"},
	} {
		t.Run(name, func(t *testing.T) {
			WantProblem(t, f.Do(Call{Method: "POST", Path: path, Body: c.body, Header: formed, NoToken: true}), 400, c.slug)
		})
	}

	if log := f.Logged.String(); strings.Contains(log, "eyJ") {
		t.Errorf("a token appears in the log:\n%s", log)
	}
}
