// Package auditlog is the console's view of the audit log: decoded entries, search, checkpoints and inclusion proofs. Other handlers show
// the history of a key or HSM through [Reader].
package auditlog

import (
	"embed"

	"chancery/api/rbac"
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
	Ledger *Reader
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: Bundle,
		Routes: []kit.Route{
			{Path: "/console/ledger", Permission: rbac.ReadAuditLog, Get: h.list},
			{Path: "/console/ledger/checkpoint", Permission: rbac.ReadAuditLog, NoReturn: true, Get: h.checkpoint},
			{Path: "/console/ledger/{index}", Permission: rbac.ReadAuditLog, Overlay: kit.SidePanel, Get: h.entry},
			{Path: "/console/ledger/{index}/proof", Permission: rbac.ReadAuditLog, NoReturn: true, Get: h.proof},
			{Path: "/console/ledger/export", Permission: rbac.ReadAuditLog, NoReturn: true, Get: h.export},
			{Path: "/console/ledger/find", Permission: rbac.ReadAuditLog, PartsPolled: true, Get: h.search},
			{Path: "/console/ledger/{index}/proof.json", Permission: rbac.ReadAuditLog, Get: h.bundle},
		},
		Menu: []kit.MenuItem{{
			Page: "ledger", Text: "nav.ledger", Icon: "ledger", Shortcut: "l",
			AnyOf: []rbac.Permission{rbac.ReadAuditLog}, To: urls.Ledger.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "find.title", IsAction: true, AnyOf: []rbac.Permission{rbac.ReadAuditLog}, To: urls.Ledger.Explorer()},
		},
		Topics:   []kit.Topic{{Name: "ledger", Permission: rbac.ReadAuditLog, State: h.Ledger.State}},
		FindByID: h.findByID,
	}
}
