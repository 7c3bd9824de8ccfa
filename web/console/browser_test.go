package console_test

import (
	"context"
	_ "embed"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	cdplog "github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"chancery/audit"
	"chancery/ca"
	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
	"chancery/web/console/kit"
	"chancery/web/console/services"
)

// tab is one browser context with its own cookies that collects everything that a
// console of a developer would show in red.
type tab struct {
	ctx context.Context
	mu  sync.Mutex
	bad []string
}

func TestMain(m *testing.M) {
	code := m.Run()
	browse.Close()
	os.Exit(code)
}

func newTab(t *testing.T, browser context.Context, lang string) *tab {
	t.Helper()

	ctx, stop := chromedp.NewContext(browser, chromedp.WithNewBrowserContext())
	t.Cleanup(stop)

	tb := &tab{ctx: ctx}
	if err := chromedp.Do(ctx, browse.Start()); err != nil { // the tab lives as long as the context of its first act
		t.Fatalf("opening a tab: %v", err)
	}

	red := func(format string, args ...any) {
		tb.mu.Lock()
		defer tb.mu.Unlock()
		tb.bad = append(tb.bad, fmt.Sprintf(format, args...))
	}

	err := chromedp.Listen(ctx, func(ev any) {
		switch e := ev.(type) {
		case *cdplog.EventEntryAdded: // violations of the content security policy, too
			if e.Entry.Level == "error" || e.Entry.Level == "warning" {
				red("%s %s %s", e.Entry.Source, e.Entry.Text, e.Entry.URL)
			}
		case *runtime.EventExceptionThrown:
			red("exception: %s %v", e.ExceptionDetails.Text, e.ExceptionDetails.Exception)
		case *runtime.EventConsoleAPICalled:
			if e.Type == "error" || e.Type == "warning" {
				for _, a := range e.Args {
					red("console: %s %s", a.Value, a.Description)
				}
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}

	call(t, ctx, cdplog.Enable, cdp.Empty{})
	call(t, ctx, runtime.Enable, cdp.Empty{})
	call(t, ctx, network.Enable, network.EnableParams{})
	call(t, ctx, network.SetExtraHTTPHeaders, network.SetExtraHTTPHeadersParams{Headers: network.Headers{"Accept-Language": lang}})
	return tb
}

func call[P, R any](t *testing.T, ctx context.Context, c cdp.Command[P, R], p P) {
	t.Helper()
	ctx, stop := context.WithDeadline(ctx, await.Deadline(t))
	defer stop()
	if _, err := chromedp.Call(ctx, c, p); err != nil {
		t.Fatal(err)
	}
}

func (tb *tab) do(t *testing.T, a ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	ctx, stop := context.WithDeadline(tb.ctx, await.Deadline(t))
	defer stop()
	if err := chromedp.Do(ctx, a...); err != nil {
		after, stop := context.WithTimeout(tb.ctx, 3*time.Second)
		defer stop()
		page, _ := chromedp.Run(after, chromedp.OuterHTML("main"))
		t.Fatalf("%v\nred: %v\npage: %.3000s", err, tb.complaints(), page)
	}
}

func get[T any](t *testing.T, tb *tab, a chromedp.Action[T]) T {
	t.Helper()
	ctx, stop := context.WithDeadline(tb.ctx, await.Deadline(t))
	defer stop()
	v, err := chromedp.Run(ctx, a)
	if err != nil {
		t.Fatalf("%v\nred: %v", err, tb.complaints())
	}
	return v
}

func (tb *tab) complaints() []string {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	return slices.Clone(tb.bad)
}

// refused waits for the browser's complaint about an HTTP status, which may come after the page, and forgets it.
func (tb *tab) refused(t *testing.T, status int) {
	t.Helper()
	await.Until(t, fmt.Sprint("the browser reports status ", status), func() bool {
		tb.mu.Lock()
		defer tb.mu.Unlock()
		before := len(tb.bad)
		tb.bad = slices.DeleteFunc(tb.bad, func(s string) bool { return strings.Contains(s, fmt.Sprint("status of ", status)) })
		return len(tb.bad) < before
	})
}

func (tb *tab) clean(t *testing.T) {
	t.Helper()
	if bad := tb.complaints(); len(bad) > 0 {
		t.Errorf("the browser complains:\n%s", strings.Join(bad, "\n"))
	}
}

func look(scheme string, width, height int64) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tg *chromedp.Target) error {
		if _, err := chromedp.EmulateViewport(width, height)(ctx, tg); err != nil {
			return err
		}
		_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia,
			emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
		return err
	})
}

func (tb *tab) open(t *testing.T, url string) {
	t.Helper()
	tb.do(t, browse.Open(url), browse.Shown("#main"))
}

func (tb *tab) signIn(t *testing.T, base string) {
	t.Helper()
	tb.do(t, browse.Open(base+"/test/session?as=ada"), browse.Until(`!!document.getElementById("jump")`))
}

// withSessions adds a route for tests to a console: it makes a session without a passkey.
func withSessions(t *testing.T, f *Fixture) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", f.HTTP)

	mux.HandleFunc("/test/session", func(w http.ResponseWriter, r *http.Request) {
		http.SetCookie(w, &http.Cookie{
			Name: kit.CookieName, Value: f.Session(t, f.Backend.Approvals, f.Backend.Sessions, r.URL.Query().Get("as")), Path: "/",
			Secure:   true,
			HttpOnly: true, SameSite: http.SameSiteStrictMode,
		})
		keepFresh(f)
		http.Redirect(w, r, "/console/"+r.URL.Query().Get("to"), http.StatusSeeOther)
	})

	return mux
}

// serveFilled serves a filled console as http://localhost, where browsers keep
// __Host- cookies without TLS.
func serveFilled(t *testing.T) (*Fixture, string) {
	f := Busy(t, func(f *Fixture, c *Backend) {
		f.Now, c.Dev, c.Now, c.RevokeAlone = time.Now().UTC(), true, time.Now, 20
		c.AuditLog = slowSearch{c.AuditLog}
	})

	srv := httptest.NewServer(withSessions(t, f))
	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(srv.Close)
	t.Cleanup(stop) // before Close, which waits for streams

	go func() { _ = f.Run(ctx) }()
	return f, strings.Replace(srv.URL, "127.0.0.1", "localhost", 1)
}

func TestBrowser(t *testing.T) {
	tier.WithoutRace(t)
	tier.Real(t)
	browser := browse.Chromium(t)
	f, base := serveFilled(t)

	t.Run("find and revoke", func(t *testing.T) {
		tb := newTab(t, browser, "en")
		c := f.CA.Certs[len(f.CA.Certs)-1] // tea.corp.example
		tb.signIn(t, base)
		tb.open(t, base+"/console/certificates")
		tb.do(t, browse.Until(`document.querySelectorAll('#results tbody tr').length === 50`), eval(
			`document.body.dispatchEvent(new KeyboardEvent('keydown', {key: '/', bubbles: true}))`),
			browse.Until(`document.activeElement.id === 'q'`), paste("tea.co"),
			browse.Until(`document.querySelector('#results table')?.dataset.rows === '1' && location.search === '?q=tea.co'`),
			browse.Click(`#results tbody a`), browse.Shown("#revoke"))

		expect.Contains(t, "the certificate: state", get(t, tb, browse.Text("#state")), "Valid")

		tb.do(t, browse.Click("#revoke"), browse.Shown("#serial"))
		if serial := get(t, tb, browse.Text("#serial")); serial != c.Serial {
			t.Errorf("the confirm page shows %q", serial)
		}

		tb.do(t, browse.Click(`#why [value="keyCompromise"]`), browse.Click("#do-revoke"),
			browse.Shown("#reason"))
		expect.Contains(t, "the revoked certificate: state", get(t, tb, browse.Text("#state")), "Revoked")
		if got := f.CA.Revocations(); len(got) != 1 || got[0].Serial != c.Serial || got[0].Reason != ca.KeyCompromise {
			t.Errorf("the revocations are %+v, want that certificate for keyCompromise", got)
		}
		tb.clean(t)
	})

	t.Run("everything by keys", func(t *testing.T) {
		tb := newTab(t, browser, "en")
		tb.signIn(t, base)
		press := func(keys, modifiers string) chromedp.Action[chromedp.Void] { // in one script, as a sequence of keys has a time limit
			return eval(`for (const key of '` + keys + `'.split(' ')) (document.activeElement ?? document.body).dispatchEvent(` +
				`new KeyboardEvent('keydown', {key, bubbles: true, cancelable: true` + modifiers + `}))`)
		}
		tb.do(t, press("?", ""), browse.Shown("#help"), browse.Click("#help button"),
			browse.Until(`!document.getElementById('help').open`),
			press("g c", ""), browse.Shown("#results"), press("j j k", ""))

		first := f.CA.Certs[len(f.CA.Certs)-1].Serial
		if at := get(t, tb, chromedp.Evaluate[string](`document.activeElement.href`)); !strings.HasSuffix(at, first) {
			t.Errorf("j, j, k lead to %s, not to %s", at, first)
		}

		const firstIsSelected = `document.querySelector('#palette [data-selected]').pathname === '/console/policies/profile/tls-server'`
		tb.do(t, press("k", ", ctrlKey: true"), browse.Until(`document.activeElement.id === 'jump'`), paste("tls-ser"),
			browse.Until(firstIsSelected), press("ArrowDown", ""), browse.Until("!("+firstIsSelected+")"),
			press("ArrowUp", ""), browse.Until(firstIsSelected), press("Escape", ""),
			browse.Until(`!document.getElementById('palette').open && document.activeElement.href?.endsWith('`+first+`')`))

		tb.clean(t)
	})

	t.Run("a search that continues automatically", func(t *testing.T) {
		tb := newTab(t, browser, "en")
		tb.signIn(t, base)
		tb.open(t, base+"/console/ledger/find?actor=acme:4821")
		tb.do(t, browse.Shown("#found table"), browse.Until(`location.search === '?actor=acme%3A4821&before=100'`))
		tb.clean(t)
	})

	t.Run("a profile while it is written", func(t *testing.T) {
		tb := newTab(t, browser, "en")
		tb.signIn(t, base)
		tb.open(t, base+"/console/policies/profile/tls-server/edit?view=text")

		tb.do(t, browse.Shown("#until"), eval(
			`{ const d = document.getElementById('document'); d.value = d.value.replace('90d', '2d'); d.dispatchEvent(new Event('input', `+
				`{bubbles: true})); }`),
			browse.Until(`document.querySelector('#until time').textContent.startsWith('27 Nov 2026')`), eval(
				`{ const d = document.getElementById('document'); d.value = '{'; d.dispatchEvent(new Event('input', {bubbles: true})); }`),
			browse.Shown("#refused"))

		tb.clean(t)
	})

	t.Run("live parts", func(t *testing.T) {
		tb := newTab(t, browser, "en")
		tb.signIn(t, base)
		tb.do(t, eval(`document.getElementById('figure-valid').textContent = 'old'`),
			browse.Until(`document.getElementById('figure-valid').textContent !== 'old'`))
		// A session that ended elsewhere sends the open page to the sign-in.
		tb.do(t, eval(
			`fetch('/console/sign-out', {method: 'POST', body: new URLSearchParams(new `+
				`FormData(document.getElementById('sign-out').form))}) && 0`), browse.Shown("#sign-in"))
		tb.clean(t)
	})

	t.Run("HSM member", func(t *testing.T) {
		tb := newTab(t, browser, "en")
		tb.signIn(t, base)
		tb.open(t, base+"/console/hsm")
		tb.do(t, browse.Until(`document.querySelector('#live').dataset.live === 'on'`))
		const chart = `document.querySelector('[data-member=hsm-a] .plot').innerHTML`
		tb.do(t, browse.Until("window.before = "+chart))
		f.Cluster.CountSignatures("hsm-a", 900) // the chart moves without the page being loaded again
		tb.do(t, browse.Until("window.before && window.before !== "+chart))

		other := newTab(t, browser, "en")
		other.signIn(t, base)
		other.open(t, base+"/console/hsm/hsm-b")
		other.do(t, browse.Click(`a[href$="/hsm-b/drain"]`), browse.Shown("#reason"),
			chromedp.SendKeys("#reason", "new firmware"), browse.Click("#do-act"), browse.Shown(`a[href$="/hsm-b/admit"]`))
		tb.do(t, browse.Shown(`[data-member=hsm-b][data-state=warn]`))
		if did := f.Cluster.Done(); !slices.Contains(did, "drain hsm-b officer:ada: new firmware") {
			t.Errorf("the cluster did %q, want hsm-b drained by ada for new firmware", did)
		}

		other.do(t, browse.Click(`a[href$="/hsm-b/admit"]`), browse.Shown("#reason"), chromedp.SendKeys("#reason", "done"),
			browse.Click("#do-act"), browse.Shown(`a[href$="/hsm-b/drain"]`))
		tb.do(t, browse.Shown(`[data-member=hsm-b][data-state=ok]`))
		tb.clean(t)
		other.clean(t)
	})

	t.Run("Japanese without script", func(t *testing.T) {
		tb := newTab(t, browser, "ja,en;q=0.5")
		call(t, tb.ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
		tb.do(t, chromedp.Navigate(base+"/console/sign-in"), chromedp.WaitVisible("noscript p"),
			chromedp.Navigate(base+"/test/session?as=ada"), chromedp.WaitVisible("#who"))
		expect.Equal(t, "the overview in Japanese: heading", get(t, tb, chromedp.Text("h1")), "概要")

		tb.do(t, chromedp.Navigate(base+"/console/certificates"), chromedp.SendKeys("#q", "registry"), chromedp.Click(".search button"),
			chromedp.WaitVisible(`#results [data-rows="11"], #results [data-rows="12"]`),
			chromedp.Click("#who"), chromedp.Click(`.lang [value=en]`), chromedp.WaitVisible(`html[lang=en]`),
			chromedp.Click("#who"), chromedp.Click("#sign-out"),
			chromedp.WaitVisible("#sign-in"))

		tb.clean(t)
	})
}

// A laptop's screen has room for a useful part of the list, with all its columns, also beside a very long name.
func TestBrowserListIsDense(t *testing.T) {
	tier.WithoutRace(t)

	browser := browse.Chromium(t)
	_, base := serveFilled(t)
	tb := newTab(t, browser, "en")
	tb.do(t, look("light", 1280, 800))
	tb.signIn(t, base)
	tb.open(t, base+"/console/certificates")
	tb.do(t, eval(`document.querySelector('#results tbody a').append('-long'.repeat(40)); dispatchEvent(new Event('resize'))`))

	rows := get(t, tb, chromedp.Evaluate[int](
		`[...document.querySelectorAll('#results tbody tr')].filter(r => r.getBoundingClientRect().bottom <= innerHeight).length`))
	t.Logf("%d certificates are visible", rows)
	if rows < 14 {
		t.Errorf("%d certificates are visible, want 14", rows)
	}
	if get(t, tb, chromedp.Evaluate[bool](
		`[...document.querySelectorAll('#results thead th')].some(th => !th.offsetWidth || th.getBoundingClientRect().right > 1280)`)) {
		t.Error("a column is dropped or cut off")
	}
}

// A person's name is not taken for two host names without a word.
func TestBrowserShowsHowNamesAreRead(t *testing.T) {
	tier.WithoutRace(t)

	browser := browse.Chromium(t)
	_, base := serveFilled(t)
	tb := newTab(t, browser, "en")
	tb.signIn(t, base)
	tb.open(t, base+"/console/certificates/new")
	tb.do(t, browse.Click("#names"), paste("Test User"), browse.Shown("#a-person"))
	read := get(t, tb, browse.Text("#read-names"))
	if !strings.Contains(read, "Hostname: test") || !strings.Contains(read, "Hostname: user") {
		t.Errorf("the names are shown as %q", read)
	}

	tb.do(t, browse.Click("#as-person"),
		browse.Until(`document.getElementById('subject-CN').value === 'Test User' && document.querySelector('[value=person]').checked`))
}

func eval(js string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tg *chromedp.Target) error {
		_, err := chromedp.Evaluate[any](js)(ctx, tg)
		return err
	})
}

// paste puts text into the field that has the focus. Slow typing would start a search for each prefix.
func paste(text string) chromedp.Action[chromedp.Void] {
	return eval(fmt.Sprintf("document.execCommand('insertText', false, %q)", text))
}

// A live page whose news would reload it does not cancel a link that the user has just followed.
func TestBrowserLeavesALivePage(t *testing.T) {
	browser := browse.Chromium(t)
	polled := make(chan struct{})
	mux := http.NewServeMux()
	mux.Handle("/", withSessions(t, Busy(t, func(f *Fixture, c *Backend) { f.Now, c.Now = time.Now().UTC(), time.Now })))

	mux.HandleFunc("/test/poll", func(w http.ResponseWriter, _ *http.Request) {
		select {
		case polled <- struct{}{}: // only while the link's page is awaited
			w.Header().Set("HX-Redirect", "/console/?reloaded")
		default:
		}
		w.WriteHeader(http.StatusNoContent)
	})

	mux.HandleFunc("/test/slow", func(w http.ResponseWriter, r *http.Request) {
		for range 3 {
			select {
			case <-polled:
			case <-r.Context().Done():
				return
			}
		}
		http.Redirect(w, r, "/console/?followed", http.StatusSeeOther)
	})

	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)

	tb := newTab(t, browser, "en")
	tb.signIn(t, strings.Replace(srv.URL, "127.0.0.1", "localhost", 1))

	tb.do(t, eval(`{
		const link = Object.assign(document.createElement('a'), {id: 'slow', href: '/test/slow', textContent: 'slow'});
		const part = document.createElement('div');
		part.setAttribute('hx-get', '/test/poll');
		part.setAttribute('hx-trigger', 'every 50ms');
		document.getElementById('main').prepend(link, part);
		htmx.process(part);
	};0`), browse.Click("#slow"), browse.Until(`location.search !== ''`))

	if at := get(t, tb, chromedp.Location()); !strings.HasSuffix(at, "?followed") {
		t.Errorf("the link led to %s", at)
	}
}

// slowSearch interrupts the search for one actor, as if the time were up.
type slowSearch struct{ services.AuditLog }

func (s slowSearch) FindQuickly(ctx context.Context, below uint64, filter audit.Filter, limit int) (audit.FoundPage, error) {
	if filter.Actor == "acme:4821" && below > 100 {
		time.Sleep(time.Second / 2) // as long as one part may take
		return audit.FoundPage{Next: max(100, min(below, 200)-50), Looked: 50}, nil
	}
	return s.AuditLog.FindQuickly(ctx, below, filter, limit)
}
