// Package settings serves the routes that show health and the configuration in force, and send test notices.
package settings

import (
	"context"

	"chancery/api"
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
		web.Query(api.ShowStatus, s.status),
		web.Query(api.ShowSettings, s.settings),
		web.Action(api.TestNotification, s.testNotice),
	}
}

func (s *Face) settings(_ context.Context, _ web.Context) (api.Settings, error) {
	return s.Settings(), nil
}

// status handles [api.ShowStatus]. It answers 200 whatever is broken.
func (s *Face) status(ctx context.Context, _ web.Context) (api.Status, error) {
	return s.Status(ctx), nil
}
