package signlimit

import (
	"net/netip"
	"testing"

	"chancery/test/kit/expect"
)

func TestNameRulesMatchWholeComponents(t *testing.T) {
	for _, c := range []struct {
		rule, inside string
		outside      []string
	}{
		{"dns:lab.example", "a.lab.example", []string{"alab.example", "a..lab.example", "lab.example.test", "*.lab.example"}},
		{"dns:.lab.example", "a.lab.example", []string{"lab.example", "bank.example"}},
		{"email:lab.example", "a@lab.example", []string{"a@eu.lab.example", "a@alab.example", "a b@lab.example"}},
		{"email:.lab.example", "a@eu.lab.example", []string{"a@lab.example", "a@bank.example@eu.lab.example"}},
		{"email:a@lab.example", "a@lab.example", []string{"A@lab.example", "ba@lab.example"}},
		{"upn:a@lab.example", "A@lab.example", []string{"b@lab.example"}},
		{"sid:S-1-5-21", "S-1-5-21-7", []string{"S-1-5-217", "S-1-5"}},
		{"device:lab-*", "LAB-1", []string{"a-lab-1"}},
		{"device:lab", "lab", []string{"lab-1"}},
		{"uri:lab.example", "https://lab.example/a", []string{"https://lab.example@bank.example", "lab.example:a", "https://%"}},
		{"uri:urn:lab", "urn:lab:1", []string{"urn:label:1"}},
		{"uri:spiffe://lab/a", "spiffe://lab/a/b", []string{"/b", "spiffe://lab/a/..", `spiffe://lab/a/..\b`}},
	} {
		r, err := readCertificateRule(&Certificates{Names: Rules{Permit: []string{c.rule}}})
		if err != nil {
			t.Fatal(err)
		}

		kind := r.permit[0].kind
		expect.Equal(t, c.rule+" allows "+c.inside, r.allowsName(textName(kind, c.inside)), true)
		for _, value := range c.outside {
			expect.Equal(t, c.rule+" allows "+value, r.allowsName(textName(kind, value)), false)
		}
	}
}

func TestDeniedNamesHaveNoOtherSpelling(t *testing.T) {
	names := Rules{Permit: []string{"email:*", "ip:*"}, Deny: []string{"ip:192.0.2.0/24", "email:root@lab.example"}}
	r, err := readCertificateRule(&Certificates{Names: names})
	if err != nil {
		t.Fatal(err)
	}

	for n, want := range map[name]bool{
		textName(kindEmail, "jane@lab.example"):              true,
		textName(kindEmail, "Root@lab.example"):              false,
		textName(kindUPN, "jane@lab.example"):                false,
		addressName(netip.MustParseAddr("198.51.100.1")):     true,
		addressName(netip.MustParseAddr("192.0.2.1")):        false,
		addressName(netip.MustParseAddr("::ffff:192.0.2.1")): false,
	} {
		expect.Equal(t, string(n.kind)+":"+n.value, r.allowsName(n), want)
	}
}

func TestPrincipalMustMatchAWholeRule(t *testing.T) {
	rules, err := readPrincipalRules(Rules{Permit: []string{"jane", "app-*-eu-*-ro", "ip:192.0.2.0/24"}, Deny: []string{"ip:192.0.2.1/32"}})
	if err != nil {
		t.Fatal(err)
	}

	for principal, want := range map[string]bool{
		"jane": true, "janet": false, "Jane": false,
		"app-1-eu-2-ro": true, "db-1-eu-2-ro": false, "app-1-us-2-ro": false, "app-1-eu-2-root": false, "app-1-eu-ro": false,
		"192.0.2.2": true, "192.0.2.1": false, "198.51.100.1": false,
	} {
		expect.Equal(t, principal, rules.allows(principal), want)
	}
}

func TestConstrainedCANeedsEveryConstraint(t *testing.T) {
	required := Rules{Permit: []string{"dns:a", "email:a"}, Deny: []string{"dns:b.a", "dns:c.a"}}
	for what, change := range map[string]func(*certificate){
		"unchanged":       func(*certificate) {},
		"not a CA":        func(c *certificate) { c.isCA = false },
		"no path length":  func(c *certificate) { c.hasPathLen = false },
		"a longer path":   func(c *certificate) { c.pathLen = 1 },
		"fewer permitted": func(c *certificate) { c.constraints.Permit = required.Permit[:1] },
		"more permitted":  func(c *certificate) { c.constraints.Permit = []string{"dns:a", "email:a", "dns:z"} },
		"fewer excluded":  func(c *certificate) { c.constraints.Deny = required.Deny[:1] },
	} {
		c := &certificate{isCA: true, hasPathLen: true, constraints: required}
		change(c)
		expect.Equal(t, what, c.isConstrainedBy(&required), what == "unchanged")
	}
}

func TestLabelsHaveLowerCaseLettersDigitsAndDashes(t *testing.T) {
	var allowed []rune
	for r := range rune(0x100) {
		if !isNotInLabel(r) {
			allowed = append(allowed, r)
		}
	}
	expect.Equal(t, "the characters of a label", string(allowed), "-0123456789_abcdefghijklmnopqrstuvwxyz")
}
