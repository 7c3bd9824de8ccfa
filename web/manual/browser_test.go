package manual_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/chromedp/chromedp"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/manual"
	. "chancery/test/kit/webtest"
)

func TestMain(m *testing.M) {
	code := m.Run()
	browse.Close()
	os.Exit(code)
}

// reader is a browser tab with the manual as the server has it, under its content security policy.
type reader struct {
	t    *testing.T
	ctx  context.Context
	base string
}

func newReader(t *testing.T) reader {
	t.Helper()

	tab, closeTab := chromedp.NewContext(browse.Chromium(t), chromedp.WithNewBrowserContext())
	t.Cleanup(closeTab)
	if err := chromedp.Do(tab, browse.Start()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithDeadline(tab, await.Deadline(t))
	t.Cleanup(cancel)

	f := NewFixture(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := f.Do(Call{Path: r.URL.Path, NoToken: true})
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = io.Copy(w, answer.Body) // the browser may have left the page
	}))
	t.Cleanup(server.Close)

	return reader{t: t, ctx: ctx, base: server.URL + "/docs/"}
}

func (r reader) do(actions ...chromedp.Action[chromedp.Void]) {
	r.t.Helper()
	if err := chromedp.Do(r.ctx, actions...); err != nil {
		r.t.Fatal(err)
	}
}

func (r reader) read(expression string) string {
	r.t.Helper()
	text, err := chromedp.Run(r.ctx, browse.Read(expression))
	if err != nil {
		r.t.Fatal(err)
	}
	return text
}

func TestBrowserSearchFindsTheWordsOfTheTrade(t *testing.T) {
	r := newReader(t)
	for query, page := range map[string]string{
		"disaster recovery": "operating/recovery.html",
		"SSO":               "operating/users.html",
		"how do I upgrade":  "operating/upgrade.html",
		"reverse proxy":     "operating/high-availability.html",
		"revoking":          "certificates/revocation.html",
		"cert-manger":       "clients/cert-manager.html",
	} {
		r.do(browse.Open(r.base+"concepts/index.html"), browse.Shown("#search"))
		r.read(fmt.Sprintf(`search.focus(); document.execCommand("insertText", false, %q); ""`, query))
		r.do(browse.Shown("#results a"))
		best := r.read(`[...document.querySelectorAll("#results a")].slice(0, 3).join(" ")`)
		expect.Contains(t, "the best results for "+query, best, r.base+page)
	}
}

func TestBrowserCopiesCommandsWithoutTheirOutput(t *testing.T) {
	r := newReader(t)
	r.do(browse.Open(r.base+"operating/configuration.html"), browse.Shown(".example"))
	r.read(`navigator.clipboard.writeText = async (text) => (window.copied = text); ""`)
	r.do(browse.Click(".example:has(.language-console) button"))
	expect.Equal(t, "the copied text", r.read("window.copied"), "sudo chancery config check\nsudo systemctl restart chancery\n")
}

func TestBrowserPagesFitAndAreAccessible(t *testing.T) {
	r := newReader(t)
	axe := manual.Read(t, "web/console/testdata/axe.min.js")
	inspect := func(width int64) {
		t.Helper()
		r.do(chromedp.EmulateViewport(width, 800))
		for _, page := range []string{"index.html", "operating/backup.html", "reference/metrics.html"} {
			r.do(browse.Open(r.base+page), browse.Shown("h1"))
			what := fmt.Sprintf("%s at %d px", page, width)
			expect.Equal(t, "the overflow of "+what, r.read(`String(document.documentElement.scrollWidth > innerWidth)`), "false")
			violations := r.read(axe + `;axe.run().then(r => r.violations.map(v => v.id + " " + v.nodes[0].html).join("\n"))`)
			expect.Equal(t, "what axe finds in "+what, violations, "")
		}
	}

	inspect(1280)
	r.do(browse.Click("#theme"))
	inspect(390)
	expect.Equal(t, "the mode on a later page", r.read("getComputedStyle(document.body).colorScheme"), "dark")

	r.do(browse.Click("#menu"), browse.Shown("#contents [aria-current]"))
}
