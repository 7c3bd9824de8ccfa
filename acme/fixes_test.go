package acme

import (
	"testing"

	"chancery/admin/policy"
	"chancery/test/kit/expect"
)

func TestGuardedNamesThatOthersIssueNeedAFix(t *testing.T) {
	const guarded = `"names":{"permit":["web.lab"]},"external_account_required":true`
	for _, c := range []struct {
		name, web, standard string
		want                int
	}{
		{"a connection of 0.5.0", `{` + guarded + `}`, `{}`, 1},
		{"a part is open", `{` + guarded + `}`, `{"names":{"permit":["a.web.lab"]}}`, 1},
		{"denied there", `{` + guarded + `}`, `{"names":{"deny":["web.lab"]}}`, 0},
		{"closed", `{` + guarded + `}`, `{"closed":true}`, 0},
		{"exclusive", `{` + guarded + `,"exclusive":true}`, `{}`, 0},
		{"shared on purpose", `{` + guarded + `,"exclusive":false}`, `{}`, 0},
	} {
		set := policy.NewSet(policy.Document{Kind: PolicyKind, Name: "web", JSON: []byte(c.web)},
			policy.Document{Kind: PolicyKind, Name: DefaultProvisioner, JSON: []byte(c.standard)})

		expect.Equal(t, "the fixes of "+c.name, len(fixesOf(set, Names{})), c.want)
	}
}
