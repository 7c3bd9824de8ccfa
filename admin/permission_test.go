package admin_test

import (
	"errors"
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
)

func TestRequireNamesTheMissingPermission(t *testing.T) {
	p := admin.Principal{Kind: admin.ByOfficer, Assignments: []rbac.Assignment{{Role: rbac.RegistrationOfficer, Issuer: "issuing"}}}
	if err := p.Require(rbac.RevokeCertificates, rbac.Resource{Issuer: "issuing"}); err != nil {
		t.Errorf("Require(own issuer) = %v, want nil", err)
	}

	err := p.Require(rbac.RevokeCertificates, rbac.Resource{Issuer: "other"})
	if denied, ok := errors.AsType[*admin.PermissionError](err); !ok || denied.Needs != rbac.RevokeCertificates {
		t.Errorf("Require(other issuer) = %v, want a PermissionError for %s", err, rbac.RevokeCertificates)
	}
}

func TestSingleSignOnCannotRequestApproval(t *testing.T) {
	for kind, allowed := range map[admin.PrincipalKind]bool{admin.ByOfficer: true, admin.ByServiceAccount: true, admin.ByOIDC: false} {
		if err := (admin.Principal{Kind: kind}).RequireRequester(); (err == nil) != allowed {
			t.Errorf("RequireRequester(%s) = %v, want allowed: %t", kind, err, allowed)
		}
	}
}
