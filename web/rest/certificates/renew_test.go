package certificates

import (
	"crypto/x509"
	"testing"
)

func TestWhichServersRenewThemselves(t *testing.T) {
	for _, c := range []struct {
		use       x509.ExtKeyUsage
		requester string
		may       bool
	}{
		{x509.ExtKeyUsageServerAuth, "machine:web", true},
		{x509.ExtKeyUsageServerAuth, "renewal:4f2a", true},
		{x509.ExtKeyUsageServerAuth, "acme:1", false},
		{x509.ExtKeyUsageServerAuth, "server:ca-1", false},
		{x509.ExtKeyUsageCodeSigning, "machine:web", false},
	} {
		if err := mayRenewAsServer(&x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{c.use}}, c.requester); (err == nil) != c.may {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
