package ca_test

import (
	"testing"

	"chancery/ca"
	"chancery/ca/san"
	"chancery/test/kit/expect"
)

func TestNameLimitsOfDomains(t *testing.T) {
	for _, c := range []struct {
		domains []string
		kind    san.Kind
		name    string
		want    bool
	}{
		{[]string{"Lab.Internal."}, san.DNS, "lab.internal", true},
		{[]string{"*.lab.internal"}, san.DNS, "*.a.lab.internal", true},
		{[]string{"lab.internal"}, san.DNS, "otherlab.internal", false},
		{[]string{"lab.internal"}, san.Email, "ada@lab.internal", true},
		{[]string{"lab.internal"}, san.Email, "ada@example.com", false},
		{[]string{"lab.internal"}, san.URI, "spiffe://mesh.lab.internal/build", true},
		{[]string{"lab.internal"}, san.IP, "192.168.1.1", true},
		{[]string{"lab.internal"}, san.IP, "192.0.2.1", false},
		{[]string{"lab.internal", "192.0.2.0/24"}, san.IP, "192.0.2.1", true},
		{[]string{"lab.internal", "192.0.2.0/24"}, san.IP, "192.168.1.1", false},
	} {
		limits, err := ca.NameLimitsOf(c.domains)
		expect.ErrorIs(t, "NameLimitsOf", err, nil)
		name, err := san.ParsePrivate(c.kind, c.name)
		expect.ErrorIs(t, "parsing "+c.name, err, nil)

		if _, outside := limits.Outside([]san.Name{name}); outside == c.want {
			t.Errorf("the limits of %v allow %s: %v, want %v", c.domains, c.name, !outside, c.want)
		}
	}

	for domain, want := range map[string]string{"com": "shared by many", "co.uk": "shared by many", "https://lab": "neither a domain"} {
		_, err := ca.NameLimitsOf([]string{domain})
		expect.Error(t, "NameLimitsOf("+domain+")", err, want)
	}
}

func TestIncludingAddsOnlyWhatIsMissing(t *testing.T) {
	var hosts []san.Name
	for kind, text := range map[san.Kind]string{san.DNS: "chancery.pki.svc", san.IP: "192.0.2.1"} {
		name, err := san.Parse(kind, text)
		expect.ErrorIs(t, "parsing "+text, err, nil)
		hosts = append(hosts, name)
	}
	limits, err := ca.NameLimitsOf([]string{"lab.internal"})
	expect.ErrorIs(t, "NameLimitsOf", err, nil)

	wider := limits.Including(hosts).Including(hosts)
	_, outside := wider.Outside(hosts)
	expect.Equal(t, "whether a host is outside", outside, false)
	expect.Equal(t, "the added rules", len(wider.Permit)-len(limits.Permit), 2)
	expect.Equal(t, "the rules of a CA that allows any name", len(ca.NameLimits{}.Including(hosts).Permit), 0)
}

func TestShortHostNameOpensNoTopLevelDomain(t *testing.T) {
	host := san.Name{Kind: san.DNS, Value: "ca"}
	limits, err := ca.NameLimitsOf([]string{"lab.internal"})
	expect.ErrorIs(t, "NameLimitsOf", err, nil)

	limits = limits.Including([]san.Name{host})
	limits.Admit(host)
	_, outside := limits.Outside([]san.Name{{Kind: san.DNS, Value: "www.example.ca"}})
	expect.Equal(t, "whether another organization's host is outside", outside, true)
	expect.Equal(t, "the advice", ca.CommandToAdd(host), "chancery names add DOMAIN")

	chosen, err := limits.With([]string{"dns:ca"})
	expect.ErrorIs(t, "With an explicit rule", err, nil)
	rule, _ := chosen.SharedRule()
	expect.Equal(t, "SharedRule", rule.String(), "dns:ca")
}

func TestDomainOfAHost(t *testing.T) {
	for host, want := range map[string]string{
		"ca.lab.internal": "lab.internal", "ca.pki.example.com": "pki.example.com", "example.co.uk": "example.co.uk",
		"ca.internal": "ca.internal", "localhost": "localhost", "10.0.0.1": "10.0.0.1", "ca.github.io": "ca.github.io",
	} {
		expect.Equal(t, "DomainOf("+host+")", ca.DomainOf(host), want)
	}
}
