package site

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	cdplog "github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
)

// Browser is one tab of a real Chromium that remembers what went wrong in it.
type Browser struct {
	T   testing.TB
	Ctx context.Context
	mu  sync.Mutex
	bad []string

	authenticators []*VirtualKey
}

// NewBrowser opens a tab with cookies and passkeys of its own.
func NewBrowser(t testing.TB) *Browser {
	t.Helper()

	ctx, stop := chromedp.NewContext(browse.Chromium(t), chromedp.WithNewBrowserContext())
	t.Cleanup(stop)

	b := &Browser{T: t, Ctx: ctx}
	if err := chromedp.Do(ctx, browse.Start()); err != nil {
		t.Fatal(err)
	}

	err := chromedp.Listen(ctx, func(ev any) {
		b.mu.Lock()
		defer b.mu.Unlock()

		switch e := ev.(type) {
		case *cdplog.EventEntryAdded:
			if e.Entry.Level == "error" || e.Entry.Level == "warning" {
				b.bad = append(b.bad, fmt.Sprint(e.Entry.Source, " ", e.Entry.Text, " ", e.Entry.URL))
			}
		case *runtime.EventExceptionThrown:
			b.bad = append(b.bad, "exception: "+e.ExceptionDetails.Text)
		}
	})
	if err != nil {
		t.Fatal(err)
	}

	if _, err := chromedp.Call(ctx, cdplog.Enable, cdp.Empty{}); err != nil {
		t.Fatal(err)
	}
	if _, err := chromedp.Call(ctx, runtime.Enable, cdp.Empty{}); err != nil {
		t.Fatal(err)
	}

	return b
}

// Script runs JavaScript in the page and waits for what it promises.
func (b *Browser) Script(js string) string {
	b.T.Helper()
	ctx, stop := context.WithDeadline(b.Ctx, await.Deadline(b.T))
	defer stop()
	out, err := chromedp.Run(ctx, browse.Read(js))
	if err != nil {
		b.T.Fatalf("browser: %v", err)
	}
	return out
}

// ConsoleURL is where the console of a site is entered.
func ConsoleURL(s *Site) string { return "http://localhost" + port(s.HTTP) + "/console/" }

// enrol has someone make passkeys with a link in a browser, and returns the proposal that puts them on the roster.
func (b *Browser) enrol(link string) (proposal string) {
	b.T.Helper()
	b.Do(browse.Open(link), browse.Shown("#as-in-production, #invitation"))
	b.JS(`document.querySelector('#as-in-production')?.setAttribute('open', '')`)
	b.Do(browse.Click("#make"), browse.Shown(`#passkeys[data-count="1"]`))
	b.Authenticator(webauthn.AuthenticatorTransportUsb) // a second one, as an authenticator has one passkey for each account
	b.Do(browse.Click("#make"), browse.Shown(`#passkeys[data-count="2"]`),
		browse.Click("#finish"), browse.Shown("#proposal-id"))
	return b.Text("#proposal-id")
}

func (b *Browser) SignIn(base string) {
	b.T.Helper()
	b.Do(browse.Open(base+"sign-in"), browse.Click("#sign-in"), browse.Shown("#who"))
}

// Admitted enrols someone and has the two officers of dev approve.
func (b *Browser) Admitted(line CommandLine, link string) {
	b.T.Helper()
	id := b.enrol(link)
	line.S.voteAsDevOfficers(b.T, id)
	await.Until(b.T, "the proposal is done", func() bool { return strings.Contains(line.Run(0, "approve", "show", id), ", done") })
}

// LinkIn returns the enrolment link in what a command printed.
func LinkIn(t testing.TB, out string) string {
	t.Helper()
	link := regexp.MustCompile(`http\S+/console/enrol#[0-9a-f]{64}`).FindString(out)
	if link == "" {
		t.Fatalf("no link in\n%s", out)
	}
	return link
}

// VirtualKey is a passkey authenticator that verifies its user.
type VirtualKey struct {
	transport webauthn.AuthenticatorTransport
	id        webauthn.AuthenticatorID // "" while it is unplugged
	passkeys  []*webauthn.Credential   // when it was last unplugged
}

// Authenticator plugs in a new one.
func (b *Browser) Authenticator(transport webauthn.AuthenticatorTransport) {
	must1(chromedp.Call(b.Ctx, webauthn.Enable, webauthn.EnableParams{}))
	b.authenticators = append(b.authenticators, &VirtualKey{transport: transport})
	b.PlugIn(len(b.authenticators) - 1)
}

// PlugIn leaves the browser with one authenticator, counted from 0. Several would be asked at once, and one that cannot serve
// the request says so without being touched, sometimes first.
func (b *Browser) PlugIn(n int) {
	for _, k := range b.authenticators {
		if k.id != "" {
			k.passkeys = must1(chromedp.Call(b.Ctx, webauthn.GetCredentials,
				webauthn.GetCredentialsParams{AuthenticatorID: k.id})).Credentials
			must1(chromedp.Call(b.Ctx, webauthn.RemoveVirtualAuthenticator,
				webauthn.RemoveVirtualAuthenticatorParams{AuthenticatorID: k.id}))
			k.id = ""
		}
	}

	k := b.authenticators[n]
	k.id = must1(chromedp.Call(b.Ctx, webauthn.AddVirtualAuthenticator,
		webauthn.AddVirtualAuthenticatorParams{Options: &webauthn.VirtualAuthenticatorOptions{
			Protocol: webauthn.AuthenticatorProtocolCtap2, Transport: k.transport, HasResidentKey: true, HasUserVerification: true,
			IsUserVerified: true, AutomaticPresenceSimulation: true}})).AuthenticatorID

	// The library's own parameters always carry members of an extension that these authenticators refuse.
	add := cdp.Command[map[string]any, cdp.Empty]{Method: webauthn.AddCredential.Method}
	for _, c := range k.passkeys {
		must1(chromedp.Call(b.Ctx, add, map[string]any{"authenticatorId": k.id, "credential": map[string]any{
			"credentialId": c.CredentialID, "isResidentCredential": c.IsResidentCredential, "rpId": c.RpID,
			"privateKey": c.PrivateKey, "userHandle": c.UserHandle, "signCount": c.SignCount,
		}}))
	}
}

// Clean expects that nothing went wrong in the browser.
func (b *Browser) Clean() {
	b.T.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, bad := range b.bad {
		b.T.Errorf("browser: %s", bad)
	}
}

func (b *Browser) Do(a ...chromedp.Action[chromedp.Void]) {
	b.T.Helper()
	ctx, stop := context.WithDeadline(b.Ctx, await.Deadline(b.T))
	defer stop()
	if err := chromedp.Do(ctx, a...); err != nil {
		after, stop := context.WithTimeout(b.Ctx, 5*time.Second)
		defer stop()
		page, _ := chromedp.Run(after, chromedp.Text("main"))
		b.T.Fatalf("browser: %v\n%.1500s", err, page)
	}
}

func (b *Browser) Text(selector string) string {
	b.T.Helper()
	ctx, stop := context.WithDeadline(b.Ctx, await.Deadline(b.T))
	defer stop()
	s, err := chromedp.Run(ctx, browse.Text(selector))
	if err != nil {
		b.T.Fatalf("browser: %v", err)
	}
	return s
}

// RequestID opens the details on the page of a request, and reads its ID.
func (b *Browser) RequestID() string {
	b.T.Helper()
	b.Do(browse.Reveal("#proposal-id"))
	return b.Text("#proposal-id")
}

// JS runs script in the page.
func (b *Browser) JS(script string) {
	b.T.Helper()
	b.Do(doing(script))
}

func (b *Browser) Task(name string) *Task { return &Task{b: b, name: name, began: time.Now()} }

// DownloadTo lets the tab save files in a folder.
func (b *Browser) DownloadTo(dir string) {
	b.T.Helper()
	must1(chromedp.Call(b.Ctx, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{
		Behavior:         browser.SetDownloadBehaviorBehaviorAllow,
		DownloadPath:     dir,
		BrowserContextID: chromedp.FromContext(b.Ctx).BrowserContextID,
	}))
}

// SignedInCookie lets someone in by a browser, and returns what the browser has then.
func (s *Site) SignedInCookie() string {
	s.T.Helper()

	b := NewBrowser(s.T)
	b.Authenticator(webauthn.AuthenticatorTransportInternal)
	b.Admitted(CommandLine{T: s.T, S: s}, LinkIn(s.T, s.Banner))
	b.SignIn(ConsoleURL(s))
	got, err := chromedp.Call(b.Ctx, network.GetCookies, network.GetCookiesParams{URLs: []string{ConsoleURL(s)}})
	if err != nil {
		s.T.Fatal(err)
	}

	var cookies []string // the session's is one of several
	for _, c := range got.Cookies {
		cookies = append(cookies, c.Name+"="+c.Value)
	}

	return strings.Join(cookies, "; ")
}
