package certprofile_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestProfileChecksEveryName(t *testing.T) {
	const (
		twoHosts  = `"kinds": ["dns"], "max": 2, "permit": ["dns:corp.lab"], "deny": ["dns:vault.corp.lab"]`
		wildcards = twoHosts + `, "wildcards": true`
		others    = `"kinds": ["ip", "email", "uri"], "permit": ["ip:192.0.2.0/24", "email:corp.lab", "uri:corp.lab"]`
		accounts  = `"kinds": ["dns", "sid"]`
	)

	for _, c := range []struct{ rules, names, reason string }{
		{twoHosts, "corp.lab a.corp.lab", ""},
		{twoHosts, "", "it has no names"},
		{twoHosts, "corp.lab a.corp.lab b.corp.lab", "it has 3 names"},
		{twoHosts, "corp.lab notcorp.lab", `does not allow "notcorp.lab"`},
		{twoHosts, "corp.lab a.vault.corp.lab", `does not allow "a.vault.corp.lab"`},
		{twoHosts, "corp.lab 192.0.2.1", "no names of kind ip"},
		{twoHosts, "corp.lab a_b.corp.lab", "names.underscores"},
		{twoHosts, "corp.lab *.a.corp.lab", "no wildcards"},
		{wildcards, "corp.lab *.a.corp.lab", ""},
		{wildcards, "corp.lab *.corp.lab", `does not allow "*.corp.lab"`},
		{others, "192.0.2.1 jane@corp.lab spiffe://corp.lab/a", ""},
		{others, "192.0.2.1 198.51.100.1", `does not allow "198.51.100.1"`},
		{others, "192.0.2.1 jane@notcorp.lab", `does not allow "jane@notcorp.lab"`},
		{others, "192.0.2.1 spiffe://bank.lab/corp.lab", `does not allow "spiffe://bank.lab/corp.lab"`},
		{`"kinds": ["email"], "deny": ["email:root@corp.lab"]`, "jane@corp.lab Root@corp.lab", `does not allow "Root@corp.lab"`},
		{`"kinds": ["uri"], "urns": true`, "urn:plant:a", ""},
		{`"kinds": ["uri"]`, "urn:plant:a", "names.urns"},
		{accounts, "a.lab sid:S-1-5-21-1104", ""},
		{accounts, "sid:S-1-5-21-1104 a.lab sid:S-1-5-21-500", "only one SID"},
		{accounts, "a.lab S-1-5-21-500", "a SID, not a host"},
	} {
		p := serverProfile(t, `"names": {`+c.rules+`}`)
		expect.Outcome(t, "the names "+c.names, p.CheckNamesOf(typedNames(c.names)), c.reason)
	}
}

func TestProfileChecksEveryAttributeOfTheSubject(t *testing.T) {
	const (
		units   = `"take": ["OU", "C"], "require": ["OU"], "permit": ["OU=team-*"], "deny": ["OU=team-admin"]`
		anyName = `"common_name": "any", "require": ["CN"]`
	)
	tooLongForCN := typedNames(strings.Repeat("a", 60) + ".corp.lab")

	for _, c := range []struct{ rules, subject, reason string }{
		{units, "OU=team-a OU=team-b C=DE", ""},
		{units, "OU=team-a OU=board", "no rule permits it"},
		{units, "OU=team-a OU=team-ADMIN", "the rule deny"},
		{units, "OU=team-a C=Germany", "cannot be used in a certificate"},
		{units, "C=DE", "needs OU in the subject"},
		{units, strings.Repeat("OU=team-a ", 33), "it has 33 attributes"},
		{anyName, "CN=a.corp.lab", ""},
		{anyName, "CN=a.bank.lab", `does not allow "a.bank.lab"`},
		{anyName, "CN=*.corp.lab", "no wildcards"},
		{anyName, "CN=a*.corp.lab", "take it for a wildcard"},
		{anyName, "CN=192.0.2.1", "read it as the address"},
		{anyName, "CN=Jane CN=root", "there are 2 of them"},
		{anyName, "", "cannot stand in for it"},
	} {
		var subject dn.Name
		for attribute := range strings.FieldsSeq(c.subject) {
			kind, value, _ := strings.Cut(attribute, "=")
			subject = append(subject, dn.Attribute{Type: kind, Value: value})
		}

		p := serverProfile(t, `"names": {"kinds": ["dns"], "permit": ["dns:corp.lab"]}, "subject": {`+c.rules+`}`)
		_, err := p.SubjectOf(subject, tooLongForCN)
		expect.Outcome(t, "the subject "+c.subject, err, c.reason)
	}
}

func TestTemplateInputAndOutputAreChecked(t *testing.T) {
	const template = `{{ if eq .Subject.CommonName "root" }}{{ fail "reserved" }}{{ end }}
		{"subject": {"commonName": {{ toJson .Subject.CommonName }}}}`
	p := serverProfile(t, fmt.Sprintf(`"template": %q`, template))

	for _, c := range []struct{ commonName, name, reason string }{
		{"jane", "a.lab", ""},
		{`jane"`, "a.lab", "has a quote, bracket"},
		{"jane", "{jane}@a.lab", "has a quote, bracket"},
		{"root", "a.lab", "refuses it: reserved"},
		{strings.Repeat("a", 65), "a.lab", "cannot be used in a certificate"},
	} {
		_, _, err := p.ApplyTemplate(c.commonName, typedNames(c.name))
		expect.Outcome(t, c.commonName+" with "+c.name, err, c.reason)
	}
}

func TestNameRuleMatchesOnlyWholeComponents(t *testing.T) {
	for _, c := range []struct{ rule, inside, outside string }{
		{"dns:a.lab", "a.lab b.a.lab", "ba.lab b.a.lab.other jane@b.a.lab"},
		{"dns:.a.lab", "b.a.lab", "a.lab ba.lab"},
		{"email:a.lab", "jane@a.lab", "jane@b.a.lab a.lab@b.lab upn:jane@a.lab"},
		{"email:.a.lab", "jane@b.a.lab", "jane@a.lab jane@b.a.lab.other"},
		{"email:jane@a.lab", "jane@a.lab", "Jane@a.lab maryjane@a.lab"},
		{"upn:jane@a.lab", "upn:Jane@a.lab", "upn:maryjane@a.lab"},
		{"sid:S-1-5-21-1", "sid:S-1-5-21-1 sid:S-1-5-21-1-500", "sid:S-1-5-21-10-500"},
		{"uri:spiffe://a.lab/build", "spiffe://a.lab/build spiffe://a.lab/build/1", "spiffe://a.lab/builder https://a.lab/build"},
		{"uri:urn:plant:line4", "urn:plant:line4 urn:plant:LINE4:1", "urn:plant:line42"},
		{"uri:urn", "https://urn/a", "urn:plant:a"},
	} {
		rule := must(certprofile.ParseNameRule(c.rule))
		for names, want := range map[string]bool{c.inside: true, c.outside: false} {
			for _, name := range typedNames(names) {
				expect.Equal(t, fmt.Sprintf("whether %s matches %v", c.rule, name), rule.Holds(name), want)
			}
		}
	}
}

func TestOnlyListedRequestersAreEntitledToAccountNames(t *testing.T) {
	var p certprofile.Profile
	expect.Equal(t, "an empty list", p.Entitles("officer:ada"), false)

	p.Names.Entitled = []string{"officer:ada", "scep:*"}
	for requester, want := range map[string]bool{"officer:ada": true, "scep:a": true, "officer:adam": false, "login:scep:a": false} {
		expect.Equal(t, requester, p.Entitles(requester), want)
	}
}

// hostOfLength returns a DNS name with n characters, at least 33.
func hostOfLength(n int) string { return strings.Repeat("a", 31) + "." + strings.Repeat("b", n-32) }

func TestNamesBesideACSRJoinOrReplaceItsOwn(t *testing.T) {
	p := serverProfile(t, `"subject": {"common_name": "name"}`)
	long := hostOfLength(65)
	longest := hostOfLength(64)

	for _, c := range []struct {
		beside  string
		replace bool
		names   string
		cn      string
	}{
		{"b.lab", false, "a.lab b.lab", "a.lab"},
		{"b.lab", true, "b.lab", "b.lab"},
		{long + " " + longest, true, long + " " + longest, longest},
	} {
		csr, err := certprofile.ParseCSRWith(requestFor(), p, certprofile.Beside{Names: typedNames(c.beside), ReplaceNames: c.replace})
		if err != nil {
			t.Fatalf("ParseCSRWith %s: %v", c.beside, err)
		}
		expect.Equal(t, "the names with "+c.beside, csr.Names, typedNames(c.names))
		expect.Equal(t, "the common name with "+c.beside, csr.Subject.CommonName, c.cn)
	}
}

func TestRequestedNamesIncludeThoseBesideTheCSR(t *testing.T) {
	got, err := certprofile.RequestedWith(requestNamed("one", "two"), certprofile.Beside{Names: typedNames("b.lab")})
	expect.Outcome(t, "RequestedWith", err, "")
	expect.Equal(t, "what was requested", got, []string{"CN=two,CN=one", "dns:a.lab", "dns:b.lab"})

	_, err = certprofile.RequestedWith(requestFor(), certprofile.Beside{ReplaceNames: true})
	expect.Error(t, "replacing the names with none", err, "give the names")
}

func TestMailboxInTheSubjectBecomesAName(t *testing.T) {
	p := serverProfile(t, `"names": {"kinds": ["dns", "email"]}, "subject": {"take": ["emailAddress"]}`)
	parse := func(mailbox string) (*certprofile.CSR, error) {
		der := requestWith(func(r *csrtest.Request) { r.Subject = must(dn.Name{{Type: dn.Email, Value: mailbox}}.DER()) })
		return certprofile.ParseCSRWith(der, p, certprofile.Beside{Names: typedNames("b.lab")})
	}

	expect.Equal(t, "the names", must(parse("jane@a.lab")).Names, typedNames("a.lab b.lab jane@a.lab"))
	_, err := parse("jane")
	expect.Error(t, "a malformed mailbox", err, "csr.subject.emailAddress")
}

func TestRequiredCommonNameIsTheFirstNameThatFits(t *testing.T) {
	p := serverProfile(t, `"subject": {"take": ["CN"], "require": ["CN"], "common_name": "any"}`)
	expect.Equal(t, "the subject", dn.Text(must(p.SubjectOf(nil, typedNames(hostOfLength(64)+" a.lab")))), "CN="+hostOfLength(64))

	_, err := p.SubjectOf(nil, typedNames(hostOfLength(65)))
	expect.Error(t, "a name that is too long", err, "cannot stand in for it")
	_, err = p.SubjectOf(nil, nil)
	expect.Error(t, "no name", err, "needs CN in the subject")
}

func TestSubjectIsSortedUnlessItHasManyUnits(t *testing.T) {
	p := serverProfile(t, `"subject": {"take": ["O", "OU"]}`)
	withUnits := func(n int) (name dn.Name) {
		for i := range n {
			name = append(name, dn.Attribute{Type: "OU", Value: fmt.Sprint(i)})
		}
		return append(name, dn.Attribute{Type: "O", Value: "Lab"})
	}

	for units, first := range map[int]string{4: "O", 5: "OU"} {
		subject := must(dn.FromDER(must(p.SubjectOf(withUnits(units), nil))))
		expect.Equal(t, fmt.Sprintf("the first attribute with %d units", units), subject[0].Type, first)
	}
	expect.Boundary(t, "the number of attributes", 32, 33, func(n int) error {
		_, err := p.SubjectOf(withUnits(n-1), nil)
		return err
	})
}

func TestTemplateIsLimitedInSize(t *testing.T) {
	expect.Boundary(t, "the template", 16<<10, 16<<10+1, func(n int) error {
		return readProfile(`"template": "{}` + strings.Repeat(" ", n-2) + `"`)
	})
	expect.Boundary(t, "its output", 16<<10, 16<<10+1, func(n int) error {
		return readProfile(fmt.Sprintf(`"template": %q`, fmt.Sprintf(`{}{{ printf "%%%ds" "" }}`, n-2)))
	})

	p := serverProfile(t, `"template": "{}"`)
	expect.Boundary(t, "its input", san.MaxURI, san.MaxURI+1, func(n int) error {
		_, _, err := p.ApplyTemplate(strings.Repeat("a", n), nil)
		return err
	})
}

func TestTemplateThatWritesAnInvalidProfileRefusesTheRequest(t *testing.T) {
	p := serverProfile(t, fmt.Sprintf(`"template": %q`, `{"keyUsage": ["other"]}`))
	_, _, err := p.ApplyTemplate("jane", nil)
	expect.Error(t, "ApplyTemplate", err, "fails for this request: template: its output: key_usage")
}
