package ca_test

import (
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/san"
	"chancery/test/kit/expect"
)

func TestNameLimitsAreEditedByDomain(t *testing.T) {
	entries := func(l ca.NameLimits) string { return strings.Join(l.Entries(), " ") }

	first := must(ca.NameLimits{}.With([]string{"*.Lab.Internal"}))
	expect.Equal(t, "a first list", entries(first), "lab.internal 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 fc00::/7")

	limits := must(ca.NameLimits{}.With([]string{"lab.internal", "a.lab.internal", "10.0.0.0/8", "device:LAB-*"}))
	expect.Equal(t, "a list", entries(limits), "lab.internal a.lab.internal 10.0.0.0/8 device:LAB-*")
	expect.Equal(t, "a shorter list", entries(must(limits.Without([]string{"lab.internal"}))), "a.lab.internal 10.0.0.0/8 device:LAB-*")

	for removed, refusal := range map[string]string{
		"other.internal": "not in the list",
		"a.lab.internal": "would still allow",
		"lab.internal a.lab.internal 10.0.0.0/8 device:LAB-*": "would allow any name",
	} {
		_, err := limits.Without(strings.Fields(removed))
		expect.Error(t, "Without "+removed, err, refusal)
	}

	for entry, want := range map[string]bool{
		"lab.internal": true, "b.lab.internal": true, "internal": false, "otherlab.internal": false,
		"10.1.0.0/16": true, "10.1.2.3": true, "10.0.0.0/7": false, "192.168.0.1": false,
	} {
		expect.Equal(t, "Covers "+entry, limits.Covers(entry), want)
	}
}

func TestDerivedNameLimitsAllowEachName(t *testing.T) {
	var limits ca.NameLimits
	names := []san.Name{
		{Kind: san.DNS, Value: "a.b.lab.internal"}, {Kind: san.DNS, Value: "*.shop.example.co.uk"}, {Kind: san.DNS, Value: "intranet"},
		{Kind: san.IP, Value: "192.0.2.7"}, {Kind: san.Email, Value: "ada@mail.example.org"}, {Kind: san.Device, Value: "LAB-7"},
		{Kind: san.URI, Value: "spiffe://cluster.local/ns/shop"}, {Kind: san.URI, Value: "urn:plant:line4"},
		{Kind: san.SID, Value: "S-1-5-21-1-2-3-1104"},
	}
	for _, n := range names {
		limits.Admit(n)
	}

	if foreign, has := limits.Outside(names); has {
		t.Errorf("Outside() = %v, want none", foreign)
	}
	for entry, want := range map[string]bool{"c.lab.internal": true, "other.co.uk": false, "example.com": false, "192.0.2.8": false} {
		expect.Equal(t, "Covers "+entry, limits.Covers(entry), want)
	}
}
