package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
)

// ByID returns the principal of a credential that was checked at a login, as it is now. Errors: as for ByToken.
func (m *ServiceAccounts) ByID(ctx context.Context, id string) (Principal, error) {
	one, err := m.Storage.ServiceAccount(ctx, id)
	if errors.Is(err, audit.ErrNotFound) {
		return Principal{}, ErrUnknownServiceAccount
	}
	if err != nil {
		return Principal{}, fmt.Errorf("reading a service account: %w", err)
	}
	return m.principal(ctx, one)
}

// CheckProgramRoles checks the roles that a login policy gives: those that use keys or read, and none that administers.
func CheckProgramRoles(roles []rbac.Assignment) error {
	for _, a := range roles {
		if !slices.Contains(serviceAccountRoles, a.Role) {
			return fmt.Errorf("a program that logs in cannot have the role %s", a.Role)
		}
	}
	if len(roles) > quorum.MaxRoles {
		return fmt.Errorf("name at most %d roles", quorum.MaxRoles)
	}
	return rbac.CheckAssignments(roles)
}

// placeClaims say which pod or job asked. None of them names a person. Sources: the manuals of Kubernetes ("Managing Service Accounts"),
// GitHub Actions ("OpenID Connect reference"), GitLab ("ID tokens") and Nomad ("Workload Identity").
var placeClaims = []string{
	"namespace", "account", "pod", "pod_uid", "node",
	"repository", "workflow_ref", "run_id", "run_attempt", "project_path", "pipeline_id", "job_id", "ref", "sha",
	"nomad_namespace", "nomad_job_id", "nomad_allocation_id", "nomad_task",
}

// Evidence names the pod or job of a workload, as its issuer vouched for it.
func (p Principal) Evidence() (e audit.Evidence) {
	for _, name := range placeClaims {
		if value, there := p.Claims[name]; there {
			e = append(e, audit.Fact{Name: "workload", Value: name + "=" + value})
		}
	}
	return e
}
