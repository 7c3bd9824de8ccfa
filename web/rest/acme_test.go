package rest_test

import (
	"strings"
	"testing"

	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
)

// The next page begins where the last ended; the key of a binding is shown once.
//
// Requirement (RFC 8555 §7.3.4, SHOULD): the key of a binding is provided in base64url.
func TestACMEOffice(t *testing.T) {
	f := NewFixture(t)
	office := f.Parts.Office.(*FakeOffice)
	next, _ := Decode(t, f.Do(Call{Path: "/api/v1/acme/orders?limit=2&status=invalid"}))["next"].(string)
	if !strings.Contains(next, "status=invalid") || !strings.Contains(next, "limit=2") {
		t.Fatalf("the next page is %q, want it to keep the status and the limit", next)
	}
	if last := office.SampleOrder(); f.Do(Call{Path: strings.TrimPrefix(next, PublicURL)}).Code != 200 || office.After.ID != last.ID ||
		!office.After.Created.Equal(last.Created) {
		t.Errorf("the next page begins at %+v", office.After)
	}

	created := f.Do(Call{Method: "POST", Path: "/api/v1/acme/eab", Body: `{"lifetime": 60}`})
	expect.Contains(t, "the new key: body", created.Body.String(), `"hmac_key":"c2VjcmV0"`)

	listed := f.Do(Call{Path: "/api/v1/acme/eab"})
	expect.Lacks(t, "the list of keys: body", listed.Body.String(), "hmac_key")
	expect.Contains(t, "the list of keys: body", listed.Body.String(), PublicURL+"/acme/inner/directory")
}
