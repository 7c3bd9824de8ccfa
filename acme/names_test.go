package acme

import (
	"bytes"
	"encoding/base64"
	"testing"

	"chancery/ca/san"
	"chancery/test/kit/expect"
)

func TestOwnRulesComeBeforeThePublicSuffixList(t *testing.T) {
	private := Names{PrivateOnly: true}
	order := []requestedIdentifier{{Type: "dns", Value: "Wiki.lab.internal"}}
	for _, c := range []struct {
		rules        Names
		name, reason string
	}{
		{Names{}, "wiki", ""},
		{private, "wiki", ""},
		{Names{}, "cloud", "order a short name together with the host's full one"},
		{Names{Permit: []string{"cloud"}}, "cloud", ""},
		{private, "nas.home.arpa", ""},
		{Names{}, "*.home.arpa", ""},
		{Names{Permit: []string{"co.uk"}}, "*.co.uk", ""},
		{Names{}, "*.co.uk", "is a public suffix"},
		{Names{Permit: []string{"wiki"}}, "*.wiki", "a whole top-level domain"},
		{private, "en.wiki", "serves private names only"},
		{private, "foo.dyndns.org", "serves private names only"},
		{private, "www.gov.ck", "serves private names only"},
	} {
		var got error
		if p := new(prover).checkDomain(c.rules, san.Name{Kind: san.DNS, Value: c.name}, order); p != nil {
			got = p
		}
		expect.Outcome(t, "an order of "+c.name, got, c.reason)
	}

	host := san.Name{Kind: san.DNS, Value: "db.prod"}
	expect.Equal(t, "prod is refused as an ancestor", Names{}.checkAncestor(host, "prod") != nil, true)
	expect.Equal(t, "a permitted prod is refused", Names{Permit: []string{"prod"}}.checkAncestor(host, "prod") != nil, false)
}

func TestLongestAccountKey(t *testing.T) {
	modulus := base64.RawURLEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, maxRSABits/8))
	_, err := parseKey([]byte(`{"kty": "RSA", "e": "AQAB", "n": "` + modulus + `"}`))
	expect.Outcome(t, "parseKey of RSA-8192", err, "")
}
