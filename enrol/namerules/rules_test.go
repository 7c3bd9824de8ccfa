package namerules

import (
	"fmt"
	"strings"
	"testing"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/test/kit/expect"
)

// allows reads a name as a rule is written.
func allows(t *testing.T, rule, name, namespace string) bool {
	t.Helper()

	all, err := Read([]string{rule})
	if err != nil {
		t.Fatal(err)
	}

	values := map[string]string{"namespace": namespace}
	kind, value, _ := strings.Cut(name, ":")
	if kind == "subject" {
		typ, value, _ := strings.Cut(value, "=")
		return all.Refused(nil, dn.Name{{Type: typ, Value: value}}, values) == ""
	}

	n, err := san.ParsePrivate(san.Kind(kind), value)
	return err == nil && all.Refused([]san.Name{n}, nil, values) == ""
}

func TestNameRules(t *testing.T) {
	for _, c := range []struct{ rule, allowed, refused string }{
		{"upn:*@corp.example", "upn:jane.doe@corp.example", "upn:jane@a.corp.example email:jane@corp.example"},
		{"sid:S-1-5-21-1-2-3-*", "sid:S-1-5-21-1-2-3-1104", "sid:S-1-5-21-1-2-3-4-500 sid:S-1-5-21-1-2-33-500"},
		{"dns:example.org", "dns:Example.ORG subject:CN=example.org", "dns:a.example.org dns:exampleXorg uri:https://example.org"},
		{
			"dns:*.{namespace}.svc", "dns:api.shop.svc dns:*.shop.svc subject:CN=api.shop.svc",
			"dns:shop.svc dns:api.blog.svc dns:*.svc dns:a.b.shop.svc dns:api.shop.svc.evil.org dns:api.xshop.svc " +
				"subject:CN=api.blog.svc subject:O=api.shop.svc subject:CN=dns:api.shop.svc email:a@api.shop.svc",
		},
		{"dns:web-*.example.org", "dns:web-1.example.org", "dns:*.example.org dns:web-1.x.example.org"},
		{"dns:**.example.org", "dns:a.example.org dns:a.b.example.org dns:*.b.example.org", "dns:example.org dns:aexample.org"},
		{"ip:10.0.0.0/8", "ip:10.1.2.3 subject:CN=10.1.2.3", "ip:11.0.0.1 subject:CN=11.0.0.1 subject:CN=012.0.0.1"},
		{"email:*@{namespace}.example", "email:a.b@shop.example email:o'brien@shop.example", "email:a@blog.example email:a@x.shop.example"},
		{
			"uri:spiffe://example.org/ns/{namespace}/**", "uri:spiffe://example.org/ns/shop/sa/api",
			"uri:spiffe://example.org/ns/blog/sa/api uri:spiffe://example.org/ns/shop/../blog/sa/api " +
				"uri:spiffe://example.org/ns/shop/%2e%2e/blog uri:spiffe://example.org/ns/shop2/a uri:spiffe://example.org/ns/shop/a?b",
		},
		{"uri:https://*.example.org/a", "uri:https://x.example.org/a", "uri:https://evil.org/.example.org/a uri:https://e@x.example.org/a"},
		{"subject:CN=app-*", "subject:CN=app-1", "subject:CN=app-1.blog.svc subject:CN=app-1\u3002blog\u3002svc subject:O=app-1 dns:app-1"},
		{"subject:O={namespace}", "subject:O=shop", "subject:O=blog subject:OU=shop subject:O=shop2"},
		{"subject:CN=**", "subject:CN=a.b/c", "subject:O=a"},
	} {
		for want, names := range map[bool]string{true: c.allowed, false: c.refused} {
			for name := range strings.FieldsSeq(names) {
				if allows(t, c.rule, name, "shop") != want {
					t.Errorf("%s and %s: want %v", c.rule, name, want)
				}
			}
		}
	}
}

// A value that an issuer vouches for never widens a rule.
func TestValuesStayText(t *testing.T) {
	for _, value := range []string{"", "*", ".*", "blog|shop", "a.blog", "Blog", "x/../blog", "..", "shop,blog", "b.og"} {
		for rule, name := range map[string]string{
			"dns:*.{namespace}.svc":                      "dns:api.blog.svc dns:x.a.blog.svc subject:CN=api.blog.svc",
			"uri:spiffe://example.org/ns/{namespace}/**": "uri:spiffe://example.org/ns/blog/a uri:spiffe://example.org/ns/x/../blog/a",
			"subject:CN={namespace}":                     "subject:CN=blog subject:CN=a.blog subject:CN=*",
		} {
			for one := range strings.FieldsSeq(name) {
				if allows(t, rule, one, value) {
					t.Errorf("ATTACK WORKED: the namespace %q gets %s under %s", value, one, rule)
				}
			}
		}
	}
}

// badRules has the reason for which each is refused.
var badRules = map[string]string{
	"example.org":            "a rule begins with dns:",
	"dns:":                   "it matches no valid name",
	"dns:Example.org":        "write it as certificates do",
	"dns:a..b":               "it matches no valid name",
	"dns:a.**.b":             "** must be the first label",
	"dns:{namespace}.**":     "** must be the first label",
	"dns:{namespace}-*.svc":  "cannot share its label or segment",
	"dns:{a}-{b}.svc":        "cannot share its label or segment",
	"dns:{a.svc":             "a rule's wildcards are",
	"dns:***.a":              "a rule's wildcards are",
	"ip:10.0.0.1/8":          "write a network",
	"uri:spiffe://a/**/b":    "the last segment of a path",
	"uri:spiffe://a/{a}.{b}": "cannot share its label or segment",
	"subject:XY=a":           "write an attribute and its value",
	"subject:CN=":            "write an attribute and its value",
	"subject:CN={a}-*":       "cannot share its label or segment",
	"upn:a":                  "it matches no valid name",
}

func TestRulesThatAreRefused(t *testing.T) {
	for rule, reason := range badRules {
		_, err := Read([]string{rule})
		expect.Error(t, "Read of "+rule, err, reason)
	}
}

// Whatever the rule, a host that it gives by the namespace belongs to one namespace.
func FuzzRules(f *testing.F) {
	f.Add("dns:*.{namespace}.svc", "api.shop.svc")
	for rule := range badRules {
		f.Add(rule, "a-b-c.svc")
	}

	f.Fuzz(func(t *testing.T, rule, host string) {
		if _, err := Read([]string{rule}); err != nil || !strings.Contains(rule, "{namespace}") {
			return
		}

		holders := map[string]bool{}
		for from := range min(len(host), 20) {
			for to := from; to <= min(len(host), 20); to++ {
				if allows(t, rule, "dns:"+host, host[from:to]) {
					holders[host[from:to]] = true
				}
			}
		}

		if len(holders) > 1 {
			t.Errorf("%s gives %s to %v, want at most one holder", rule, host, holders)
		}
	})
}

// manyNames returns 600 rules of a form, and 100 names that only the last of them allows.
func manyNames(tb testing.TB, form string) (Rules, []san.Name) {
	var texts []string
	for i := range 600 {
		texts = append(texts, fmt.Sprintf(form, i))
	}
	all, err := Read(texts)
	if err != nil {
		tb.Fatal(err)
	}

	var names []san.Name
	for i := range 100 {
		names = append(names, san.Name{Kind: san.DNS, Value: fmt.Sprintf("x%d.shop.h599.lab.test", i)})
	}
	return all, names
}

var manyForms = []string{"dns:*.shop.h%d.lab.test", "dns:*.{namespace}.h%d.lab.test"}

func BenchmarkManyNamesUnderManyRules(b *testing.B) {
	for _, form := range manyForms {
		b.Run(form, func(b *testing.B) {
			all, names := manyNames(b, form)
			for b.Loop() {
				if refused := all.Refused(names, nil, map[string]string{"namespace": "shop"}); refused != "" {
					b.Fatalf("%s is refused", refused)
				}
			}
		})
	}
}

// Compiling one rule takes about a hundred allocations.
func TestRulesAreNotCompiledForEachName(t *testing.T) {
	for _, form := range manyForms {
		all, names := manyNames(t, form)
		allocations := testing.AllocsPerRun(1, func() { all.Refused(names, nil, map[string]string{"namespace": "shop"}) })
		if most := float64(40 * len(names)); allocations > most {
			t.Errorf("%s: %v allocations, want at most %v", form, allocations, most)
		}
	}
}

func TestACompiledRuleServesOnlyItsRequester(t *testing.T) {
	all, names := manyNames(t, "dns:*.{namespace}.h%d.lab.test")
	for _, namespace := range []string{"shop", "blog", "shop", "", "x0"} {
		allowed := all.Refused(names, nil, map[string]string{"namespace": namespace}) == ""
		if want := namespace == "shop"; allowed != want {
			t.Errorf("namespace %q: allowed is %v, want %v", namespace, allowed, want)
		}
	}
}

func TestReadRefusesEmptyList(t *testing.T) {
	_, err := Read(nil)
	expect.Error(t, "Read", err, "names is empty")
}

func TestCheckProfileRefusesRulesWithoutEffect(t *testing.T) {
	profile, err := certprofile.Read("tls-server", certprofile.ShippedProfiles()["tls-server"])
	expect.ErrorIs(t, "reading the profile", err, nil)

	for text, reason := range map[string]string{"ip:10.0.0.0/8": "", "email:*@a.example": "takes no email", "subject:O=a": "takes no O"} {
		rules, err := Read([]string{"dns:a.example", text})
		expect.ErrorIs(t, "reading "+text, err, nil)
		expect.Outcome(t, text, rules.CheckProfile(profile), reason)
	}
}
