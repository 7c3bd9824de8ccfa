package certpath_test

import (
	"crypto/x509"
	"fmt"
	"net"
	"testing"

	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/test/kit/expect"
)

func TestNamesThatACABelowCouldNeverUse(t *testing.T) {
	root := certprofile.ConstraintsOf(&x509.Certificate{
		PermittedDNSDomains: []string{".corp.test"}, ExcludedDNSDomains: []string{"hr.corp.test"},
		PermittedIPRanges: []*net.IPNet{{IP: net.IP{10, 0, 0, 0}, Mask: net.CIDRMask(8, 32)}},
	})
	path := certpath.Path{{Name: "issuing"}, {Name: "root", Names: root}}
	for rule, usable := range map[string]bool{
		"dns:a.corp.test": true, "dns:corp.test": true, "ip:10.1.0.0/16": true, "ip:0.0.0.0/0": true, "email:other.test": true,
		"dns:other.test": false, "dns:xcorp.test": false, "dns:a.hr.corp.test": false, "ip:11.0.0.0/8": false, "ip:fd00::/8": false,
	} {
		err := path.AllowsRules([]string{"dns:b.corp.test", rule})
		if !usable {
			expect.Error(t, "AllowsRules with "+rule, err, fmt.Sprintf("of issuer root do not allow %q", rule))
		} else if err != nil {
			t.Errorf("AllowsRules with %s: %v", rule, err)
		}
	}
}
