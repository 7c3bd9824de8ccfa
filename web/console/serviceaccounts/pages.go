// Package serviceaccounts is the console's list of programs with API access, where tokens are created and access is revoked. A token
// is shown only in the response that creates it.
package serviceaccounts

import (
	"context"
	"embed"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/feature/connect"
	"chancery/hsmstore"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/officers"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, officers.Bundle)

// Registry is where programs get and lose access; *admin.Machines is one. Errors:
// *refusal.Error, and the sentinels of audit.
type Registry interface {
	List(ctx context.Context) ([]admin.Machine, error)
	// NewRenewableToken and RotateToken make a token, which is shown only once.
	NewRenewableToken(
		ctx context.Context, by admin.Principal, name string, roles []rbac.Assignment, lifetime, tokenLife time.Duration,
	) (token string, m admin.Machine, err error)
	RotateToken(ctx context.Context, by admin.Principal, id string, how admin.Rotation) (token string, m admin.Machine, err error)
	// Revoke ends an account's access at once, and EndOverlap that of its replaced credential.
	Revoke(ctx context.Context, by admin.Principal, id, reason string) error
	EndOverlap(ctx context.Context, by admin.Principal, id, reason string) error
}

// Pages is this face of the console.
type Pages struct {
	Machines Registry
	Keys     func() []hsmstore.KeyInfo
	Scopes   *officers.Scopes
	Drafts   *approvals.Drafts
	Offers   connect.Offers // their lines are shown to a new account with the same roles
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/machines", Permission: rbac.ReadMachines, Get: pg.list},
			{
				Path: "/console/machines/new", Permission: rbac.ManageMachines, StepUp: true,
				Get: pg.newMachinePage, Post: pg.newMachine, Fields: officers.RoleFields("name", "days", "token_days"),
				Lists: officers.RoleLists(),
			},
			{
				Path: "/console/machines/{id}/rotate", Permission: rbac.ManageMachines, StepUp: true,
				Get: pg.rotatePage, Post: pg.rotate, Fields: []string{"overlap", "token_days", "token_digest", "reason"},
			},
			pg.adoptForm().Route(),
			pg.revokeForm().Route(),
			{
				Path: "/console/machines/revoke", Permission: rbac.ManageMachines, Keeps: urls.KeepTicked, StepUp: true,
				Get: pg.revokeMany, Post: pg.revokeMany, Fields: []string{"reason"},
			},
		},
		Menu: []kit.MenuItem{{
			Page: "machines", Text: "nav.machines", Icon: "machine", Shortcut: "r",
			AnyOf: []rbac.Permission{rbac.ReadMachines}, To: urls.Machines.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "newmachine.title", AnyOf: []rbac.Permission{rbac.ManageMachines}, To: urls.Machines.New()},
		},
		FindByName: pg.findByName,
	}
}
