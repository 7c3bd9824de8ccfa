package web

import (
	"cmp"

	"chancery/feature"
)

// ofFeature is a handler set whose routes belong to a feature.
type ofFeature struct {
	name     feature.Name
	handlers Handlers
}

// Of returns a handler set whose routes are served only while a feature is on.
func Of(name feature.Name, handlers Handlers) Handlers {
	return ofFeature{name: name, handlers: handlers}
}

// Routes implements [Handlers].
func (f ofFeature) Routes(site Site) []Route {
	routes := f.handlers.Routes(site)
	for i := range routes {
		routes[i].feature = cmp.Or(routes[i].feature, f.name)
	}
	return routes
}

// unwrapped returns the struct that has a handler set's dependencies.
func unwrapped(handlers Handlers) Handlers {
	if f, ok := handlers.(ofFeature); ok {
		return f.handlers
	}
	return handlers
}

// refusalOf returns what the HTTP server answers in place of a route whose feature is off, or nil if the route is served. No code of the
// feature runs for such a request: the caller is not authenticated, and the body is not read.
func (s *Server) refusalOf(r Route) error {
	if r.evenIfOff {
		return nil
	}
	return s.cfg.Features.Require(r.feature)
}
