package rbac_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

func TestEachRoleHasExactlyItsPermissions(t *testing.T) {
	const (
		reading = "approvals.assigned.read approvals.read backups.read certificates.read hsm.read keys.read ledger.read " +
			"machines.read officers.read policies.read settings.read"
		deciding = reading + " approvals.cancel approvals.propose approvals.vote machines.manage notices.test policies.write"
	)
	want := map[rbac.Role]string{
		rbac.Administrator:       deciding + " ledger.erase officers.manage",
		rbac.CryptoOfficer:       deciding + " backups.manage hsm.manage keys.manage",
		rbac.KeyManager:          "backups.manage backups.read hsm.manage hsm.read keys.manage keys.read",
		rbac.RegistrationOfficer: "certificates.enrol certificates.issue certificates.read certificates.revoke policies.read",
		rbac.Enroller:            "certificates.enrol",
		rbac.Signer:              "documents.sign",
		rbac.Approver:            "approvals.assigned.read approvals.vote",
		rbac.Encrypter:           "data.seal",
		rbac.Decrypter:           "data.open",
		rbac.Auditor:             reading,
	}

	for _, role := range rbac.Roles {
		var got []string
		for _, p := range append(rbac.Permissions(), "unknown") {
			if (rbac.Assignment{Role: role}).Allows(p, rbac.Resource{}) {
				got = append(got, string(p))
			}
		}
		expect.Equal(t, "the permissions of "+string(role), got, slices.Sorted(strings.FieldsSeq(want[role])))
	}
}

func TestLimitedRoleAppliesOnlyWithinItsLimits(t *testing.T) {
	registrar := rbac.Assignment{Role: rbac.RegistrationOfficer, Issuer: "lab", Profile: "web"}
	custodian := rbac.Assignment{Role: rbac.CryptoOfficer, Key: "release"}

	for _, c := range []struct {
		role       rbac.Assignment
		permission rbac.Permission
		on         rbac.Resource
		want       bool
	}{
		{registrar, rbac.IssueCertificates, rbac.Resource{Issuer: "lab", Profile: "web"}, true},
		{registrar, rbac.IssueCertificates, rbac.Resource{Issuer: "root", Profile: "web"}, false},
		{registrar, rbac.IssueCertificates, rbac.Resource{Issuer: "lab", Profile: "code"}, false},
		{registrar, rbac.IssueCertificates, rbac.Resource{}, false},
		{custodian, rbac.ManageKeys, rbac.Resource{Key: "release"}, true},
		{custodian, rbac.ManageKeys, rbac.Resource{Key: "release-2"}, false},
		{custodian, rbac.Vote, rbac.Resource{Key: "release"}, false},
	} {
		expect.Equal(t, fmt.Sprintf("%s: Allows(%s, %+v)", c.role, c.permission, c.on), c.role.Allows(c.permission, c.on), c.want)
	}
}

func TestEveryAssignmentOfAUserIsChecked(t *testing.T) {
	for second, reason := range map[rbac.Assignment]string{
		{Role: rbac.Signer, Key: "a"}:    "",
		{Role: rbac.Signer, Key: "a,b"}:  "a limit is the name",
		{Role: rbac.Signer, Issuer: "a"}: "no permission that can be limited",
		{Role: "superuser"}:              "there is no role",
		{Role: rbac.Enroller}:            "listed twice",
		{Role: rbac.Auditor}:             "no other role",
	} {
		expect.Outcome(t, second.String(), rbac.CheckAssignments([]rbac.Assignment{{Role: rbac.Enroller}, second}), reason)
	}
}
