package console_test

import (
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestRevokingTwiceSaysThatNothingChanged(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.Certificate("twice", nil, "officer:ada", Start, Start.AddDate(0, 1, 0), false)
	path := "/console/certificates/" + c.Serial + "/revoke"
	revoke := func(reason string) string {
		answer := v.Post(path, "form_token", f.FormTokenOf(v), "serial", c.Serial, "digest", Digest(c), "reason", reason)
		return answer.Header().Get("Location")
	}

	Lacks(t, Has(t, v.Get(revoke("superseded")), 200, "The certificate was revoked"), `id="already"`)
	for _, late := range []string{revoke("cessationOfOperation"), v.Get(path).Header().Get("Location")} {
		Has(t, v.Get(late), 200, "already revoked, with the reason “Superseded”. Nothing was changed.")
	}
}

func TestRevocationExplainsItsReasonsAndTakesAComment(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.Certificate("single", nil, "officer:ada", Start, Start.AddDate(0, 1, 0), false)
	one, many := "/console/certificates/"+c.Serial+"/revoke", "/console/certificates/revoke"
	explained := []string{`id="why"`, `type="radio" name="reason" value="superseded"`, "A new certificate has replaced this one."}
	Has(t, v.Get(one), 200, explained...)
	shown := HiddenFields(Has(t, v.Get(many+"?q=ldap"), 200, explained...))["shown"]

	for path, fields := range map[string][]string{one: {"serial", c.Serial, "digest", Digest(c)}, many: {"q", "ldap", "shown", shown}} {
		fields = append(fields, "form_token", f.FormTokenOf(v), "comment", "ticket 7")
		Has(t, v.Post(path, fields...), 422, `id="why-error"`, `value="ticket 7"`)
		v.Post(path, append(fields, "reason", "superseded")...)
	}

	revocations := f.CA.Revocations()
	if len(revocations) < 2 {
		t.Fatalf("%d certificates were revoked, want at least 2", len(revocations))
	}
	for _, r := range revocations {
		if r.Comment != "ticket 7" {
			t.Errorf("the revocation of %s has the comment %q, want ticket 7", r.Serial, r.Comment)
		}
	}
}
