package console_test

import (
	"encoding/base64"
	"testing"

	"chancery/admin"
	. "chancery/test/kit/consoletest"
)

// Certificates in parameters are put into words.
func TestIssuersInWords(t *testing.T) {
	f := Filled(t)
	c := f.Certificate("Corp CA", nil, "x", Start.AddDate(-1, 0, 0), Start.AddDate(4, 0, 0), true)
	for renews, want := range map[string]string{"true": "New certificate for an existing CA", "false": "CA to adopt"} {
		a := f.Approvals.Put("admin-token", admin.AdoptIssuer, `{"name":"corp","key":"corp","certificate":"`+
			base64.StdEncoding.EncodeToString(c.DER)+`","renews":`+renews+`,"crl_number":7,"revoked":3}`, "adopt-issuer x")
		Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200, want, "CN=Corp CA", "25 Nov 2030, 09:30:00 UTC", c.Serial)
	}
}
