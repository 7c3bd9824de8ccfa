package upgrade

import (
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/ops/admintoken"
)

// adminToken announces the expiry of an admin token that still works, and names what stops with it.
func (c *check) adminToken() {
	users := c.users.Current()
	if admintoken.HasPasskey(users) {
		return
	}

	add(&c.Before, true, "The admin token expires %d days after the upgrade, with the invitations, external account keys and renewal "+
		"chains that chancery trace admin-token lists. Give scripts that use it a service account; "+
		"see docs/operating/users.md#the-admin-token", admintoken.UpgradePeriod/(24*time.Hour))

	var names []string
	for _, a := range c.Accounts {
		if a.Owner == quorum.AdminToken && !a.Transferred {
			names = append(names, a.Name)
		}
	}
	add(&c.After, len(names) > 0, "These service accounts stop with the admin token: %s. Transfer each with "+
		"chancery service-account adopt NAME", strings.Join(slices.Compact(names), ", "))

	const addAdministrator = "Add an administrator who does not vote, with " +
		"chancery people add NAME --public-key FILE --role administrator. "
	isNeeded := !admin.SelfSufficient(users)
	add(&c.After, isNeeded, addAdministrator+"The admin token cannot expire until then")
	add(&c.After, !isNeeded && len(admin.Indispensable(users)) > 0,
		addAdministrator+"Without the admin token, one lost key would otherwise block all approvals")
	add(&c.After, true, "Once nothing depends on the admin token, run %s", admintoken.RevokeCommand)
}
