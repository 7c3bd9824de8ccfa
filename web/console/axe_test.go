package console_test

import (
	_ "embed"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"chancery/ca/san"
	"chancery/test/kit/browse"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/tier"
)

// axe is axe-core (MPL-2.0), see VENDOR; only tests use it.
//
//go:embed testdata/axe.min.js
var axe string

//go:embed testdata/layout.js
var layout string

// TestBrowserAxe checks the layout of each page at every width in both languages. axe sees each page twice: light at 1280 px,
// and dark at 390 px with the menu open. Language, colours and width are independent, so two runs show what eight would.
func TestBrowserAxe(t *testing.T) {
	tier.Long(t)

	browser := browse.Chromium(t)
	f, base := serveFilled(t)
	device := []san.Name{{Kind: san.DNS, Value: "sw-07.building-2.net.example"}}
	f.Certificate(device[0].Value, device, "scep:network/invitation", Start, Start.AddDate(0, 0, 90), false)
	paths := everyPage(t, f)
	for lang, scheme := range map[string]string{"en": "light", "ja": "dark"} {
		t.Run(lang+" "+scheme, func(t *testing.T) {
			t.Parallel()

			tb, widths := newTab(t, browser, lang), []int64{360, 390, 768, 1024, 1920, 1280}
			if lang == "ja" {
				widths = []int64{1920, 1280, 1024, 768, 360, 390}
				call(t, tb.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"})
			}

			tb.do(t, look(scheme, 1280, 800))
			inspect := func(page string) {
				t.Helper()

				tb.do(t, eval(layout+";document.getElementById('menu')?.click();0"))
				for _, width := range widths {
					tb.do(t, chromedp.EmulateViewport(width, 800))
					if faults := get(t, tb, chromedp.Evaluate[string]("layoutFaults()")); faults != "" {
						t.Errorf("%s at %d px: %s", page, width, faults)
					}
				}

				tb.do(t, eval("dropRepeatedRows();0"), eval(axe+";0"))
				tb.violations(t, scheme, page)
			}

			check := func(path string) {
				t.Helper()
				tb.open(t, base+path)
				inspect(path)
			}
			check("/console/sign-in")
			check("/console/enrol")

			tb.signIn(t, base)
			for _, p := range paths {
				check(p)
			}

			for _, a := range answers {
				tb.do(t, look(scheme, 1280, 900))
				tb.open(t, base+a.page)
				tb.do(t, eval(a.fill+";0"), browse.Click(a.button), browse.Shown(a.shows))
				inspect(a.page + " " + a.button)
			}

			tb.clean(t)
		})
	}
}

// answers are the pages that only a form leads to.
var answers = []struct{ page, fill, button, shows string }{
	{"/console/keys/new", `document.getElementById('name').value = 'nightly'`, "#draft", "#ask"},
	{"/console/hsm/hsm-a", ``, "#doctor", "#steps"},
	{"/console/certificates/new", ``, "#use-csr", "#csr"},
	{"/console/cas/new", `document.getElementById('name').value = document.getElementById('cn').value = 'lab'`, "#to-key", "#to-limits"},
	{"/console/certificates?q=vpn", ``, ".tick-all", ".selection"},
	{"/console/acme/accounts", `document.querySelector('.tick-all').click()`, ".selection button", "#ticked"},
	{
		"/console/keys", `sessionStorage.setItem('unsaved ada x', '/console/'); document.querySelector('.own').open = true`,
		"#sign-out", "#unsaved-keys",
	},
	{"/console/cli", `document.getElementById('code').value = 'BCDF-GHJK'`, "#continue", "#device"},
	{"/console/devices/invite", `document.getElementById('names').value = 'sw1.net.example'`, "#invite", "#password"},
	{"/console/devices/setup", `document.getElementById('name').value = document.getElementById('names').value = 'lan'`, "#draft", "#ask"},
	{"/console/ssh/invite", `document.getElementById('names').value = 'web1.net.example'`, "#invite", "#password"},
	{"/console/ssh/setup", `document.getElementById('users').value = 'officer:*'`, "#draft", "#ask"},
	{"/console/ssh", ``, ".menu summary", ".menu .danger"},
	{
		"/console/officers/invite", `document.getElementById('role-enroller').click()`,
		"#role-enroller-limit", "#role-enroller-limit + .picker",
	},
	{"/console/backups", ``, "button[data-verify]", "#checks"},
	{"/console/acme/orders/" + ACMEID, ``, "button.test", "#tested"},
}

// everyPage returns the pages of a filled console: one of each route, so that nobody has to think of a new one, and of those that
// its tests name the ones that have something on them which no page before has.
func everyPage(t *testing.T, f *Fixture) (out []string) {
	t.Helper()

	mux, all := http.NewServeMux(), pagePaths(f)
	for _, r := range f.Routes() {
		mux.HandleFunc(r.Path, func(http.ResponseWriter, *http.Request) {})
		if r.Get && !strings.HasSuffix(r.Path, "/events") {
			all = append(all, f.FillPath(r.Path))
		}
	}

	v, routes, parts := f.As(t, "ada"), map[string]bool{}, map[string]bool{}
	for _, path := range all {
		w := v.Get(path)
		if w.Code != 200 || !strings.Contains(w.Body.String(), "<html") {
			continue
		}

		_, route := mux.Handler(httptest.NewRequest("GET", path, nil))
		fresh := !routes[route]
		routes[route] = true
		for _, tag := range regexp.MustCompile(`<[a-z][^>]*>`).FindAllString(w.Body.String(), -1) {
			if part := attributeValue.ReplaceAllString(tag, "$1"); !parts[part] {
				parts[part], fresh = true, true
			}
		}

		if fresh {
			out = append(out, path)
		}
	}

	return out
}

// attributeValue is what does not matter to how a page is built.
var attributeValue = regexp.MustCompile(`( (?:class|role|type|aria-[a-z]+|scope)="[^"]*")| [a-z0-9-]+(?:="[^"]*")?`)

// axe opens a page and has axe-core look at it, light and dark.
func (tb *tab) axe(t *testing.T, page string) {
	t.Helper()
	tb.do(t, look("light", 1280, 900))
	tb.open(t, page)
	tb.do(t, eval(axe+";0"))
	tb.violations(t, "light", page)
	tb.do(t, look("dark", 1280, 900))
	tb.violations(t, "dark", page)
}

func (tb *tab) violations(t *testing.T, scheme, page string) {
	t.Helper()

	out := get(t, tb, chromedp.Evaluate[string](
		`axe.run({resultTypes: ['violations']}).then(r => JSON.stringify(r.violations.map(v => [v.id, v.impact, v.nodes.length, `+
			`v.nodes[0].html.slice(0, 200), v.nodes[0].failureSummary])))`, chromedp.EvalAwaitPromise))
	var violations [][]any
	if err := json.Unmarshal([]byte(out), &violations); err != nil {
		t.Fatal(err)
	}

	for _, v := range violations {
		t.Errorf("axe finds a violation in the %s scheme of %s: %v", scheme, page, v)
	}
}

// keepFresh counts as a passkey confirmation in all sessions, so that a slow run sees the dangerous pages, not the step-up.
func keepFresh(f *Fixture) {
	f.Sessions.Mu.Lock()
	defer f.Sessions.Mu.Unlock()
	for id, s := range f.Sessions.Rows {
		s.Authenticated = time.Now().Add(24 * time.Hour)
		f.Sessions.Rows[id] = s
	}
}
