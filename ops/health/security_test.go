package health_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/healthcheck"
	"chancery/ops/health"
	"chancery/test/kit/expect"
)

func TestSecretsOnTheMachineAreAWeakness(t *testing.T) {
	f := sound(year)
	expect.Equal(t, "the summary without secrets", f.report().Summary[healthcheck.Security], "no weakness was found")

	f.Exposure.Secrets = "/var/lib/chancery-secrets"
	r := f.report()
	expect.Equal(t, "the state of security", r.State(healthcheck.Security), healthcheck.Warning)
	expect.Equal(t, "the summary", r.Summary[healthcheck.Security], "weaknesses: 1")
	expect.Contains(t, "the remedy", r.Weaknesses()[0].Remedy, " /var/lib/chancery-secrets /mnt")
	expect.Equal(t, "what anonymous callers learn", len(r.Public()), 0)

	f.Exposure.Secrets = "/mnt/chancery-secrets"
	expect.Contains(t, "the remedy once they have been moved", f.report().Weaknesses()[0].Remedy, "sudo umount /mnt")
}

func TestUserWhoseLossWouldLockTheCAIsAWeakness(t *testing.T) {
	usersOf := func(roles ...rbac.Role) quorum.UserList {
		users := quorum.UserList{Version: 1, Quorum: 2}
		for i, role := range roles {
			users.Officers = append(users.Officers,
				quorum.Officer{Name: fmt.Sprint("user", i), SPKI: []byte{byte(i)}, Roles: []rbac.Assignment{{Role: role}}})
		}
		return users
	}

	const officer, administrator = rbac.CryptoOfficer, rbac.Administrator
	for _, c := range []struct {
		name     string
		users    quorum.UserList
		wantRole rbac.Role // "": no weakness
	}{
		{"three officers", usersOf(officer, officer, officer), administrator},
		{"two officers and an administrator", usersOf(officer, officer, administrator), officer},
		{"three officers and an administrator", usersOf(officer, officer, officer, administrator), ""},
		{"four officers", usersOf(officer, officer, officer, officer), ""},
	} {
		f := sound(year)
		f.Users = c.users

		var role string
		for _, weakness := range f.report().Weaknesses() {
			_, role, _ = strings.Cut(weakness.Remedy, "--role ")
		}
		expect.Equal(t, "the role to add to "+c.name, rbac.Role(role), c.wantRole)
	}
}

func TestFeaturesThatNobodyChoseAreAWeakness(t *testing.T) {
	f := sound(year)
	f.Begun = f.Now
	f.Use = health.Use{Used: []feature.Name{feature.ACME}, Unused: []feature.Name{feature.Vault}}

	chosen := f.report().Status()
	expect.Equal(t, "the findings and notes of a new CA that lists its features", len(chosen.Findings)+len(chosen.Notes), 0)

	f.Exposure.UnlistedFile = "/etc/chancery/chancery.yaml"
	found := f.report().Weaknesses()
	expect.Equal(t, "the number of weaknesses", len(found), 1)
	expect.Contains(t, "the remedy", found[0].Remedy, "sudo sed -i '$a features: [acme]' /etc/chancery/chancery.yaml")
}

func TestSoftHSMIsNamedButNoFinding(t *testing.T) {
	f := sound(year)
	f.HSMs[0].Model = "SoftHSM project SoftHSM v2 2.6"

	r := f.report()
	expect.Equal(t, "the state of security", r.State(healthcheck.Security), healthcheck.OK)
	expect.Contains(t, "the summary", r.Summary[healthcheck.Security], "SoftHSM stores its keys in ordinary files")
}
