package web

import (
	"cmp"

	"chancery/feature"
)

// ofFeature is a handler set whose routes belong to a feature.
type ofFeature struct {
	name feature.Name
	face Face
}

// Of returns a handler set whose routes are served only while a feature is on.
func Of(name feature.Name, face Face) Face { return ofFeature{name: name, face: face} }

// Routes implements [Face].
func (f ofFeature) Routes(site Site) []Route {
	routes := f.face.Routes(site)
	for i := range routes {
		routes[i].feature = cmp.Or(routes[i].feature, f.name)
	}
	return routes
}

// unwrapped returns the struct that has a handler set's dependencies.
func unwrapped(face Face) Face {
	if f, ok := face.(ofFeature); ok {
		return f.face
	}
	return face
}

// refusalOf returns what the HTTP server answers in place of a route whose feature is off, or nil if the route is served. No code of the
// feature runs for such a request: the caller is not authenticated, and the body is not read.
func (s *Server) refusalOf(r Route) error {
	if r.evenIfOff {
		return nil
	}
	return s.cfg.Features.Require(r.feature)
}
