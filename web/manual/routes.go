package manual

import (
	"cmp"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"chancery/api"
	"chancery/internal/doclink"
	"chancery/web"
	"chancery/web/problem"
)

// csp lets a page load the site's own files, and nothing else. The manual shares its origin with the console.
const csp = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; " +
	"frame-ancestors 'none'; base-uri 'none'; form-action 'none'"

var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
	".png":  "image/png",
}

// built is rendered for the first reader, so that it costs a server nothing at startup.
var built = sync.OnceValues(Build)

// Handlers serves the manual. It needs no credential: the manual is the same for every installation of a version.
type Handlers struct{}

// Routes implements [web.Handlers].
func (*Handlers) Routes(site web.Site) []web.Route {
	return []web.Route{
		web.Get("/docs", api.Public, serve).At(site.PageListeners()),
		web.Get("/docs/{path}", api.Public, serve).At(site.PageListeners()),
	}
}

func serve(c web.Context) error {
	site, err := built()
	if err != nil {
		return err
	}

	name := strings.TrimPrefix(c.Request().URL.Path, "/docs")
	name = strings.TrimPrefix(name, "/")
	if content, found := site[name]; found {
		c.Response().Header().Set("Content-Security-Policy", csp)
		contentType := cmp.Or(contentTypes[path.Ext(name)], "text/plain; charset=utf-8")
		return web.ServeBytes(c, contentType, content, time.Time{}, 0)
	}

	// A page is also found by its folder, without an extension, and by the path that messages cite.
	for _, page := range []string{path.Join(name, "index.html"), doclink.HTMLFile(name)} {
		if _, found := site[page]; found {
			return c.Redirect(http.StatusFound, doclink.Root+page)
		}
	}
	return problem.New(problem.NotFound, "the manual has no page %s; its contents are at %s", problem.Quote(name), doclink.Root)
}
