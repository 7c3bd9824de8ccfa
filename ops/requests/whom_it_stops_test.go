package requests

import (
	"context"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/cmd/features"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/test/kit/expect"
)

func TestConnectionSaysWhomItStopsOnAnExistingKey(t *testing.T) {
	const warning = "the key would refuse programs"
	d := NewDescriber(Sources{
		Features: features.All(),
		Plan: func(context.Context, admin.Principal, []policy.Change) ([]phrase.Phrase, error) {
			return []phrase.Phrase{phrase.Literal(warning)}, nil
		},
	})

	for parameters, want := range map[string]string{
		`{"name":"ci","use":"signing","key":"release","policy":{"checked":true}}`:                        warning,
		`{"name":"ci","use":"signing","key":"release","policy":{"checked":true},"generate":["release"]}`: "",
		`{"name":"ci","use":"signing","key":"release"}`:                                                  "",
	} {
		warnings := d.Assess(t.Context(), request.Viewer{}, admin.ConnectProgram, []byte(parameters)).Warnings
		expect.Equal(t, "the warnings of "+parameters, strings.Join(phrase.Strings(warnings), "\n"), want)
	}
}

func TestFirstAdministratorStopsTheAdminToken(t *testing.T) {
	withAdministrator := func(before quorum.UserList, name string) quorum.UserList {
		administrator := quorum.Officer{Name: name, SPKI: []byte(name), Roles: []rbac.Assignment{{Role: rbac.Administrator}}}
		before.Officers = slices.Concat(before.Officers, []quorum.Officer{administrator})
		return before
	}
	consequences := func(before, after quorum.UserList) string {
		return strings.Join(phrase.Strings(userListDifference(before, after).Consequences), "\n")
	}

	none := quorum.UserList{Version: 1, Quorum: 2}
	for _, name := range []string{"ada", "bob"} {
		officer := quorum.Officer{Name: name, SPKI: []byte(name), Roles: []rbac.Assignment{{Role: rbac.CryptoOfficer}}}
		none.Officers = append(none.Officers, officer)
	}
	one := withAdministrator(none, "eve")
	two := withAdministrator(one, "joe")

	expect.Contains(t, "the first administrator", consequences(none, one), "the admin token and its service accounts lose access")
	expect.Lacks(t, "the second administrator", consequences(one, two), "admin token")
}
