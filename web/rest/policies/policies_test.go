package policies_test

import (
	"encoding/json/v2"
	"strings"
	"testing"

	"chancery/ca/certprofile"
	. "chancery/test/kit/webtest"
)

func TestPolicies(t *testing.T) {
	f := NewFixture(t)
	var list struct {
		Policies []struct{ Kind, Name, State string }
	}

	w := f.Do(Call{Path: "/api/v1/policies"})
	if err := json.Unmarshal(w.Body.Bytes(), &list, json.MatchCaseInsensitiveNames(true)); err != nil ||
		len(list.Policies) != len(certprofile.Shipped())+1 {
		t.Fatalf("%v: %s", err, w.Body)
	}
	if w := f.Do(Call{Path: "/api/v1/policies/profile/tls-server"}); w.Code != 200 ||
		!strings.Contains(w.Body.String(), `"validity":"90d"`) {
		t.Errorf("a shipped one: %d %s", w.Code, w.Body)
	}
	WantProblem(t, f.Do(Call{Path: "/api/v1/policies/profile/nothing"}), 404, "not-found")
	WantProblem(t, f.Do(Call{Path: "/api/v1/policies/person/web"}), 400, "bad-policy")

	good := `{"document":{"keys":["P-256"],"validity":"1d","key_usage":["digitalSignature"]}}`
	if w := f.Do(Call{Method: "POST", Path: "/api/v1/policies/profile/x", Body: good}); w.Code != 201 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if p := WantProblem(t, f.Do(Call{
		Method: "POST", Path: "/api/v1/policies/profile/x", Body: strings.Replace(good, "validity", "valdity", 1),
	}), 400, "bad-policy"); p.Field != "/document" || !strings.Contains(p.Detail, "valdity") {
		t.Errorf("%+v", p)
	}

	body := string(Must(json.Marshal(map[string]string{"csr": f.CSR})))
	if w := f.Do(Call{Method: "POST", Path: "/api/v1/profiles/web/preview", Body: body}); w.Code != 200 ||
		!strings.Contains(w.Body.String(), "BEGIN CERTIFICATE") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
