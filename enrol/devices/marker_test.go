package devices

import (
	"testing"

	"chancery/internal/dn"
	"chancery/test/kit/expect"
)

func TestEntitlementRefusesMoreThanOneRenewalMarker(t *testing.T) {
	const (
		marker  = "01234567-89ab-cdef-0123-456789abcdef"
		refused = "the request asks for"
	)
	invited := Identity{Subject: dn.Name{{Type: dn.CN, Value: "mac"}}}
	p, err := Read("p", []byte(`{"protocols": ["scep"], "names": ["*"]}`))
	expect.ErrorIs(t, "Read", err, nil)

	for _, c := range []struct {
		name, reason string
		takesMarker  bool
		subject      dn.Name
	}{
		{"marker as OU", "", true, dn.Name{{Type: "OU", Value: marker}}},
		{"marker after the CN", "", true, dn.Name{{Type: dn.CN, Value: "mac " + marker}}},
		{"marker without Jamf", refused, false, dn.Name{{Type: "OU", Value: marker}}},
		{"another OU", refused, true, dn.Name{{Type: "OU", Value: "admins"}}},
		{"two markers", refused, true, dn.Name{{Type: "OU", Value: marker}, {Type: "OU", Value: "fleet-" + marker}}},
		{"marker as CN", refused, true, dn.Name{{Type: dn.CN, Value: marker}}},
		{"marker after another CN", refused, true, dn.Name{{Type: dn.CN, Value: "pc " + marker}}},
	} {
		e := Entitlement{exactly: &invited, takesMarker: c.takesMarker}
		expect.Outcome(t, c.name, e.evaluate(p, Identity{Subject: c.subject}), c.reason)
	}
}
