package manual_test

import (
	"net/http"
	"testing"

	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
)

func TestAnyoneCanReadTheManual(t *testing.T) {
	f := NewFixture(t)

	w := f.Do(Call{Path: "/docs/operating/backup.html", NoToken: true})
	expect.Equal(t, "the status", w.Code, http.StatusOK)
	expect.Contains(t, "the page", w.Body.String(), `<h1 id="back-up">Back up</h1>`)
	expect.Contains(t, "the policy", w.Header().Get("Content-Security-Policy"), "default-src 'none'; style-src 'self'; script-src 'self';")

	w = f.Do(Call{Path: "/docs/diagrams/backup.svg", NoToken: true})
	expect.Equal(t, "the type of a diagram", w.Header().Get("Content-Type"), "image/svg+xml")

	WantProblem(t, f.Do(Call{Path: "/docs/index.html", Plain: true}), http.StatusNotFound, "not-found")
}

func TestOtherSpellingsLeadToThePage(t *testing.T) {
	f := NewFixture(t)
	for asked, want := range map[string]string{
		"/docs":                     "/docs/index.html",
		"/docs/":                    "/docs/index.html",
		"/docs/clients":             "/docs/clients/index.html",
		"/docs/clients/README.md":   "/docs/clients/index.html",
		"/docs/operating/backup":    "/docs/operating/backup.html",
		"/docs/operating/backup.md": "/docs/operating/backup.html",
	} {
		expect.Equal(t, "the redirect of "+asked, f.Do(Call{Path: asked, NoToken: true}).Header().Get("Location"), want)
	}
}

func TestOnlyTheManualIsServed(t *testing.T) {
	f := NewFixture(t)
	for _, path := range []string{"nothing.html", "docs.go", "../go.mod", "/evil.example/", "%2e%2e/README.md"} {
		WantProblem(t, f.Do(Call{Path: "/docs/" + path, NoToken: true}), http.StatusNotFound, "not-found")
	}
}
