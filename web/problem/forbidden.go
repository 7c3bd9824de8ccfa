package problem

import (
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/logins"
	"chancery/api/rbac"
	"chancery/internal/plaintext"
)

// forbidden tells an authenticated caller how to get a permission that it lacks.
func forbidden(p admin.Principal, needs rbac.Permission) *Problem {
	if p.NeedsPasskey(needs) {
		return New(Forbidden, "with single sign-on you cannot submit requests, vote or grant access, whatever your roles; "+
			"log in with a passkey, or ask an administrator to invite you: chancery people invite NAME")
	}

	atConsole := p
	atConsole.Login = ""
	atConsole.Stale = false

	if !p.MaySome(needs) && atConsole.MaySome(needs) {
		if needs == rbac.Vote {
			return New(Forbidden, "a command-line login cannot vote; vote in the console, or with a CLI key")
		}
		return New(Forbidden,
			"granting and revoking access needs a login from the last %.0f minutes; run chancery login", logins.FreshTime.Minutes())
	}

	hasRole := slices.ContainsFunc(p.Assignments, func(a rbac.Assignment) bool { return a.AllowsAny(needs) })
	if hasRole && !p.MaySome(needs) {
		return New(Forbidden, "%s lacks the permission %s here; this kind of credential never has it, whatever its roles; "+
			"ask a user who has the permission", p.Requester(), needs)
	}

	var roles []string
	for _, r := range needs.Roles() {
		roles = append(roles, plaintext.Roles([]string{string(r)}))
	}

	return New(Forbidden, "%s lacks the permission %s here; roles that have it: %s",
		p.Requester(), needs, strings.Join(roles, ", "))
}
