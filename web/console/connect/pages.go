// Package connect is the console's single entry point for everything that gets certificates or uses a key: a tile for each use, its form,
// the page with the setup commands, and the list of what is connected.
package connect

import (
	"embed"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/web/console/approvals"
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
	Drafts *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{
				Path: "/console/connect", Permission: rbac.Propose, Feature: h.Features.Offering(h.firstTemplate().Use),
				Get: h.formPage, Post: h.review, MaxForm: kit.LongForm, Fields: formFields,
			},
			{
				Path: "/console/connect/ask", Permission: rbac.Propose,
				Post: h.submit, MaxForm: kit.LongForm, Fields: approvals.SubmitFields,
			},
			{Path: "/console/connect/{id}", Permission: rbac.Propose, PartsPolled: true, Get: h.setup},
			{Path: "/console/connect/{id}/arrival", Permission: rbac.Propose, NoReturn: true, PartsPolled: true, Get: h.arrival},
			h.disconnectForm().Route(),
			{Path: "/console/connect/{id}/saved", Permission: rbac.Propose, Post: h.saved},
		},
		Menu: []kit.MenuItem{{
			Page: "connect", Text: "nav.connect", Icon: "plug", Shortcut: "n",
			AnyOf: []rbac.Permission{rbac.Propose}, To: urls.Connect.New("", ""),
		}},
		Unlisted:  h.actions(),
		Reporters: map[string]kit.Reporter{admin.ConnectProgram: report},
	}
}
