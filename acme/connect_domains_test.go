package acme

import (
	"strings"
	"testing"

	"chancery/admin/policy"
	"chancery/feature/connect"
	"chancery/internal/refusal"
)

func TestConnectShowsADomainAsTyped(t *testing.T) {
	const neither = " is neither a lower-case domain like corp.example nor a network like 10.0.0.0/8"
	for domain, want := range map[string]string{
		"日本.corp.internal": `"日本.corp.internal" is an internationalized domain name; ` +
			"enter its ASCII (Punycode) form, xn--wgv71a.corp.internal",
		"a..b":          `"a..b"` + neither,
		"a\u202eb.corp": `"a\u202eb.corp"` + neither,
	} {
		err := Names{Permit: []string{domain}}.checkEntries()
		if err == nil || err.Error() != want {
			t.Errorf("checkEntries(%q) = %v, want %s", domain, err, want)
		}
	}
}

func TestConnectDoesNotSpeakOfADocument(t *testing.T) {
	err := connect.Refuse("domains", "%v", refusal.New(refusal.BadDocument, "document", "too long"))
	if got := refusal.As(err).Detail; got != "too long" {
		t.Errorf("the detail is %q, want too long", got)
	}
}

func TestConnectRefusesLocalhostInProduction(t *testing.T) {
	office := Office{cfg: &Config{}}
	plan := connect.Plan{Name: "web", Domains: []string{"web.localhost"}, InForce: policy.NewSet()}

	err := office.planConnection(t.Context(), &plan)
	if refused := refusal.As(err); refused == nil || !strings.Contains(refused.Detail, "only in development mode") {
		t.Errorf("planConnection() = %v, want a refusal of the domain", err)
	}
}
