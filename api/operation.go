package api

import (
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"chancery/api/rbac"
)

// An operation needs one of these in place of a permission if any caller may use it.
const (
	Public        rbac.Permission = "public"
	Authenticated rbac.Permission = "somebody" // any authenticated caller, whatever their roles
)

// Operation is what the server, its clients and the OpenAPI document know about one route.
type Operation struct {
	Method     string
	Path       string          // as in OpenAPI: /api/v1/keys/{name}
	Permission rbac.Permission // the permission that the caller needs on at least one resource
	Options    Option
	MaxBody    int64 // of the request, in bytes; 0: the server's default

	Request, Response reflect.Type // of the bodies
}

// Option is a set of ways in which an operation differs from most.
type Option int

// The options.
const (
	// Created is for an operation that responds with status 201, and Accepted for 202.
	Created Option = 1 << iota
	Accepted
	// Slow is for an operation that can take minutes.
	Slow
	// Cancellable is for a POST that stops when the client disconnects. Any other POST runs to its end, so that a lost connection
	// cannot leave a change half done.
	Cancellable
	// ReadOnly is for a POST that only checks something. It is cancellable, and a dry run sends it too.
	ReadOnly
	// Unscoped is for resources that belong to no issuer, profile or key. A role that is limited to an issuer, profile or key does not
	// suffice.
	Unscoped
	// OptionalBody is for a POST that may be sent without a body.
	OptionalBody
	// Frequent is for what programs ask for all day. It sees the changes of access that other nodes made before the request arrived,
	// which takes one read of the database. So it must not wait for another node.
	Frequent
)

// Has reports whether the operation has any of the options.
func (o Operation) Has(options Option) bool { return o.Options&options != 0 }

// Status returns the status code of a successful response.
func (o Operation) Status() int {
	switch {
	case o.Has(Created):
		return http.StatusCreated
	case o.Has(Accepted):
		return http.StatusAccepted
	}
	return http.StatusOK
}

// Query is a GET operation whose response is an Out.
type Query[Out any] struct{ Operation }

// Action is a POST operation whose request is an In, and whose response is an Out.
type Action[In, Out any] struct{ Operation }

// Get declares a query.
func Get[Out any](path string, needs rbac.Permission, options ...Option) Query[Out] {
	return Query[Out]{declare[Empty, Out](http.MethodGet, path, needs, options)}
}

// Post declares an action.
func Post[In, Out any](path string, needs rbac.Permission, options ...Option) Action[In, Out] {
	return Action[In, Out]{declare[In, Out](http.MethodPost, path, needs, options)}
}

func declare[In, Out any](method, path string, needs rbac.Permission, options []Option) Operation {
	op := Operation{Method: method, Path: path, Permission: needs, Request: reflect.TypeFor[In](), Response: reflect.TypeFor[Out]()}
	for _, option := range options {
		op.Options |= option
	}
	return op
}

// UpTo declares that the request's body may have that many bytes.
func (a Action[In, Out]) UpTo(bytes int64) Action[In, Out] {
	a.MaxBody = bytes
	return a
}

// For returns the query for one resource: the values replace the parameters of its path, in order.
func (q Query[Out]) For(values ...string) Query[Out] {
	q.Path = fill(q.Path, values)
	return q
}

// For returns the action for one resource: the values replace the parameters of its path, in order.
func (a Action[In, Out]) For(values ...string) Action[In, Out] {
	a.Path = fill(a.Path, values)
	return a
}

// Where returns the query with a query string, in place of any that it had.
func (q Query[Out]) Where(query url.Values) Query[Out] {
	q.Path = withQuery(q.Path, query)
	return q
}

// Where returns the action with a query string, in place of any that it had.
func (a Action[In, Out]) Where(query url.Values) Action[In, Out] {
	a.Path = withQuery(a.Path, query)
	return a
}

// fill escapes each value, so no value can add a segment, a query or another parameter to the path.
func fill(path string, values []string) string {
	if strings.Count(path, "{") != len(values) {
		panic("api: the number of values differs from the number of parameters in " + path)
	}

	for _, value := range values {
		before, rest, _ := strings.Cut(path, "{")
		_, after, _ := strings.Cut(rest, "}")
		path = before + url.PathEscape(value) + after
	}
	return path
}

func withQuery(path string, query url.Values) string {
	path, _, _ = strings.Cut(path, "?")
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}
