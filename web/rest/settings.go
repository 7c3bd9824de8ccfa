package rest

import (
	"context"

	"chancery/api"
	"chancery/web"
	"chancery/web/problem"
)

// Node is the running server.
type Node interface {
	// Settings returns the configuration in force, without secrets.
	Settings() api.Settings
	// TestNotification sends a test notification to a target, if the configuration has it.
	TestNotification(ctx context.Context, target string) (known bool, err error)
}

// Health reports the health of this node.
type Health interface {
	Status(ctx context.Context) api.Status
}

// NodeHandlers has the routes for the node's health and settings.
type NodeHandlers struct {
	Node   Node
	Health Health
}

// Routes implements [web.Handlers].
func (s *NodeHandlers) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Query(api.ShowStatus, s.status),
		web.Query(api.ShowSettings, s.settings),
		web.Action(api.TestNotification, s.testNotification),
	}
}

func (s *NodeHandlers) settings(_ context.Context, _ web.Context) (api.Settings, error) {
	return s.Node.Settings(), nil
}

// status handles [api.ShowStatus]. It answers 200 whatever is broken.
func (s *NodeHandlers) status(ctx context.Context, _ web.Context) (api.Status, error) {
	return s.Health.Status(ctx), nil
}

func (s *NodeHandlers) testNotification(ctx context.Context, c web.Context, _ api.Empty) (api.Delivery, error) {
	known, err := s.Node.TestNotification(ctx, c.Param("target"))
	switch {
	case !known:
		return api.Delivery{}, problem.New(problem.NotFound, "the configuration has no such notification target; see notices.targets")
	case err != nil:
		return api.Delivery{Problem: err.Error()}, nil
	}

	return api.Delivery{Delivered: true}, nil
}
