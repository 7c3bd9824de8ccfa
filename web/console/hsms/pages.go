// Package hsms is the console's view of the HSM cluster: state, throughput and latency of each HSM; draining, fencing, admitting and
// activating; the self-test; and requests to add or remove an HSM. Adding inspects the token with its PIN, so it needs the permission to
// manage HSMs as well as the permission to submit requests.
package hsms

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
var Bundle = kit.NewBundle(files, auditlog.Bundle)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Activity *Activity // recorded here
	Ledger   *auditlog.Reader
	Drafts   *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: Bundle,
		Routes: []kit.Route{
			{Path: "/console/hsm", Permission: rbac.ReadHSM, Get: h.list},
			{Path: "/console/hsm/live", Permission: rbac.ReadHSM, Polled: true, Get: h.listLive},
			{Path: "/console/hsm/verify", Permission: rbac.ManageHSM, Post: h.verifyKeys},
			{Path: "/console/hsm/add", Permission: rbac.ManageHSM, Get: h.candidates},
			{Path: "/console/hsm/{name}", Permission: rbac.ReadHSM, Get: h.hsmPage},
			{Path: "/console/hsm/{name}/live", Permission: rbac.ReadHSM, Polled: true, Get: h.hsmLive},
			{Path: "/console/hsm/{name}/doctor", Permission: rbac.ManageHSM, Post: h.doctor},
			h.joinRoute(),
			h.hsmActForm("remove").Route(),
			h.hsmActForm("drain").Route(),
			h.hsmActForm("fence").Route(),
			h.hsmActForm("admit").Route(),
			h.hsmActForm("activate").Route(),
			h.hsmActForm("deactivate").Route(),
		},
		Unlisted: []kit.MenuItem{
			{Text: "join.title", IsAction: true, AnyOf: []rbac.Permission{rbac.ManageHSM}, To: urls.HSMs.Add()},
		},
		Menu: []kit.MenuItem{{
			Page: "hsm", Text: "nav.hsm", Icon: "hsm", Shortcut: "m",
			AnyOf: []rbac.Permission{rbac.ReadHSM}, To: urls.HSMs.List(),
		}},
		Topics:     []kit.Topic{{Name: "hsm", Permission: rbac.ReadHSM, State: h.pollCluster}},
		FindByName: h.findByName,
	}
}
