package sshca

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"chancery/internal/phrase"
	"chancery/test/kit/expect"
)

const withOptions = `"principals": ["git"], "extensions": ["permit-pty", "login@github.com={user}_corp", "audit@corp.example"],
	"critical_options": ["verify-required", "tier@corp.example={\"n\": 1}"], "source_address": ["192.0.2.7", "fd00::/8"]`

// Threat (SSH): A person names another's account in an extension such as `login@github.com`. Defence: values come only from the role
// and the requester's own facts.
func TestARequestNarrowsOptionsAndChoosesNoValue(t *testing.T) {
	const critical = ` | source-address=192.0.2.7,fd00::/8 tier@corp.example={"n": 1} verify-required`
	r := role(t, users(withOptions))

	for _, c := range []struct {
		user          string
		order         Order
		want, refusal string
	}{
		{user: "jane", want: "audit@corp.example login@github.com=jane_corp permit-pty" + critical},
		{user: "jane", order: Order{Extensions: []string{}}, want: critical},
		{user: "jane", order: Order{Extensions: []string{"login@github.com"}}, want: "login@github.com=jane_corp" + critical},
		{user: "jane", order: Order{Extensions: []string{"login@github.com=jane_corp"}}, want: "login@github.com=jane_corp" + critical},
		{user: "", order: Order{Extensions: []string{}, CriticalOptions: []string{"verify-required"}}, want: critical},

		{user: "jane", order: Order{Extensions: []string{"login@github.com=john_corp"}}, refusal: "cannot choose another"},
		{user: "jane", order: Order{Extensions: []string{"permit-pty=no"}}, refusal: "cannot choose another"},
		{user: "jane", order: Order{Extensions: []string{"permit-user-rc"}}, refusal: `does not have "permit-user-rc"`},
		{user: "jane", order: Order{CriticalOptions: []string{"source-address=0.0.0.0/0"}}, refusal: "cannot choose another"},
		{user: "jane", order: Order{CriticalOptions: []string{"force-command=id"}}, refusal: `does not have "force-command"`},
		{user: "", refusal: "you have no such value"},
		{user: `a", "admin": "yes`, refusal: "you have no such value"},
	} {
		what := fmt.Sprintf("%q asks for %+v", c.user, c.order)
		p, err := r.permissions(c.order, map[string]string{"user": c.user})
		expect.Outcome(t, what, err, c.refusal)
		if err == nil {
			got := strings.Join(OptionTexts(p.Extensions), " ") + " | " + strings.Join(OptionTexts(p.CriticalOptions), " ")
			expect.Equal(t, what, got, c.want)
		}
	}
}

func TestOfficersAndTheLedgerSeeOptionsOfVendors(t *testing.T) {
	r := role(t, users(withOptions))
	expect.Contains(t, "the limits", strings.Join(r.Limits(), "; "), `extensions: "login@github.com={user}_corp, audit@corp.example"`)
	expect.Contains(t, "the warnings", strings.Join(phrase.Strings(r.Signer.CA.Warnings()), "; "), "critical option tier@corp.example")

	p, err := r.permissions(Order{}, map[string]string{"user": "jane"})
	expect.ErrorIs(t, "permissions", err, nil)
	expect.Equal(t, "what the entry commits to", namesIn(&ssh.Certificate{ValidPrincipals: []string{"git"}, Permissions: p}),
		"principal:git\nextension:audit@corp.example\nextension:login@github.com=jane_corp\ncritical:tier@corp.example={\"n\": 1}")
}
