package upgrade

import (
	"fmt"
	"testing"

	"chancery/admin/quorum"
	"chancery/dbstore/preupgrade"
	"chancery/test/kit/expect"
)

func TestAccountsOfTheAdminTokenAreNamed(t *testing.T) {
	withAccounts := func(c *check) {
		c.Accounts = []preupgrade.Account{
			{Name: "adopted", Owner: quorum.AdminToken, Transferred: true},
			{Name: "personal", Owner: "officer:ada"},
			{Name: "shop", Owner: quorum.AdminToken},
		}
	}
	expect.Contains(t, "the plan", fmt.Sprint(stepsOf(300, withAccounts)), "stop with the admin token: shop. Transfer")

	plan := stepsOf(300, func(c *check) {
		withAccounts(c)
		c.users.Base.Officers = []quorum.Officer{{Name: "alice", Passkeys: []quorum.Passkey{{}}}}
	})
	expect.Lacks(t, "the plan for a token that a passkey has stopped", fmt.Sprint(plan), "admin token")
}
