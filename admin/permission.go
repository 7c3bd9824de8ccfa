package admin

import (
	"fmt"

	"chancery/admin/quorum"
	"chancery/api/rbac"
)

// Caller is a principal that asks a service for an operation, with the address that the audit log records for it.
type Caller struct {
	Principal
	Address string
}

// Actor returns how the audit log names the principal as the requester of an operation. It differs from [Principal.Requester] only
// for the admin token, which has had this name since the first release.
func (p Principal) Actor() string {
	if p.Kind == ByAdminToken {
		return "api:" + quorum.AdminToken
	}
	return p.Requester()
}

// PermissionError reports that a principal lacks a permission. The REST API and the console each explain it in their own words.
type PermissionError struct {
	Principal Principal
	Needs     rbac.Permission
}

func (e *PermissionError) Error() string {
	return fmt.Sprintf("%s lacks the permission %s", e.Principal.Requester(), e.Needs)
}

// Require returns a [*PermissionError] unless the principal has a permission on a resource.
func (p Principal) Require(perm rbac.Permission, on rbac.Resource) error {
	if !p.May(perm, on) {
		return &PermissionError{p, perm}
	}
	return nil
}

// RequireRequester guards the requests to officers that need no permission to submit: a certificate, a signature, a large
// revocation. It refuses a user of single sign-on, who could be one of the officers who then vote.
func (p Principal) RequireRequester() error {
	if p.NeedsPasskey(rbac.Propose) {
		return &PermissionError{p, rbac.Propose}
	}
	return nil
}
