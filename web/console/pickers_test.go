package console_test

import (
	"html"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

func TestEachRoleSaysWhatItMeans(t *testing.T) {
	f := Filled(t)
	for _, path := range []string{"officers/invite", "officers/roles?name=bob", "machines/new"} {
		page := Has(t, f.SignedIn(t).Get("/console/"+path), 200,
			`name="role-signer-key" value="release-signing"`, `name="role-enroller-profile" value="tls-server"`)
		Lacks(t, page, `name="role-signer-key" value="issuing"`, `name="role-opener-key" value="release-signing"`)

		for _, role := range rbac.Roles {
			wantKey(t, f.Catalogues()["en"], "roles.means."+string(role))
			expect.Contains(t, path, html.UnescapeString(page), f.Catalogues()["en"]["roles.means."+string(role)])
		}
	}
}

func TestTickedLimitsBecomeRoles(t *testing.T) {
	f := Filled(t)
	ada := f.SignedIn(t)
	Has(t, ada.Post("/console/machines/new", "form_token", f.FormTokenOf(ada), "name", "ci", "days", "7",
		"role-enroller", "yes", "role-enroller-issuer", "issuing", "role-enroller-profile", "mtls", "role-enroller-profile", "vpn",
		"role-sealer", "yes", "role-signer-key", "release-signing"), 200)

	expect.Equal(t, "the roles", f.ServiceAccounts.Items[0].Roles, []rbac.Assignment{
		{Role: rbac.Enroller, Issuer: "issuing", Profile: "mtls"}, {Role: rbac.Enroller, Issuer: "issuing", Profile: "vpn"},
		{Role: rbac.Encrypter},
	})
}

func TestAnEmptyLimitGivesNoRole(t *testing.T) {
	f := Filled(t)
	ada := f.SignedIn(t)
	Has(t, ada.Post("/console/machines/new", "form_token", f.FormTokenOf(ada), "name", "ci", "days", "7",
		"role-signer", "yes", "role-signer-key", ""), 422)
	expect.Equal(t, "the number of service accounts", len(f.ServiceAccounts.Items), 0)
}

func TestTheRolePickerWidensNoLimit(t *testing.T) {
	f := Filled(t)
	f.Approvals.ChangeUserList(func(r *quorum.UserList) {
		r.Officers[3].Roles = []rbac.Assignment{
			{Role: rbac.Enroller, Issuer: "a", Profile: "x"}, {Role: rbac.Enroller, Issuer: "b", Profile: "y"},
			{Role: rbac.Signer, Key: "gone"},
		}
	})

	page := Has(t, f.SignedIn(t).Get("/console/officers/roles?name=dan"), 200,
		"enroller,issuer=a,profile=x\nenroller,issuer=b,profile=y</textarea>")

	var ticked []string
	for _, box := range regexp.MustCompile(`name="(role-[a-z-]+)" value="(\w+)" checked`).FindAllStringSubmatch(page, -1) {
		ticked = append(ticked, box[1]+"="+box[2])
	}
	expect.Equal(t, "the ticked boxes", strings.Join(ticked, " "), "role-signer=yes role-signer-key=gone")
}

func TestGroupsArePicked(t *testing.T) {
	const path = "/console/officers/quorum"
	f := Filled(t)
	f.Approvals.ChangeUserList(func(r *quorum.UserList) {
		r.Groups = []quorum.Group{{Name: "founders", Quorum: 1, Members: []string{"ada"}}}
	})
	ada := f.SignedIn(t)
	page := Has(t, ada.Get(path), 200, `name="group.0.members" value="ada" checked`, `name="group.1.members" value="bob">`)
	Lacks(t, page, `value="cyd"`)

	send := func(fields ...string) *httptest.ResponseRecorder {
		return ada.Post(path, append([]string{"form_token", f.FormTokenOf(ada), "quorum", "2", "cli", "0"}, fields...)...)
	}
	Has(t, send("group.0.name", "a", "group.0.need", "x", "group.0.members", "ada", "group.0.members", "bob"), 422, "is not a number")
	Has(t, send("group.0.name", "a", "group.0.name", "b"), 400)
	Has(t, send("group.*.name", "a"), 400)
}
