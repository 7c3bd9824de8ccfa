// Package serviceaccounts is the console's list of programs with API access, where tokens are created and access is revoked. A token
// is shown only in the response that creates it.
package serviceaccounts

import (
	"embed"

	"chancery/api/rbac"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/officers"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, officers.Bundle)

// Pages holds the console handlers of this package.
type Pages struct {
	*services.Core
	Drafts *approvals.Drafts
}

// Table returns what these handlers add to the console.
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
