package cas

import (
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api"
	"chancery/hsmstore/hsmapi"
)

func ceremonyOf(t *testing.T, steps string) *Ceremony {
	t.Helper()
	c, err := parseCeremony([]byte("ceremony: Test\nsteps:\n"+steps), kinds)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestACMEProfileKeepsTheRulesInForce(t *testing.T) {
	step := ceremonyOf(t, "- acme_profile: {name: pq, issuer: pq-ca, keys: [ML-DSA-87]}\n").Steps[0]
	const rules = `"names":{"kinds":["dns"]},"requesters":["acme:*"],"validity":"1d"}`
	const old = `"ext_key_usage":["serverAuth"],"keys":["P-256"],"issuers":["old"],`
	with := func(provisioner string, more ...adminapi.Policy) *Snapshot {
		web := adminapi.Policy{Kind: "profile", Name: "web", Document: []byte(`{"key_usage":["digitalSignature"],` + old + rules)}
		all := adminapi.PolicyList{Policies: append(more, web), DefaultProvisioner: []byte(provisioner)}
		return &Snapshot{Issuers: []api.Issuer{{Name: "pq-ca"}}, Policies: all}
	}

	h := with(`{"profile":"web","names":{"permit":["lab"]},"profiles":{"web":"Old"}}`)
	changes := step.ParametersFor(h).(policy.Parameters).Changes
	for i, want := range []string{
		`{"description":"Certificates from pq-ca","ext_key_usage":["serverAuth"],"issuers":["pq-ca"],` +
			`"key_usage":["digitalSignature"],"keys":["ML-DSA-87"],` + rules,
		`{"names":{"permit":["lab"]},"profile":"web","profiles":{"pq":"Certificates from pq-ca","web":"Old"}}`,
	} {
		if got := string(changes[i].Document); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}

	made := adminapi.Policy{Kind: "profile", Name: "pq", Document: changes[0].Document}
	if _, done, err := step.Done(with(string(changes[1].Document), made)); !done || err != nil {
		t.Errorf("Done afterwards = %t, %v; want true", done, err)
	}

	edited := ceremonyOf(t, "- acme_profile: {name: pq, issuer: pq-ca, keys: [ML-DSA-44]}\n").Steps[0]
	changes = edited.ParametersFor(with(string(changes[1].Document), made)).(policy.Parameters).Changes
	if len(changes) != 1 || !strings.Contains(string(changes[0].Document), `"keys":["ML-DSA-44"]`) {
		t.Errorf("with other keys the changes are %s, want one with ML-DSA-44", changes)
	}

	var plan strings.Builder
	two := ceremonyOf(t, "- acme_profile: {name: pq, issuer: pq-ca}\n- acme_profile: {name: more, issuer: pq-ca, like: pq}\n")
	for _, h := range []*Snapshot{h, with(`{"profile":"web","profiles":{"pq":""}}`, made)} {
		if err := two.WritePlan(&plan, h); err != nil || strings.Contains(plan.String(), "retired") {
			t.Errorf("WritePlan = %v, want a plan that retires nothing:\n%s", err, &plan)
		}
	}

	for says, h := range map[string]*Snapshot{
		"there is no issuer pq-ca":         {},
		"has all its orders signed by old": with(`{"profile":"web","issuer":"old"}`),
		"there is no profile tls-server":   with(`{}`),
		"profile pq already exists":        with(`{"profile":"web"}`, adminapi.Policy{Kind: "profile", Name: "pq", Document: []byte(`{}`)}),
	} {
		if _, _, err := step.Done(h); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want %q", err, says)
		}
	}
}

func TestAnIntermediateFollowsAnMLDSAParent(t *testing.T) {
	c := ceremonyOf(t, `- root: {name: new, algorithm: ML-DSA-87, subject: {CN: R}}
- intermediate: {name: a, issuer: new, subject: {CN: A}}
- intermediate: {name: b, issuer: earlier, subject: {CN: B}}
- intermediate: {name: c, issuer: classical, subject: {CN: C}}
- intermediate: {name: d, issuer: new, algorithm: P-384, subject: {CN: D}}
`)

	h := &Snapshot{Issuers: []api.Issuer{{Name: "earlier", Key: "k"}}, Keys: []hsmapi.Key{{Name: "k", Algorithm: "ML-DSA-44"}}}
	for i, want := range []string{"ML-DSA-87", "ML-DSA-65", "ML-DSA-65", "P-384", "P-384"} {
		if got := c.Steps[i].ParametersFor(h).(admin.IssuerParameters).Algorithm; got != want {
			t.Errorf("%s: %s, want %s", c.Steps[i].What, got, want)
		}
	}
}
