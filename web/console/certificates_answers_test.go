package console_test

import (
	"testing"

	"chancery/ca"
	. "chancery/test/kit/consoletest"
)

// These are the released responses where the REST API answers differently.
func TestReleasedAnswersToRevocation(t *testing.T) {
	for _, c := range []struct {
		name    string
		isCA    bool
		edit    func(*ca.Certificate)
		status  int
		revoked int
	}{
		{"a certificate of another issuer", false, func(c *ca.Certificate) { c.Issuer = "external" }, 403, 0},
		{"an ambiguous serial, which the digest settles", false, func(c *ca.Certificate) { c.Namesakes = []string{"external"} }, 303, 1},
		{"a short-lived CA", true, func(c *ca.Certificate) { c.Profile, c.Requester = ca.BriefCAProfile, "machine:mesh" }, 403, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := Filled(t)
			v := f.As(t, "dan")
			token := HiddenFields(Has(t, v.Get("/console/certificates/"+f.CA.Certs[4].Serial+"/revoke"), 200))["form_token"]
			cert := f.Certificate("mesh", nil, "acme:17", Start.AddDate(-1, 0, 0), Start.AddDate(1, 0, 0), c.isCA)
			c.edit(cert)

			w := v.Post("/console/certificates/"+cert.Serial+"/revoke",
				"form_token", token, "serial", cert.Serial, "digest", Digest(cert), "reason", "superseded")
			if got := len(f.CA.Revocations()); w.Code != c.status || got != c.revoked {
				t.Errorf("got status %d and %d revocations, want %d and %d", w.Code, got, c.status, c.revoked)
			}
		})
	}
}
