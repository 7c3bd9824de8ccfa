package health_test

import (
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/ops/admintoken"
	"chancery/ops/health"
	"chancery/test/kit/expect"
)

func TestAdminTokenFindingNamesTheNextStep(t *testing.T) {
	f := sound(day)
	finding := func() (text, remedy string) {
		for _, one := range f.report().Findings {
			if one.Kind == health.AdminTokenWorks {
				return one.Text.String(), one.Remedy.String()
			}
		}
		return "", ""
	}

	text, _ := finding()
	expect.Equal(t, "the finding for a token that has stopped", text, "")

	f.AdminToken = admintoken.State{Works: true, Expires: f.Now.Add(day), Needed: true}
	_, remedy := finding()
	expect.Contains(t, "the remedy while the token is needed", remedy, "--role administrator")

	f.AdminToken.Needed = false
	shop := serviceAccount(f, "shop", day, year)
	shop.Owner = quorum.AdminToken
	shop.Roles = []rbac.Assignment{{Role: rbac.Signer}}
	text, remedy = finding()
	expect.Contains(t, "the finding with a service account", text, "unless you transfer them: shop")
	expect.Equal(t, "its remedy", remedy, "chancery service-account adopt shop")

	shop.Adopted = f.Now
	text, remedy = finding()
	expect.Lacks(t, "the finding after the transfer", text, "shop")
	expect.Equal(t, "its remedy", remedy, "chancery service-account revoke admin-token")
}
