package certpath_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"testing"
	"time"

	"chancery/ca/certpath"
	"chancery/test/kit/expect"
)

func TestLengthOfAChain(t *testing.T) {
	for above, isAccepted := range map[int]bool{8: true, 9: false} {
		var chain []*x509.Certificate
		var lowest authority
		for level := range above + 1 {
			lowest = lowest.sign(fmt.Sprint("CA ", level), plain)
			chain = slices.Insert(chain, 0, lowest.cert)
		}

		err := certpath.Check(chain[0], chain[1:], time.Now())
		expect.Equal(t, fmt.Sprint("acceptance with CAs above: ", above), err == nil, isAccepted)

		others := certpath.OtherChains(chain[0], nil, chain[1:], time.Now())
		expect.Equal(t, fmt.Sprint("another chain with CAs above: ", above), len(others) == 1, isAccepted)
	}
}

func TestSameNameIgnoresOnlyTheCaseOfLetters(t *testing.T) {
	name := func(cn string) []byte { return must(asn1.Marshal(pkix.Name{CommonName: cn}.ToRDNSequence())) }
	for pair, want := range map[[2]string]bool{{"A", "a"}: true, {"Z", "z"}: true, {"@", "`"}: false, {"[", "{"}: false} {
		expect.Equal(t, fmt.Sprint("SameName of ", pair), certpath.SameName(name(pair[0]), name(pair[1])), want)
	}
}

func TestUsagesOfACABindWhatItSigns(t *testing.T) {
	type usages = []x509.ExtKeyUsage
	type oids = []asn1.ObjectIdentifier
	limited := authority{}.sign("CA", func(c *x509.Certificate) {
		c.ExtKeyUsage, c.UnknownExtKeyUsage = usages{x509.ExtKeyUsageServerAuth}, oids{{1, 2, 3}}
	})
	path := certpath.Path{must(certpath.Read("limited", limited.cert))}

	for _, c := range []struct {
		name      string
		cert      *x509.Certificate
		isAllowed bool
	}{
		{"the CA's usages", limited.cert, true},
		{"a further usage", &x509.Certificate{ExtKeyUsage: usages{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}, false},
		{"a further OID", &x509.Certificate{UnknownExtKeyUsage: oids{{1, 2, 3}, {1, 2, 4}}}, false},
		{"a CA without usages", &x509.Certificate{IsCA: true}, false},
	} {
		expect.Equal(t, "whether it allows "+c.name, path.AllowsUsages(c.cert) == nil, c.isAllowed)
	}
}
