package console_test

import (
	"net/http/httptest"
	"testing"
	"time"

	"chancery/ca"
	"chancery/test/fake/softsigner"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

func TestDateACompromise(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.CA.Certs[4]
	c.DER = softsigner.New(t, "P-256").Chain[0].Raw
	path := "/console/certificates/" + c.Serial

	send := func(what string, more ...string) *httptest.ResponseRecorder {
		t.Helper()
		h := HiddenFields(Has(t, v.Get(path+"/"+what), 200, `name="since"`))
		hidden := []string{"form_token", h["form_token"], "serial", h["serial"], "digest", h["digest"]}
		return v.Post(path+"/"+what, append(hidden, more...)...)
	}

	Has(t, v.Get(path+"/revoke"), 200, `id="other-versions"`, ">release.v2</a>", "--key-name release ")
	Has(t, send("revoke", "reason", "superseded", "since", "2026-03-01T08:00"), 422, `id="since-error"`, `value="2026-03-01T08:00"`)
	Has(t, send("revoke", "reason", "keyCompromise", "since", "2999-03-01T08:00"), 422, `id="since-error"`)
	expect.Equal(t, "revocations after two refusals", len(f.CA.Revocations()), 0)

	expect.Equal(t, "the status of a dated revocation", send("revoke", "reason", "keyCompromise", "since", "2026-03-01T08:00").Code, 303)
	Has(t, v.Get(path), 200, `id="compromised"`, "2026-03-01", `id="date"`)

	Has(t, send("date", "since", "2026-04-01T08:00"), 422, `id="since-error"`, `id="other-versions"`)
	expect.Equal(t, "the status of an earlier date", send("date", "since", "2026-02-01T08:00").Code, 303)

	asked := f.CA.Revocations()
	last := asked[len(asked)-1]
	if last.Reason != ca.KeyCompromise || !last.Since.Equal(time.Date(2026, 2, 1, 8, 0, 0, 0, time.UTC)) || last.May == nil {
		t.Errorf("the last revocation = %+v, want a compromise of the whole key since 1 February", last)
	}
}
