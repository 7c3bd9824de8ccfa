package console

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"runtime/debug"
	"strings"
	"uuid"

	"chancery/api/rbac"
	"chancery/web/bodies"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// contentPolicy is the content security policy of all pages (CSP Level 3). Trusted Types
// allow the one policy that console.js makes for htmx.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"font-src 'self'; form-action 'self'; " +
	"frame-ancestors 'none'; base-uri 'none'; require-trusted-types-for 'script'; trusted-types htmx"

// serve finds the route. A path that is not canonical is not found; the mux would redirect it.
func (c *Console) serve(w http.ResponseWriter, hr *http.Request) {
	if clean := path.Clean(hr.URL.Path); clean != strings.TrimSuffix(hr.URL.Path, "/") {
		c.run(w, hr, notFound)
		return
	}
	c.mux.ServeHTTP(w, hr)
}

// run calls a handler with the security headers set, and turns its error or panic into a page.
func (c *Console) run(w http.ResponseWriter, hr *http.Request, h kit.Handler) {
	r := &kit.Request{
		Request: hr,
		ID:      w.Header().Get("X-Request-Id"),
		Site:    c.site,
		Lang:    c.site.Language(hr),
		Partial: hr.Header.Get("HX-Request-Type") == "partial",
	}
	if r.ID == "" {
		r.ID = uuid.NewV4().String()
	}

	setHeaders(w.Header(), r.ID)
	defer func() {
		v := recover()
		if v == nil {
			return
		}
		if e, ok := v.(error); ok && errors.Is(e, http.ErrAbortHandler) {
			panic(v) // net/http's way to cut a connection
		}
		c.site.Log.Error("panic in the console", "id", r.ID, "err", fmt.Sprint(v), "stack", string(debug.Stack()))
		kit.Fail(w, r, kit.Failure{Status: http.StatusInternalServerError, Text: "error.internal"})
	}()

	if err := h(w, r); err != nil {
		kit.Fail(w, r, err)
	}
}

// setHeaders sets what every answer has. The Referrer-Policy is not no-referrer, since
// then browsers send "Origin: null" with our own forms (Fetch, "append a request Origin
// header"); same-origin tells other sites as little.
func setHeaders(h http.Header, id string) {
	h.Set("X-Request-Id", id)
	h.Set("Content-Security-Policy", contentPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Permissions-Policy", "camera=(), microphone=(), geolocation=(), payment=()")
	h.Set("Cache-Control", "no-store")
	h.Add("Vary", "Cookie, Accept-Language, HX-Request-Type")
}

// dispatch checks the method, origin, session, permission and form, and then calls the route's handler.
func (c *Console) dispatch(rt kit.Route, w http.ResponseWriter, r *kit.Request) error {
	h, err := handlerFor(rt, w, r)
	if err != nil {
		return err
	}
	if !rt.Stream {
		cancel := r.LimitTime(kit.RequestTime)
		defer cancel()
	}
	changes := r.Method == http.MethodPost
	if changes {
		if err := c.crossOrigin.Check(r.Request); err != nil {
			return kit.Failure{Status: http.StatusForbidden, Text: "error.crossOrigin"}
		}
	}
	if !rt.NoSession {
		if r.Session, err = c.sessions.Find(r, !rt.Polled && !(rt.PartsPolled && r.Partial)); err != nil {
			return err
		}
	}

	if rt.Permission == kit.Public {
		return servePublic(rt, h, w, r)
	}

	switch {
	case r.Session == nil:
		return kit.RedirectPage(w, r, urls.SignIn.Page(r.Site.Returns.Of(r.URL)))
	case rt.Permission != kit.SignedIn && !r.Session.Principal.MaySome(rt.Permission),
		rt.Unscoped && !r.Session.Principal.May(rt.Permission, rbac.Resource{}):
		return r.Forbidden(rt.Permission)
	}

	if changes {
		r.Content = c.openBody(rt, w, r)
		defer r.Content.Close()
	}
	if changes && !rt.Upload {
		if r.Fields, err = kit.ReadForm(r, rt, r.Content.ReadAll); err != nil {
			return err
		}
		if !r.Session.HasFormToken(r.Fields.Get(kit.FormToken)) {
			return kit.Failure{Status: http.StatusForbidden, Text: "error.formToken"}
		}
	}

	if rt.StepUp && !r.Session.IsFresh(c.site.Now()) {
		return kit.RedirectPage(w, r, urls.SignIn.StepUp(r.Site.Returns.Of(r.URL)))
	}
	return h(w, r)
}

// servePublic calls the handler of a route that needs no session. Its form is small, because nobody could be charged for more.
func servePublic(rt kit.Route, h kit.Handler, w http.ResponseWriter, r *kit.Request) (err error) {
	if r.Method == http.MethodPost {
		readSmall := func(limit int64) ([]byte, error) {
			return io.ReadAll(http.MaxBytesReader(w, r.Body, min(limit, bodies.Small)))
		}
		if r.Fields, err = kit.ReadForm(r, rt, readSmall); err != nil {
			return err
		}
	}

	return h(w, r)
}

func (c *Console) openBody(rt kit.Route, w http.ResponseWriter, r *kit.Request) *bodies.Body {
	if rt.Permission == kit.SignedIn {
		return c.bodies.OpenWithoutRole(w, r.Request, r.Session.Principal)
	}
	return c.bodies.Open(w, r.Request, r.Session.Principal)
}

// handlerFor picks the handler of the method (RFC 9110 §15.5.6).
func handlerFor(rt kit.Route, w http.ResponseWriter, r *kit.Request) (kit.Handler, error) {
	switch {
	case rt.Get != nil && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		return rt.Get, nil
	case rt.Post != nil && r.Method == http.MethodPost:
		return rt.Post, nil
	}

	var allow []string
	if rt.Get != nil {
		allow = append(allow, "GET, HEAD")
	}
	if rt.Post != nil {
		allow = append(allow, "POST")
	}

	w.Header().Set("Allow", strings.Join(allow, ", "))
	return nil, kit.Failure{Status: http.StatusMethodNotAllowed, Text: "error.method"}
}

func notFound(http.ResponseWriter, *kit.Request) error { return kit.ErrNotFound }
