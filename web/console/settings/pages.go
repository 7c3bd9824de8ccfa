// Package settings is the console's read-only view of the running server: its effective configuration, and a test of each
// notification target.
package settings

import (
	"embed"

	"chancery/api/rbac"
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
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/settings", Permission: rbac.ReadSettings, Get: h.settings},
			{Path: "/console/settings/notices/{target}/test", Permission: rbac.TestNotifications, Post: h.testNotification},
		},
		Menu: []kit.MenuItem{{
			Page: "settings", Text: "nav.settings", Icon: "settings", Shortcut: "t",
			AnyOf: []rbac.Permission{rbac.ReadSettings}, To: urls.Settings.Page(),
		}},
	}
}
