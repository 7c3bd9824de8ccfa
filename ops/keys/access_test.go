package keys_test

import (
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/ops/keys"
	"chancery/test/fake/fakeencryption"
	"chancery/test/kit/expect"
)

var service = fakeencryption.KeyService(func() []hsmstore.KeyInfo {
	return []hsmstore.KeyInfo{{Name: "release", Purpose: audit.PurposeCode, Algorithm: "P-256", State: hsmstore.KeyUsable}}
})

func withRole(role rbac.Role, key string) admin.Principal {
	return admin.Principal{Kind: admin.ByServiceAccount, Assignments: []rbac.Assignment{{Role: role, Key: key}}}
}

func TestKeyOutsideTheRoleSeemsNotToExist(t *testing.T) {
	for key, visible := range map[string]bool{"release": true, "other": false} {
		by := withRole(rbac.CryptoOfficer, key)

		_, err := service.FindFor(t.Context(), by, "release")
		expect.Equal(t, "FindFor hides the key from a role for "+key, refusal.Is(err, refusal.NoSuchItem), !visible)

		_, found := service.ClusterKey(by, "release")
		expect.Equal(t, "ClusterKey finds the key for a role for "+key, found, visible)
	}
}

func TestAnyOfThePermissionsSuffices(t *testing.T) {
	signer := withRole(rbac.Signer, "release")

	_, err := service.FindWith(t.Context(), signer, "release", rbac.ReadKeys, rbac.SignDocuments)
	expect.ErrorIs(t, "FindWith(read or sign)", err, nil)

	_, err = service.FindWith(t.Context(), signer, "release", rbac.ManageKeys)
	expect.Error(t, "FindWith(manage)", err, "there is no key")
}

func TestRoleForOneVersionReadsOnlyThatVersion(t *testing.T) {
	k := keys.Key{Name: "release", Versions: []keys.Version{{ClusterKey: "release"}, {ClusterKey: "release.v2"}}}
	for key, want := range map[string]int{"release": 2, "release.v2": 1, "other": 0} {
		expect.Equal(t, "versions for a role for "+key, len(k.ReadableVersions(withRole(rbac.CryptoOfficer, key))), want)
	}
}
