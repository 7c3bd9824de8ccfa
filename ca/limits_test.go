package ca_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/endpoint"
	"chancery/test/kit/expect"
)

func TestIssuerSettingsAreAcceptedUpToEachLimit(t *testing.T) {
	for _, c := range []struct{ settings, accepted, refused string }{
		{`{"crl": {"validity": %s}}`, `"5m"`, `"299s"`},
		{`{"crl": {"validity": %s}}`, `"366d"`, `"367d"`},
		{`{"crl": {"shard_size": %s}}`, "1000000", "1000001"},
		{`{"crl": {"shard_size": %s}}`, "0", "-1"},
		{`{"crl": {"within": %s}}`, `"10s"`, `"11s"`},
		{`{"ocsp": {"validity": %s}}`, `"1m"`, `"59s"`},
		{`{"ocsp": {"validity": %s}}`, `"10d"`, `"11d"`},
		{`{"ocsp": {"live": %s}}`, "10000", "10001"},
		{`{"ocsp": {"live": %s}}`, "0", "-1"},
	} {
		expect.Boundary(t, c.settings, c.accepted, c.refused, func(value string) error {
			return ca.CheckSettings("issuing", fmt.Appendf(nil, c.settings, value))
		})
	}
}

func TestProfilesAreAcceptedUpToEachLimit(t *testing.T) {
	const forClients = `{"keys": ["P-256"], "key_usage": ["digitalSignature"], "ext_key_usage": ["clientAuth"], ` +
		`"names": {"kinds": ["dns"]}, %s}`

	for _, c := range []struct{ members, accepted, refused string }{
		{`"validity": %q, "backdate": "1s"`, "1m", "59s"},
		{`"validity": "30d", "backdate": %q`, "1h", "61m"},
		{`"validity": "10m", "backdate": %q`, "599s", "10m"},
		{`"validity": %q, "revocation": "none"`, "7d", "169h"},
	} {
		expect.Boundary(t, c.members, c.accepted, c.refused, func(value string) error {
			return ca.CheckProfile("mine", fmt.Appendf(nil, forClients, fmt.Sprintf(c.members, value)))
		})
	}
}

func TestIssuerNameIsAcceptedUpTo64Characters(t *testing.T) {
	for name, want := range map[string]bool{
		"a": true, "9": true, "-": false, "": false, strings.Repeat("a", 64): true, strings.Repeat("a", 65): false,
	} {
		expect.Equal(t, "ValidIssuerName of "+name, certprofile.ValidIssuerName(name), want)
	}
}

func TestEndpointListIsAcceptedUpToEachLimit(t *testing.T) {
	expect.Boundary(t, "the endpoints", endpoint.MaxListed, endpoint.MaxListed+1, func(n int) error {
		var list []byte
		for port := range n {
			list = fmt.Appendf(list, "www.example:%d\n", port+1)
		}
		return errorOf(endpoint.Parse(list))
	})
	expect.Boundary(t, "the words of a line", 2, 3, func(n int) error {
		return errorOf(endpoint.Parse([]byte("www.example:443" + strings.Repeat(" www.example", n-1))))
	})
}
