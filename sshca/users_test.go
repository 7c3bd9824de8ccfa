package sshca

import (
	"fmt"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/test/kit/expect"
)

func TestNamesOfAccounts(t *testing.T) {
	r := role(t, users(`"principals": ["*"]`))
	for _, name := range []string{
		`corp\jane`, `CORP.example\Jane Doe`, `nt service\sshd`, "jane@corp.example", "jörg", "山田", "o'brien", "web$", "zone/web",
		"jane_other.example#EXT#@corp.example", "प्रिया",
	} {
		got, err := r.evaluate([]string{name}, nil)
		expect.ErrorIs(t, fmt.Sprintf("judge(%q)", name), err, nil)
		expect.Equal(t, "the principals", got, []string{name})
	}

	for _, name := range []string{
		"", " jane", "jane ", "jane  doe", "jane\tdoe", "jane\nroot", "jane\u00a0doe",
		"-oProxyCommand", `corp\-x`, `\jane`, `corp\`, `a\b\c`,
		"a,b", "a*", "a?", "!a", `a"b`, "a;b", "a`b", "ja\u200bne", "jane\u3164", "jane\ufe0f", "jo\u0308rg", "r\u043eot", "a\xff",
		strings.Repeat("a", 129),
	} {
		_, err := r.evaluate([]string{name}, nil)
		expect.Error(t, fmt.Sprintf("judge(%q)", name), err, "is not the name of one user")
	}
}

func TestRulesAndDomains(t *testing.T) {
	const notGiven = "does not give the principal"
	for _, c := range []struct{ settings, name, refusal string }{
		{`"principals": ["corp\\{user}"]`, `corp\jane`, ""},
		{`"principals": ["corp\\{user}"]`, "corpjane", notGiven},
		{`"principals": ["corp\\*"]`, `corp\john doe`, ""},
		{`"principals": ["corp\\*"]`, `other\john`, notGiven},
		{`"principals": ["app-*"]`, `app-x\administrator`, notGiven},
		{`"principals": ["app-*"]`, "app-x/administrator", notGiven},
		{`"principals": ["{user}"]`, `corp\jane`, notGiven},
		{`"principals": ["*"], "deny": ["administrator"]`, `CORP\Administrator`, notGiven},
		{`"principals": ["*"], "deny": ["corp\\*"]`, `Corp\jane`, notGiven},
		{`"principals": ["*"], "deny": ["administrator"]`, "administrator@corp.example", notGiven},
		{`"principals": ["*"], "deny": ["administrator"]`, "CORP+administrator", notGiven},
		{`"principals": ["*"], "deny": ["corp\\administrator"]`, "corp/administrator", notGiven},
		{`"principals": ["*"], "deny": ["adm*"]`, `corp\adm+jane`, notGiven},
		{`"principals": ["*"], "deny": ["ops+admin"]`, `corp\ops+admin`, notGiven},
		{`"principals": ["*"], "deny": ["corp\\*"]`, "a+b@corp.example", notGiven},
		{`"principals": ["*"], "deny": ["corp\\adm*"]`, "adm+x@corp.example", notGiven},
		{`"principals": ["*"], "deny": ["corp\\a+b"]`, "a+b@corp.example", notGiven},
		{`"principals": ["*"], "deny": ["a+b@corp.example"]`, `corp\a+b`, notGiven},
		{`"principals": ["*"], "deny": ["lab\\bob"]`, "bob@lab.example", notGiven},
		{`"principals": ["*"], "deny": ["corp\\svc-*"]`, `corp.example\svc-a`, notGiven},
		{`"principals": ["*"], "deny": ["bob@lab.example"]`, `LAB\bob`, notGiven},
		{`"principals": ["*"], "deny": ["*@*.lab.example"]`, `eu.lab.example\bob`, notGiven},
		{`"principals": ["*"], "deny": ["*@*.lab.example"]`, "bob@corp.example", ""},
		{`"principals": ["*"], "deny": ["postgres"]`, "pöſtgres", notGiven},
		{`"principals": ["*"], "deny": ["root"]`, "ｒｏｏｔ", notGiven},
	} {
		_, err := role(t, users(c.settings)).evaluate([]string{c.name}, map[string]string{"user": "jane"})
		expect.Outcome(t, fmt.Sprintf("%q under %s", c.name, c.settings), err, c.refusal)
	}
}

func TestPeopleWithOtherLettersGetTheirOwnName(t *testing.T) {
	r := role(t, users(`"principals": ["{user}"], "domain": "corp.site"`))
	for address, want := range map[string]string{
		"Jörg@corp.site": "jörg", "O'Brien@corp.site": "o'brien",
		"İvan@corp.site": "", "jane@corp.ſite": "", "rööt@corp.site": "", `other\jane@corp.site`: "", "jane doe@corp.site": "",
	} {
		values := r.values(Caller{Kind: admin.ByOIDC, User: address})
		expect.Equal(t, "the principals of "+address, strings.Join(r.usualPrincipals(values), ","), want)
	}
}
