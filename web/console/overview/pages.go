// Package overview is the console's start page, which lists what needs attention, and the welcome page with the lines for ACME
// clients. Users see here only what they may see on the other pages.
package overview

import (
	"embed"
	"sync"

	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, certificates.Bundle)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core

	taken sync.Map // the first steps that are known to be done, by name
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/{$}", Permission: kit.SignedIn, Get: h.dashboard},
			{Path: "/console/live", Permission: kit.SignedIn, Polled: true, Get: h.dashboardLive},
			{Path: "/console/checklist/dismiss", Permission: kit.SignedIn, Post: h.dismissChecklist},
			{Path: "/console/welcome", Permission: kit.SignedIn, Get: h.welcome},
		},
		Menu: []kit.MenuItem{{
			Page: "dashboard", Text: "nav.dashboard", Icon: "home", Shortcut: "h",
			Unless: onlySigns, To: urls.Overview.Page(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "welcome.title", IsAction: true, To: urls.Overview.Welcome()},
		},
	}
}
