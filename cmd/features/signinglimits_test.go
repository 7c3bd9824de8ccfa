package features_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/policy"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/audit/logformat"
	"chancery/cmd/features"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
)

func emptyStock() feature.Stock { return feature.NewStock(policy.NewSet()) }

// changeOf returns the entries that an effect changes, in words.
func changeOf(t *testing.T, before feature.Stock, e request.Effect) map[string][]string {
	t.Helper()

	needs := features.All().Needs(before)
	change := signlimit.Entries{}.ChangeTo(needs).ChangeBetween(needs, features.All().Needs(before.After(e)))
	if _, err := signlimit.NewSet(change); err != nil {
		t.Fatal(err)
	}

	words := map[string][]string{}
	for _, w := range change.Words() {
		name, _, _ := strings.Cut(w.Entry, " (version ")
		words[name] = w.Allowances
	}
	return words
}

func withPolicy(kind, name, document string) request.Effect {
	return request.Effect{Policies: []policy.Change{{Kind: kind, Name: name, Document: []byte(document)}}}
}

func TestSignerTakesSigningLimitsOfEveryRequestThatChangesThem(t *testing.T) {
	for _, action := range append(requests.Declared(features.All()).WithEffects(), admin.SetSigningLimits) {
		expect.Equal(t, "whether "+action+" may change ceilings", approvalterms.MayChangeSigningLimits(action), true)
	}
}

// A new purpose must say where the allowances of its keys come from, or they would sign nothing under signing limits.
func TestEveryPurposeHasItsAllowances(t *testing.T) {
	fixed := []audit.Purpose{audit.PurposeCheckpoint, audit.PurposeProbe, audit.PurposeSecret, audit.PurposeEnvelope}
	namedByPolicies := []audit.Purpose{audit.PurposeIssuer, audit.PurposeOCSP, audit.PurposeSSHUser, audit.PurposeSSHHost}

	for purpose := audit.PurposeIssuer; purpose <= logformat.LastPurpose; purpose++ {
		change := changeOf(t, emptyStock(), request.Effect{Keys: []request.Key{{Name: "k", Purpose: purpose, Algorithm: "P-256"}}})
		comesWithKey := !slices.Contains(fixed, purpose) && !slices.Contains(namedByPolicies, purpose)
		expect.Equal(t, "whether a key for "+purpose.String()+" brings an allowance", len(change) == 1, comesWithKey)
	}
}

func TestRequestsChangeOnlyTheirOwnSigningLimits(t *testing.T) {
	stock := emptyStock().After(request.Effect{Keys: []request.Key{{Name: "release", Purpose: audit.PurposeCode, Algorithm: "P-256"}}})
	rotation := withPolicy("rotation", "release", `{"purpose": "code", "algorithm": "P-256", "versions": 2}`)
	rotation.Keys = []request.Key{{Name: "release.v2", Purpose: audit.PurposeCode, Algorithm: "P-256"}}

	for _, c := range []struct {
		effect      request.Effect
		entry, says string
	}{
		{rotation, "signing release", "key release, release.v2 signs"},
		{withPolicy("signing", "release", `{"approvers": {"people": ["rita"], "need": 1}}`), "signing release", "approved by 1 of rita"},
		{withPolicy("issuer", "a", `{"ocsp": {"enabled": true, "key": "o", "validity": "2d"}}`), "responder o", "responses for up to 2d"},
		{request.Effect{Issuers: []request.Issuer{{Name: "r", Key: "r", Root: true}}}, "issuer r", "it is a root; CRLs for up to 30d"},
		{
			withPolicy("ssh", "lab", `{"users": {"roles": {"a": {"requesters": ["officer:*"], "principals": ["{user}"]}}}}`),
			"ssh lab", "principals *; except root",
		},
		{
			withPolicy("ssh", "lab", `{"hosts": {"roles": {"a": {"principals": ["dns:**.lab.example", "ip:10.0.0.0/8"]}}}}`),
			"ssh lab", "principals *.lab.example, ip:10.0.0.0/8",
		},
		{
			withPolicy("mount", "m", `{"intermediate": {"issuer": "r", "requesters": ["machine:spire/*"], "permit": ["uri:m.example"]}}`),
			"mount m", "certificates of CAs for up to 7d",
		},
	} {
		change := changeOf(t, stock, c.effect)
		expect.Equal(t, "the entries that change", slices.Collect(maps.Keys(change)), []string{c.entry})
		for _, allowance := range change[c.entry] {
			expect.Contains(t, "the ceiling of "+c.entry, allowance, c.says)
		}
	}

	expect.Equal(t, "the change for new requesters", len(changeOf(t, stock, withPolicy("signing", "release", `{"requesters": ["*"]}`))), 0)
}
