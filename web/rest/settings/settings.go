// Package settings serves the routes that show health and the configuration in force, and send test notices.
package settings

import (
	"context"
	"net/http"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/web"
)

// Face holds what these routes need.
type Face struct {
	// TestNotice sends a test notice to a target of the configuration, if it is known there.
	TestNotice func(ctx context.Context, target string) (known bool, err error)
	// Settings are what the server runs with, without secrets.
	Settings func() api.Settings
	// Status is the health of this node.
	Status func(ctx context.Context) api.Status
}

// Routes implements [web.Face].
func (s *Face) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Get("/api/v1/status", rbac.ReadSettings, s.status),
		web.Get("/api/v1/settings", rbac.ReadSettings, s.settings),
		web.Post("/api/v1/notices/{target}/test", rbac.TestNotices, s.testNotice),
	}
}

// settings handles GET /api/v1/settings.
func (s *Face) settings(c web.Context) error {
	return web.WriteJSON(c, http.StatusOK, s.Settings())
}

// status handles GET /api/v1/status. It answers 200 whatever is broken.
func (s *Face) status(c web.Context) error {
	return web.WriteJSON(c, http.StatusOK, s.Status(c.Request().Context()))
}
