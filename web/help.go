package web

import (
	"bytes"
	_ "embed"
	"net/http"
	"time"

	"chancery/internal/doclink"
	"chancery/templates"
	"chancery/web/problem"
)

// ShowPage renders a page under the content security policy of pages.
func ShowPage(c Context, p templates.Page) error {
	var b bytes.Buffer
	if err := p.Render(&b); err != nil {
		return err
	}
	h := c.Response().Header()
	h.Set("Content-Security-Policy", cspPage)
	h.Set("Cache-Control", "no-cache")
	return c.HTMLBlob(http.StatusOK, b.Bytes())
}

// help returns the help page of a problem type.
func help(k problem.Kind) templates.Problem {
	return templates.Problem{
		Slug: string(k.Slug), Title: k.Title, Status: k.Status, Meaning: k.Meaning, Remedy: k.Remedy, Retry: k.Retry,
		ManualURL: doclink.Path(k.Manual()),
	}
}

// problemIndex handles GET /problems.
func (s *Server) problemIndex(c Context) error {
	var p templates.ProblemIndex
	for _, k := range problem.Kinds {
		p.Problems = append(p.Problems, help(k))
	}
	return ShowPage(c, p)
}

// problemPage handles GET /problems/{slug}.
func (s *Server) problemPage(c Context) error {
	want := problem.Slug(Param(c, "slug", ""))
	k := problem.KindOf(want)
	if k.Slug != want {
		return problem.New(problem.NotFound, "there is no problem type %s; %s/problems lists all", problem.Quote(string(want)), s.site.Base)
	}
	return ShowPage(c, help(k))
}

// css is the style sheet of all pages.
func (s *Server) css(c Context) error {
	return ServeBytes(c, "text/css; charset=utf-8", templates.CSS, time.Time{}, RootsAge)
}

//go:embed openapi.yaml
var openAPI []byte

// openAPI handles GET /api/v1/openapi.yaml (RFC 9512).
func (s *Server) openAPI(c Context) error {
	return ServeBytes(c, "application/yaml", openAPI, time.Time{}, RootsAge)
}
