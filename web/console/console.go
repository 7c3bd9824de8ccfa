// Package console is the web console: one http.Handler for everything under /console/. Pages are rendered on the server and work without
// script, as links and plain forms; where there is script, htmx 4 refreshes parts of them. The console decides nothing about certificates,
// keys or the audit log.
//
// The console is the list of its handler sets. A handler set (package certificates, keys, cas, …) keeps the handlers, templates and texts
// of one kind of resource in one folder, and declares its routes, permissions and menu items in a [kit.Table]. A handler set that is not
// passed to [New] does not exist. Package kit has what all handler sets share, package services what they need from the server, and package
// urls builds every URL. Package wiring lists the handler sets that every CA has.
//
// Every request takes the same steps (serve.go): security headers, the route, the origin of a POST, the session, the permission, the form
// and its token, and the step-up for dangerous operations. The handler then answers or returns an error, which [kit.Fail] turns into a page
// that tells the user what to do; the details go to the log.
//
// Four measures keep untrusted text harmless. It has its own type, [kit.Untrusted], which escapes control and bidi characters and truncates
// long text. html/template escapes everything. URLs come only from package urls, because html/template does not protect the hx-* attributes
// of htmx. And the content security policy allows neither inline script nor inline style, and requires Trusted Types (W3C) for what htmx
// inserts.
//
// Live pages share one stream of server-sent events (live.go, HTML Living Standard §9.2). It says which topics changed and nothing else;
// the page then fetches its part again, with the permissions that the user has at that moment. So no page is rendered for a stream, a
// stream carries no secret, a lost event costs nothing, and the page is the same without script. Charts are drawn on the server for the
// same reason: they work without script, under the strictest content security policy. A handler set adds a topic with one line of its
// table, and a page subscribes with one element:
//
//	<div data-events="{{url.Console.Events "hsm"}}" hx-get="…" hx-trigger="renew" hx-swap="innerMorph">
package console

import (
	"cmp"
	"embed"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"time"

	"chancery/feature"
	"chancery/feature/request"
	"chancery/web/bodies"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Config is what all handler sets of a [Console] have in common.
type Config struct {
	Sessions  *kit.Sessions
	Bodies    *bodies.Budget
	Describer request.Describer
	PublicURL string           // https://ca.example:8443, without a path
	Shell     kit.Shell        // for lines to paste; its URLs default to PublicURL
	Dev       bool             // marks every page
	Features  feature.Set      // the zero value has all
	Log       *slog.Logger     `optional:"true"` // nil: slog.Default
	Now       func() time.Time `optional:"true"` // nil: time.Now
}

// Handlers is the part of the console that deals with one kind of resource: a pointer to a struct whose exported fields are its
// dependencies. It usually embeds services.Core. Each string, pointer, function and interface among them must be set, unless it is tagged
// `optional:"true"`.
type Handlers interface {
	Table() kit.Table
}

// Console is the web console.
type Console struct {
	site        *kit.Site
	sessions    *kit.Sessions
	bodies      *bodies.Budget
	tables      []kit.Table
	topics      []kit.Topic
	crossOrigin *http.CrossOriginProtection
	mux         *http.ServeMux
	feed        *feed
}

// New builds a console from its handler sets.
func New(cfg Config, handlers ...Handlers) (*Console, error) {
	if err := checkDependencies(reflect.ValueOf(cfg)); err != nil {
		return nil, err
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}

	c := &Console{
		sessions: cfg.Sessions, bodies: cfg.Bodies, crossOrigin: http.NewCrossOriginProtection(), mux: http.NewServeMux(), feed: newFeed(),
	}
	c.site = &kit.Site{PublicURL: cfg.PublicURL, Dev: cfg.Dev, Log: cmp.Or(cfg.Log, slog.Default()), Now: cfg.Now, Refresh: c.Refresh}
	c.site.Features = cfg.Features
	c.site.Describer = cfg.Describer
	c.site.Shell = cfg.Shell
	c.site.Shell.URL, c.site.Shell.HTTPURL = cmp.Or(cfg.Shell.URL, cfg.PublicURL), cmp.Or(cfg.Shell.HTTPURL, cfg.PublicURL)
	c.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { c.run(w, r, notFound) })

	if err := c.add(c.table()); err != nil {
		return nil, err
	}

	for _, part := range handlers {
		if err := checkDependencies(reflect.ValueOf(part)); err != nil {
			return nil, err
		}
		if err := c.add(part.Table()); err != nil {
			return nil, err
		}
	}

	return c, nil
}

// Handler serves everything under /console/, with the prefix still in the path. It sets all response headers and the time
// limit of each request itself. A request ID that is already in the response's X-Request-Id is kept.
func (c *Console) Handler() http.Handler { return http.HandlerFunc(c.serve) }

// table has the routes that belong to no particular kind of resource.
func (c *Console) table() kit.Table {
	home := func(w http.ResponseWriter, _ *kit.Request) error { return kit.Redirect(w, urls.Overview.Page()) }
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console", Permission: kit.Public, NoSession: true, Get: home},
			{Path: "/console/static/{file}", Permission: kit.Public, NoSession: true, Get: kit.ServeAsset},
			{Path: "/console/language", Permission: kit.Public, Post: kit.SetLanguage, Fields: []string{"lang", "to"}},
			{Path: "/console/theme", Permission: kit.Public, Post: kit.SetTheme, Fields: []string{"theme", "to"}},
			{Path: "/console/jump", Permission: kit.SignedIn, NoReturn: true, Get: c.jump},
			{Path: "/console/events", Permission: kit.SignedIn, Polled: true, Stream: true, Get: c.events},
		},
	}
}

// add mounts a table. A route that does not say who may use it is an error.
func (c *Console) add(t kit.Table) error {
	for _, rt := range t.Routes {
		if rt.Permission != kit.Public && rt.Permission != kit.SignedIn && !rt.Permission.Known() {
			return fmt.Errorf("console: route %s does not say who may use it", rt.Path)
		}

		off := c.site.Off(t, rt)
		if off != nil && !rt.EvenIfOff {
			rt = refusing(rt, off)
		}

		c.mux.HandleFunc(rt.Path, func(w http.ResponseWriter, r *http.Request) {
			c.run(w, r, func(w http.ResponseWriter, r *kit.Request) error {
				if rt.EvenIfOff {
					r.Off = off
				}
				return c.dispatch(rt, w, r)
			})
		})
	}

	if !c.site.Features.Has(t.Feature) { // its texts and its explanations of earlier requests stay
		t.Topics = nil
		t.FindByID = nil
		t.FindByName = nil
	}
	c.tables = append(c.tables, t)
	c.topics = append(c.topics, t.Topics...)
	return c.site.Add(t)
}

// refusing returns what stands in for a route whose feature is off: anyone who is signed in is told so.
func refusing(rt kit.Route, off error) kit.Route {
	refuse := func(http.ResponseWriter, *kit.Request) error { return off }
	return kit.Route{Path: rt.Path, Permission: kit.SignedIn, Get: refuse, Post: refuse, Upload: true} // no form is read
}

// checkDependencies finds a forgotten dependency when the server starts, not when somebody opens the page that needs it.
// A struct with further rules has a Validate method.
func checkDependencies(v reflect.Value) error {
	s := reflect.Indirect(v)
	for field, value := range s.Fields() {
		if !field.IsExported() || field.Tag.Get("optional") == "true" {
			continue
		}

		required := []reflect.Kind{reflect.String, reflect.Pointer, reflect.Func, reflect.Interface}
		if slices.Contains(required, value.Kind()) && value.IsZero() {
			return fmt.Errorf("console: %s.%s must be set", s.Type(), field.Name)
		}

		if value.Kind() == reflect.Pointer && value.Elem().Kind() == reflect.Struct {
			if err := checkDependencies(value); err != nil {
				return err
			}
		}
	}

	if handlers, ok := v.Interface().(interface{ Validate() error }); ok {
		return handlers.Validate()
	}

	return nil
}
