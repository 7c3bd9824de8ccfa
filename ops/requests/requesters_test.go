package requests

import (
	"fmt"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca/certprofile"
	"chancery/cmd/features"
	"chancery/enrol/devices"
	"chancery/feature"
	"chancery/test/kit/expect"
)

const clientProfile = `"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"], "ext_key_usage": ["clientAuth"]`

// listsOfRequesters has every list of every kind of policy, with %q in the place of one pattern.
var listsOfRequesters = []struct{ kind, member, document string }{
	{"profile", "requesters", `{` + clientProfile + `, "names": {"kinds": ["dns"]}, "requesters": [%q]}`},
	{"profile", "names.entitled", `{` + clientProfile + `, "names": {"kinds": ["upn"], "entitled": [%q]}}`},
	{"signing", "requesters", `{"requesters": [%q]}`},
	{"sealing", "sealers", `{"sealers": [%q]}`},
	{"sealing", "openers", `{"openers": [%q]}`},
	{"sealing", "family.creators", `{"family": {"names": ["t-*"], "creators": [%q]}}`},
	{"sealing", "family.only", `{"family": {"names": ["t-*"], "creators": ["*"], "only": {%q: ["t-a"]}}}`},
	{"mount", "roles.web.requesters", `{"roles": {"web": {"requesters": [%q], "names": ["*"]}}}`},
	{"mount", "intermediate.requesters", `{"issuer": "root", "intermediate": {"requesters": [%q], "permit": ["dns:a.example"]}}`},
	{"enrolment", "service_accounts.requesters", `{"protocols": ["est"], "names": ["*"], "service_accounts": {"requesters": [%q]}}`},
	{"enrolment", "jamf.requesters", `{"protocols": ["scep"], "names": ["*"], "jamf": {"requesters": [%q], "names": ["dns:{serial}.a"]}}`},
	{"ssh", "users.roles.r.requesters", `{"users": {"roles": {"r": {"requesters": [%q], "principals": ["a"]}}}}`},
	{"ssh", "hosts.roles.r.requesters", `{"hosts": {"roles": {"r": {"requesters": [%q], "principals": ["*"]}}}}`},
}

var allKinds = PolicyKinds(features.All())

func requestersRefusal(now *policy.Set, changes []policy.Change) error {
	return Policies{Kinds: allKinds}.checkPatterns(feature.NewReview(now, changes...))
}

func changeOf(kind, document, pattern string) []policy.Change {
	return []policy.Change{{Kind: kind, Name: "p", Document: fmt.Appendf(nil, document, pattern)}}
}

func TestEveryListRefusesAPatternThatMatchesNobody(t *testing.T) {
	mistakes := []string{
		"", "shop", "machine:shop", "machine:shop/", "machine:Shop/*", "machine:shop/* ", " machine:shop/*", "machine:*/admin-token",
		"machine:shop/ada", "machine:shop/officer:ada ", "machine:shop/officer:ada\u200b", "machine:shop/**", "Machine:shop/*",
		"login:ci/job", "login:ci/job/", "login:ci//*", "login: ci/*", "officer:", "officer:ada/*", "oidc:", "admin-token2",
	}

	for _, l := range listsOfRequesters {
		for _, pattern := range mistakes {
			changes := changeOf(l.kind, l.document, pattern)
			if err := allKinds.Checks()[l.kind]("p", changes[0].Document); err != nil {
				t.Errorf("%s with %q in %s cannot be read, so a stored one would stop: %v", l.kind, pattern, l.member, err)
			}

			want := fmt.Sprintf("%s: %q matches nobody", l.member, pattern)
			if err := requestersRefusal(policy.NewSet(), changes); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %s", l.kind, err, want)
			}
		}

		for _, pattern := range []string{"machine:shop/*", "machine:shop/admin-token", "machine:a.b/officer:Ada L", "machine:shop/off*"} {
			if err := requestersRefusal(policy.NewSet(), changeOf(l.kind, l.document, pattern)); err != nil {
				t.Errorf("got %v, want the pattern accepted", err)
			}
		}
	}
}

func TestAListTakesOnlyTheCallersThatReachIt(t *testing.T) {
	login := admin.Principal{Kind: admin.ByLogin, Name: "ci/job/repo:shop/app:ref:main"}.Requester()
	device := (&devices.Provisioner{Name: "net"}).Requester(devices.EST, devices.ByManufacturer)
	for _, c := range []struct{ list, accepted, refused string }{
		{"profile requesters", "* nobody api:* acme:* server:* renewal:* scep:net/* " + device, "admin-token acme:default est:net/x"},
		{"signing requesters", "* nobody admin-token api:admin-token officer:* oidc:github/* " + login, "acme:* group:ops"},
		{"sealing openers", "* mach* nobody admin-token api:admin-token login:ci/* " + login, "api:* acme:* nob*"},
		{"sealing family.only", "* login:ci/job/* officer:ada", "nobody"},
		{"mount roles.web.requesters", "* nobody admin-token api:admin-token login:*", "officer:ada oidc:*"},
		{"enrolment jamf.requesters", "machine:*", "login:* admin-token"},
		{"ssh users.roles.r.requesters", "* group:ops officer:* oidc:* admin-token", "group:* group: api:admin-token"},
	} {
		for _, l := range listsOfRequesters {
			if l.kind+" "+l.member != c.list {
				continue
			}

			for pattern := range strings.FieldsSeq(c.accepted) {
				if err := requestersRefusal(policy.NewSet(), changeOf(l.kind, l.document, pattern)); err != nil {
					t.Errorf("got %v, want the pattern accepted", err)
				}
			}

			for pattern := range strings.FieldsSeq(c.refused) {
				err := requestersRefusal(policy.NewSet(), changeOf(l.kind, l.document, pattern))
				expect.Error(t, c.list, err, fmt.Sprintf("%q matches nobody", pattern))
			}
		}
	}
}

func TestAMistakeInForceMayStayButNotSpread(t *testing.T) {
	now := policy.NewSet(policy.Document{Kind: "sealing", Name: "p", JSON: []byte(`{"openers": ["login:ci/job"]}`)})

	if err := requestersRefusal(now, changeOf("sealing", `{"openers": [%q], "per_hour": 9}`, "login:ci/job")); err != nil {
		t.Errorf("a change of another member: got %v, want it accepted", err)
	}

	confined := changeOf("sealing", `{"family": {"names": ["t-*"], "creators": ["*"], "only": {%q: ["t-a"]}}}`, "login:ci/job")
	if err := requestersRefusal(now, confined); err == nil || !strings.Contains(err.Error(), "family.only") {
		t.Errorf("the same pattern in another list: got %v, want it refused", err)
	}
}

func TestBuiltinProfilesNameRealRequesters(t *testing.T) {
	for _, p := range certprofile.Shipped() {
		if mistakes := allKinds.RequesterMistakes("profile", p.Name, p.JSON); mistakes != nil {
			t.Errorf("the profile %s has the mistakes %v, want none", p.Name, mistakes)
		}
	}
}
