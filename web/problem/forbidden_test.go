package problem

import (
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

func TestRefusalRecommendsNoRoleThatTheCallerHas(t *testing.T) {
	account := admin.Principal{Kind: admin.ByServiceAccount, Name: "ci", Assignments: []rbac.Assignment{{Role: rbac.Administrator}}}

	expect.Contains(t, "the refusal of a barred permission", forbidden(account, rbac.ManageServiceAccounts).Detail, "whatever its roles")
	expect.Contains(t, "the refusal of a missing permission", forbidden(account, rbac.SignDocuments).Detail, "roles that have it: ")
}
