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
