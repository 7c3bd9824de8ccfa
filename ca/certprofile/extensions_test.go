package certprofile_test

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"

	"chancery/ca/certprofile"
	"chancery/test/kit/expect"
)

func TestConstraintsForbidEveryKindThatTheyDoNotPermit(t *testing.T) {
	nowhere := "[" + certprofile.Nowhere + "]"
	for _, c := range []struct{ permit, deny, permitted, excluded string }{
		{"", "dns:a.lab email:b.lab uri:c.lab ip:10.0.0.0/8", "[] [] [] []", "[a.lab] [b.lab] [c.lab] [10.0.0.0/8]"},
		{"dns:a.lab email:b.lab uri:c.lab", "", "[a.lab] [b.lab] [c.lab] []", "[] [] [] [0.0.0.0/0 ::/0]"},
		{"ip:10.0.0.0/8", "", strings.Repeat(nowhere+" ", 3) + "[10.0.0.0/8]", "[] [] [] [::/0]"},
	} {
		var x x509.Certificate
		must(certprofile.ParseConstraints(strings.Fields(c.permit), strings.Fields(c.deny))).Constrain(&x)

		permitted := fmt.Sprint(x.PermittedDNSDomains, x.PermittedEmailAddresses, x.PermittedURIDomains, x.PermittedIPRanges)
		excluded := fmt.Sprint(x.ExcludedDNSDomains, x.ExcludedEmailAddresses, x.ExcludedURIDomains, x.ExcludedIPRanges)
		expect.Equal(t, "what is permitted by "+c.permit+c.deny, permitted, c.permitted)
		expect.Equal(t, "what is excluded by "+c.permit+c.deny, excluded, c.excluded)
	}
}

func TestProfileAddsOnlyTheExtensionsThatItStates(t *testing.T) {
	for members, want := range map[string][]string{
		``:                               nil,
		`"policies": [{"id": "1.2.3"}]`:  {"2.5.29.32 false 3006300406022a03"},
		`"ext_key_usage_critical": true`: {"2.5.29.37 true 300a06082b06010505070301"},
		`"revocation": "none"`:           {"2.5.29.56 false 0500"},
	} {
		var x x509.Certificate
		expect.Outcome(t, "AddExtensions", serverProfile(t, members).AddExtensions(&x), "")

		var got []string
		for _, e := range x.ExtraExtensions {
			got = append(got, fmt.Sprintf("%s %t %x", e.Id, e.Critical, e.Value))
		}
		expect.Equal(t, "the extensions of "+members, got, want)
	}
}

func TestLimitsOfACAStayWithinThoseOfItsProfile(t *testing.T) {
	const issuer = `"certifies": ["issuers"], "key_usage": ["keyCertSign", "cRLSign"], "name_constraints": `
	for _, c := range []struct{ own, permit, reason string }{
		{`{"permit": ["dns:lab"]}`, "dns:a.lab", ""},
		{`{"permit": ["dns:lab"]}`, "dns:other", "permits names of its own"},
		{`{"permit": ["ip:10.0.0.0/8"]}`, "ip:10.0.0.0/8", ""},
		{`{"permit": ["ip:10.0.0.0/8"]}`, "ip:10.0.0.0/7", "permits names of its own"},
		{`{"deny": ["dns:a.lab"]}`, "dns:lab", ""},
		{`{"deny": ["dns:a.lab"]}`, "sid:S-1-5-21-1-2-3", "limits: "},
	} {
		_, err := profileWith(t, issuer+c.own).WithLimits(must(certprofile.ParseConstraints([]string{c.permit}, nil)))
		expect.Outcome(t, c.permit+" under "+c.own, err, c.reason)
	}
}
