// Package backups is the console's view of key backups: which recipient token has which keys, which keys no backup has, and
// whether the keys can be restored.
package backups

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

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Ledger *auditlog.Reader
	Drafts *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/backups", Permission: rbac.ReadBackups, PartsPolled: true, Get: h.list},
			{Path: "/console/backups/{name}/verify", Permission: rbac.ManageBackups, Post: h.verifyBackup},
			{Path: "/console/backups/{name}/manifest", Permission: rbac.ManageBackups, Post: h.downloadManifest},
			{Path: "/console/backups/{name}/confirm", Permission: rbac.ManageBackups, Post: h.confirmVendorBackup},
			{Path: "/console/backups/{name}/ask", Permission: rbac.Propose, Post: h.askBackup, Fields: []string{"reason"}},
			{Path: "/console/backups/{name}/designate", Permission: rbac.Propose, Post: h.designate},
			{Path: "/console/backups/{name}/remove", Permission: rbac.Propose, Post: h.askRemoval},
		},
		Menu: []kit.MenuItem{{
			Page: "backups", Text: "nav.backups", Icon: "box", Shortcut: "b",
			AnyOf: []rbac.Permission{rbac.ReadBackups}, To: urls.Backups.List(),
		}},
	}
}
