package web

import (
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"slices"

	"github.com/labstack/echo/v5"

	"chancery/api"
	"chancery/feature"
)

// Handlers is a group of routes. It is a pointer to a struct whose exported fields are what its handlers need.
type Handlers interface {
	// Routes is called once, before any request.
	Routes(site Site) []Route
}

// Site is what the HTTP server tells its handler sets about itself.
type Site struct {
	Base     string // of the HTTPS listener: scheme, host and port
	HTTPBase string // of the HTTP listener
	Dev      bool
	Features feature.Set
	Log      *slog.Logger
}

// PageListeners returns the listeners that serve web pages. In dev no browser trusts the root yet, so the HTTP listener does too.
func (s Site) PageListeners() Listener {
	if s.Dev {
		return ListenerHTTPS | ListenerHTTP
	}
	return ListenerHTTPS
}

// Context is a request with its response. Handlers use this name, so that only this package imports the framework.
type Context = *echo.Context

// Handler answers a request. An error becomes a problem document.
type Handler = echo.HandlerFunc

// ErrNoRoute makes a handler answer as if its route had not matched.
var ErrNoRoute error = echo.ErrNotFound

// Mount is a handler set that passes everything below a prefix to a handler that does its own authentication.
type Mount struct {
	Prefix  string // with both slashes: "/acme/"
	Handler http.Handler
	Pages   bool     // the handler serves web pages; see [Site.PageListeners]
	Plain   bool     // the handler is on the HTTP listener too
	Methods []string // the methods that it accepts beyond the standard HTTP methods
}

// Routes implements [Handlers].
func (m *Mount) Routes(site Site) []Route {
	r := Custom(api.Operation{Method: anyMethod, Path: m.Prefix + "{path}", Permission: api.Public}, echo.WrapHandler(m.Handler))
	r.moreMethods = m.Methods
	if m.Pages {
		r.listeners = site.PageListeners()
	}
	if m.Plain {
		r.listeners |= ListenerHTTP
	}
	return []Route{r}
}

// checkWired returns an error if an exported interface, function or pointer of a struct is nil and not named as optional.
// A mistake in the wiring then stops the start instead of failing some later request.
func checkWired(part any, optional ...string) error {
	for field, value := range reflect.Indirect(reflect.ValueOf(part)).Fields() {
		nilable := slices.Contains([]reflect.Kind{reflect.Interface, reflect.Func, reflect.Pointer}, value.Kind())
		if field.IsExported() && nilable && value.IsNil() && !slices.Contains(optional, field.Name) {
			return fmt.Errorf("web: %s of %T must be set", field.Name, part)
		}
	}
	return nil
}
