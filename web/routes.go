package web

import (
	"net/http"
	"strings"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/templates"
)

// Listener is one of the listeners, or several.
type Listener int

const (
	ListenerHTTPS Listener = 1 << iota
	ListenerHTTP
	ListenerAdmin // client certificates only
)

func (d Listener) String() string {
	switch d {
	case ListenerHTTPS:
		return "https"
	case ListenerAdmin:
		return "admin"
	}
	return "http"
}

// anyMethod marks a route whose handler examines the method itself.
const anyMethod = "*"

// standardMethods reach the handler of a route with [anyMethod]. The router answers 405 to other methods, unless the route names them.
// Echo's Any would pass on every method.
var standardMethods = []string{
	http.MethodConnect, http.MethodDelete, http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPatch, http.MethodPost,
	http.MethodPut, http.MethodTrace, "PROPFIND", "REPORT",
}

// Route is one line of the table.
type Route struct {
	op          api.Operation
	moreMethods []string // with anyMethod: the methods that HTTP does not define
	listeners   Listener
	handle      Handler
	basic       bool
	feature     feature.Name // "": every CA has it
	evenIfOff   bool
}

// Get returns a route for GET and HEAD on the HTTPS listener. The HTTP server calls h only for a requester who has the permission on at
// least one resource; if it can be limited, h checks it again with [Require].
func Get(path string, needs rbac.Permission, h Handler) Route {
	return Custom(api.Get[api.Raw](path, needs).Operation, h)
}

// Post is like [Get], for POST.
func Post(path string, needs rbac.Permission, h Handler) Route {
	return Custom(api.Post[api.Raw, api.Raw](path, needs).Operation, h)
}

// At serves the route on these listeners instead.
func (r Route) At(listeners Listener) Route {
	r.listeners = listeners
	return r
}

// WithBasic lets the route also take a token as the password of Basic authentication (RFC 7617), with any user name.
func (r Route) WithBasic() Route {
	r.basic = true
	return r
}

// Requiring runs check before the request's body is read, and answers with its error if it returns one.
func (r Route) Requiring(check func(Context) error) Route {
	handle := r.handle
	r.handle = func(c Context) error {
		if err := check(c); err != nil {
			return err
		}
		return handle(c)
	}
	return r
}

// Of makes the route belong to a feature, in a handler set that every CA has.
func (r Route) Of(name feature.Name) Route {
	r.feature = name
	return r
}

// EvenIfOff keeps the route while its feature is off. It is for revoking what the feature has issued, and for finding what to revoke.
func (r Route) EvenIfOff() Route {
	r.evenIfOff = true
	return r
}

// routeTable joins the routes of the HTTP server and its handler sets; openapi.yaml describes the same routes.
func (s *Server) routeTable(handlers []Handlers) []Route {
	table := s.ownRoutes()
	for _, f := range handlers {
		table = append(table, f.Routes(s.site)...)
	}

	for i := range table { // the whole API is on the admin listener too
		if r := &table[i]; r.listeners&ListenerHTTPS != 0 &&
			(strings.HasPrefix(r.op.Path, "/api/v1/") || strings.HasPrefix(r.op.Path, "/ledger/") ||
				strings.HasPrefix(r.op.Path, SignServerPrefix) || r.op.Path == "/healthz" || r.op.Path == "/readyz") {
			r.listeners |= ListenerAdmin
		}
	}

	return table
}

// ownRoutes returns the routes that every HTTP server has, whatever its handler sets.
func (s *Server) ownRoutes() []Route {
	return []Route{
		Query(api.ShowCaller, s.whoami),
		Custom(api.OpenAPI.Operation, s.openAPI),
		Get("/healthz", api.Public, s.healthz).At(ListenerHTTPS | ListenerHTTP),
		Custom(api.Readiness.Operation, s.readyz),
		Get("/problems", api.Public, s.problemIndex).At(s.site.PageListeners()),
		Get("/problems/{slug}", api.Public, s.problemPage).At(s.site.PageListeners()),
		Get(templates.CSSPath, api.Public, s.css).At(s.site.PageListeners()),
	}
}

// echoPath writes the path as echo expects it: {x} is :x, and everything below a {path} is one route.
func (r Route) echoPath() string {
	return strings.NewReplacer("{path}", "*", "{", ":", "}", "").Replace(r.op.Path)
}

// RouteInfo describes a route for those who compare or document them.
type RouteInfo struct {
	api.Operation // its method is "*" if the handler examines the method

	HTTPS     bool         // on the HTTPS listener
	HTTP      bool         // on the HTTP listener
	Admin     bool         // on the admin listener
	Feature   feature.Name // the feature that the route belongs to, or ""
	EvenIfOff bool         // the route is served while its feature is off
	Public    bool
}

// Routes lists every route that the listeners serve.
func (s *Server) Routes() []RouteInfo {
	var out []RouteInfo
	for _, r := range s.routes {
		if s.refusalOf(r) != nil {
			continue
		}

		out = append(out, RouteInfo{
			Operation: r.op,
			HTTPS:     r.listeners&ListenerHTTPS != 0,
			HTTP:      r.listeners&ListenerHTTP != 0,
			Admin:     r.listeners&ListenerAdmin != 0,
			Feature:   r.feature,
			EvenIfOff: r.evenIfOff,
			Public:    r.op.Permission == api.Public,
		})
	}

	return out
}

// SignServerPrefix is where clients of Keyfactor's SignServer, like jsign, find what they know.
const SignServerPrefix = "/signserver/"
