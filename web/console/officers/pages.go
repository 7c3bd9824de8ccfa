// Package officers is the console's view of the user list: officers, roles, quorum, groups and invitations. No page changes the user list;
// each drafts a request for its successor, which the current officers must approve.
package officers

import (
	"embed"

	"chancery/api/rbac"
	"chancery/web/console/approvals"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

// Bundle has the templates and texts of this folder, some of which other handlers use.
var Bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Ledger *auditlog.Reader
	Drafts *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: Bundle,
		Routes: []kit.Route{
			{Path: "/console/officers", Permission: rbac.ReadOfficers, Get: h.userListPage},
			{Path: "/console/officers/export", Permission: rbac.ReadOfficers, NoReturn: true, Get: h.export},
			{
				Path: "/console/officers/invite", Permission: rbac.ManageOfficers, StepUp: true,
				Get: h.invitePage, Post: h.invite, Fields: RoleFields("name"), Lists: RoleLists(),
			},
			h.withdrawForm().Route(),
			{Path: "/console/officers/accept", Permission: rbac.Propose, Post: h.acceptEnrolment, Fields: []string{"id", "reason"}},
			{Path: "/console/officers/remove", Permission: rbac.Propose, Post: h.removeOfficer, Fields: []string{"name", "reason"}},
			{
				Path: "/console/officers/roles", Permission: rbac.Propose, NoReturn: true,
				Get: h.rolesPage, Post: h.changeRoles, Fields: RoleFields("name", "reason"), Lists: RoleLists(),
			},
			{
				Path: "/console/officers/quorum", Permission: rbac.Propose,
				Get: h.quorumPage, Post: h.changeQuorum, Fields: quorumFields, Lists: []string{"group.*.members"},
			},
		},
		Menu: []kit.MenuItem{{
			Page: "officers", Text: "nav.officers", Icon: "people", Shortcut: "o",
			AnyOf: []rbac.Permission{rbac.ReadOfficers}, To: urls.Officers.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "invite.title", IsAction: true, AnyOf: []rbac.Permission{rbac.ManageOfficers}, To: urls.Officers.Invite()},
			{Text: "quorum.title", IsAction: true, AnyOf: []rbac.Permission{rbac.Propose}, To: urls.Officers.Quorum()},
		},
		FindByName: h.findByName,
	}
}
