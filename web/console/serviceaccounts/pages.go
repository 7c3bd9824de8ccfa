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

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Drafts *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/machines", Permission: rbac.ReadServiceAccounts, Get: h.list},
			{
				Path: "/console/machines/new", Permission: rbac.ManageServiceAccounts, StepUp: true,
				Get: h.newServiceAccountPage, Post: h.newServiceAccount, Fields: officers.RoleFields("name", "days", "token_days"),
				Lists: officers.RoleLists(),
			},
			{
				Path: "/console/machines/{id}/rotate", Permission: rbac.ManageServiceAccounts, StepUp: true,
				Get: h.rotatePage, Post: h.rotate, Fields: []string{"overlap", "token_days", "token_digest", "reason"},
			},
			h.adoptForm().Route(),
			h.revokeForm().Route(),
			{
				Path: "/console/machines/revoke", Permission: rbac.ManageServiceAccounts, Keeps: urls.KeepTicked, StepUp: true,
				Get: h.revokeMany, Post: h.revokeMany, Fields: []string{"reason"},
			},
		},
		Menu: []kit.MenuItem{{
			Page: "machines", Text: "nav.machines", Icon: "machine", Shortcut: "r",
			AnyOf: []rbac.Permission{rbac.ReadServiceAccounts}, To: urls.ServiceAccounts.List(),
		}},
		Unlisted: []kit.MenuItem{
			{
				Text: "newmachine.title", IsAction: true, AnyOf: []rbac.Permission{rbac.ManageServiceAccounts},
				To: urls.ServiceAccounts.New(),
			},
		},
		FindByName: h.findByName,
	}
}
