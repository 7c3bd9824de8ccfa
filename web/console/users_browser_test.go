package console_test

import (
	"strings"
	"testing"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/test/kit/browse"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
	"chancery/web/console/kit"
)

// authenticator returns the browser of a tab a virtual authenticator, and returns its id.
func (tb *tab) authenticator(t *testing.T, transport webauthn.AuthenticatorTransport) webauthn.AuthenticatorID {
	t.Helper()
	call(t, tb.ctx, webauthn.Enable, webauthn.EnableParams{})
	got, err := chromedp.Call(tb.ctx, webauthn.AddVirtualAuthenticator,
		webauthn.AddVirtualAuthenticatorParams{Options: &webauthn.VirtualAuthenticatorOptions{
			Protocol: webauthn.AuthenticatorProtocolCtap2, Transport: transport, HasResidentKey: true, HasUserVerification: true,
			IsUserVerified: true, AutomaticPresenceSimulation: true}})
	if err != nil {
		t.Fatal(err)
	}
	return got.AuthenticatorID
}

// enrol makes two passkeys with a link, finishes, and returns the proposal's id.
func (tb *tab) enrol(t *testing.T, link string) string {
	t.Helper()

	first := tb.authenticator(t, webauthn.AuthenticatorTransportInternal)
	touchFirst := func(yes bool) {
		call(t, tb.ctx, webauthn.SetAutomaticPresenceSimulation,
			webauthn.SetAutomaticPresenceSimulationParams{AuthenticatorID: first, Enabled: yes})
	}
	tb.do(t, browse.Open(link), browse.Shown("#invitation"), chromedp.SendKeys("#label", "phone"),
		browse.Click("#make"), browse.Shown(`#passkeys[data-count="1"]`))
	tb.authenticator(t, webauthn.AuthenticatorTransportUsb)
	touchFirst(false) // or it may answer first, that it has a passkey already
	defer touchFirst(true)

	tb.do(t, chromedp.SendKeys("#label", "security key"), browse.Click("#make"),
		browse.Shown(`#passkeys[data-count="2"]`), browse.Click("#finish"), browse.Shown("#proposal-id"))
	return get(t, tb, browse.Text("#proposal-id"))
}

// enter signs in with the passkey of the tab.
func (tb *tab) enter(t *testing.T, base string) {
	t.Helper()
	tb.open(t, base+"/console/")
	tb.do(t, browse.Click("#sign-in"), browse.Shown("#who"))
}

// Someone makes two passkeys by a link, the officers put them on the roster, and from then on that person signs in, steps up
// and signs out.
func TestBrowserEnrolment(t *testing.T) {
	tier.WithoutRace(t)
	tier.Real(t)

	browser := browse.Chromium(t)
	h := newLiveConsole(t)
	tb := newTab(t, browser, "en")
	tb.open(t, h.base+"/console/")
	if !get(t, tb, chromedp.Evaluate[bool](`!!document.getElementById('nobody')`)) {
		t.Error("the sign-in page does not say that nobody can sign in")
	}

	id := tb.enrol(t, h.invite("ada", AllRoles(rbac.Auditor)...))
	page := get(t, tb, browse.Text("main"))
	if !strings.Contains(page, "chancery approve sign "+id+" --officer officer-1 --officer-key ~/.config/chancery/officers/officer-1.pem") {
		t.Errorf("the page does not say how to approve:\n%s", page)
	}

	a := Must(h.approvals.Show(t.Context(), id))
	expect.Equal(t, "the request: fingerprint", get(t, tb, browse.Text("#proposal-fingerprint")), quorum.Fingerprint(a.Proposal))

	// Before the officers have decided, the passkey signs nobody in.
	tb.open(t, h.base+"/console/")
	tb.do(t, browse.Click("#sign-in"), browse.Shown("#waiting"))
	tb.open(t, h.base+"/console/officers")
	tb.do(t, browse.Shown("#sign-in"))
	h.approve(id)
	tb.enter(t, h.base)
	if who := get(t, tb, browse.Text("#who")); who != "ada" {
		t.Errorf("signed in as %q", who)
	}

	tb.do(t, browse.Click("#who"), browse.Click("#sign-out"), browse.Shown("#sign-in"))
	tb.open(t, h.base+"/console/officers")
	tb.do(t, browse.Click("#sign-in"), browse.Shown("#roster"))
	if at := get(t, tb, chromedp.Location()); at != h.base+"/console/officers" {
		t.Errorf("sign-in leads to %s", at)
	}
	if n := get(t, tb, chromedp.Evaluate[int](`document.querySelectorAll('.few').length`)); n != 2 {
		t.Errorf("%d officers are told to make passkeys", n)
	}
	tb.clean(t)
}

// officersEnrolled returns a fixture with people at the console, each in a browser of their own.
func officersEnrolled(t *testing.T, browser func() *tab, names ...string) (*liveConsole, map[string]*tab) {
	t.Helper()
	h, tabs := newLiveConsole(t), map[string]*tab{}
	for _, name := range names {
		tb := browser()
		h.approve(tb.enrol(t, h.invite(name, AllRoles(rbac.Auditor)...)))
		tb.enter(t, h.base)
		tabs[name] = tb
	}
	return h, tabs
}

// sign presses a button that asks for the passkey, and waits for what follows.
func (tb *tab) sign(t *testing.T, button, then string) {
	t.Helper()
	tb.do(t, browse.Click(button), browse.Shown(then))
}

// WEB-18: one officer asks for a key and cannot decide it; a page that shows anything other than the bytes is not signed; two
// others approve, each in their own browser; and an officer who is removed from the roster is signed out, with their pending
// votes void.
//
// Threat WEB-18 (API and console): Clickjacking, swapped approval. Defence: no framing; the vote covers the digest shown. See also
// TestAttack_WEB_18*.
func TestAttack_WEB_18_Browser(t *testing.T) {
	tier.WithoutRace(t)
	browser := browse.Chromium(t)
	h, tabs := officersEnrolled(t, func() *tab { return newTab(t, browser, "en") }, "ada", "bob", "cyd")
	ada, bob, cyd := tabs["ada"], tabs["bob"], tabs["cyd"]
	h.stayConfirmed()

	ask := func(tb *tab, key string) string {
		t.Helper()
		tb.open(t, h.base+"/console/keys/new")
		tb.do(t, chromedp.SendKeys("#name", key), browse.Click("#draft"), browse.Shown("#ask"))
		tb.sign(t, "#ask", "#vote-rows")
		at := get(t, tb, chromedp.Location())
		return at[strings.LastIndex(at, "/")+1:]
	}
	id := ask(ada, "release")
	a := Must(h.approvals.Show(t.Context(), id))
	if a.Asked.Requester != "officer:ada" || a.Asked.Action != admin.GenerateKey || len(a.Signature) == 0 {
		t.Fatalf("the request is %+v, want one for a key, signed by ada", a.Asked)
	}
	if get(t, ada, chromedp.Evaluate[bool](`!!document.getElementById('approve') || !document.getElementById('own')`)) {
		t.Error("who asked may press approve")
	}

	// Another value, whichever it is, is refused with a message, and nothing is sent.
	page := h.base + "/console/approvals/" + id
	for what, script := range map[string]string{
		"action":     `document.querySelector('[data-proposal=action]').textContent = 'destroy-key'`,
		"act":        `document.querySelector('[data-proposal=act]').textContent += ' '`,
		"acts":       `document.querySelector('[data-proposal=act]').parentElement.remove()`,
		"requester":  `document.querySelector('[data-proposal=requester]').textContent = 'officer:bob'`,
		"expires":    `document.querySelector('[data-proposal=expires] time').textContent = '2031-01-01 00:00:00 UTC'`,
		"from":       `document.querySelector('[data-proposal=from] time').textContent = '2031-01-01 00:00:00 UTC'`,
		"parameters": `document.querySelector('[data-proposal=parameters]').textContent = '{}'`,
		"json":       `document.querySelector('[data-proposal=parameters]').dataset.hex = '7b7d'`,
		"both": `{ const p = document.querySelector('[data-proposal=parameters]'); p.textContent = '{}'; ` +
			`p.dataset.hex = '7b7d'; }`,
		"fingerprint": `document.querySelector('[data-proposal=fingerprint]').textContent = '00000000 '.repeat(8).trim()`,
		"bytes": `{ const b = document.querySelector('[data-proposal=bytes]'); b.textContent = b.textContent.replace(/.$/, ` +
			`c => c === '0' ? '1' : '0'); }`,
		"a parameter":     `document.querySelector('[data-proposal=parameter]').textContent += 'x'`,
		"parameters less": `document.querySelector('[data-proposal=parameter]').remove()`,
		"no parameters":   `for (const p of document.querySelectorAll('[data-proposal=parameter]')) p.remove()`,
		"short bytes":     `{ const b = document.querySelector('[data-proposal=bytes]'); b.textContent = b.textContent.slice(0, -2); }`,
		"long bytes":      `document.querySelector('[data-proposal=bytes]').textContent += '00'`,
	} {
		bob.open(t, page)
		bob.do(t, eval(script+";0"), browse.Click("#approve"), browse.Until(
			`document.getElementById('approve-form').dataset.state === 'differs' && document.querySelector('#approve-form `+
				`.status').textContent.startsWith('Nothing was signed because this page does not match')`))
		if a := Must(h.approvals.Show(t.Context(), id)); len(a.Votes) != 0 {
			t.Fatalf("%s: a changed page was signed", what)
		}
	}
	bob.open(t, page)
	bob.sign(t, "#approve", `#vote-rows[data-votes="1"]`)
	if get(t, bob, chromedp.Evaluate[bool](`!!document.getElementById('approve') || !document.getElementById('voted')`)) {
		t.Error("who voted may vote again")
	}
	cyd.open(t, h.base+"/console/approvals")
	cyd.do(t, browse.Shown(`#proposals[data-rows="1"]`), browse.Click("#proposals tbody a"),
		browse.Shown("#vote-rows"))
	cyd.sign(t, "#approve", `#vote-rows[data-votes="2"]`)
	if a := h.settled(id, admin.Done); len(a.Votes) != 2 {
		t.Errorf("got %d votes, want 2", len(a.Votes))
	}
	for _, tb := range tabs { // the pages that are still open show the result without being asked
		tb.do(t, browse.Shown("#outcome.ok"))
	}

	// ada asks for another key, bob approves; then the officers remove bob.
	pending := ask(ada, "nightly")
	bob.open(t, h.base+"/console/approvals/"+pending)
	bob.sign(t, "#approve", `#vote-rows[data-votes="1"]`)
	ada.open(t, h.base+"/console/officers")
	ada.do(t, browse.Click(`a[href$="name=bob"]`), browse.Click("#do-remove"), browse.Shown("#changes"))
	ada.sign(t, "#ask", "#vote-rows")
	at := get(t, ada, chromedp.Location())
	h.approve(at[strings.LastIndex(at, "/")+1:])
	bob.do(t, browse.Open(h.base+"/console/approvals"), browse.Shown("#sign-in"),
		browse.Click("#sign-in"), browse.Shown("#problem"))
	bob.refused(t, 401)
	if a := Must(h.approvals.Show(t.Context(), pending)); a.State != admin.Cancelled {
		t.Errorf("the request with bob's vote is %s", a.State)
	}
	for _, tb := range tabs {
		tb.clean(t)
	}
}

// A dangerous act leads through the passkey when the last one is too long ago, and back;
// the session has another id then.
func TestBrowserStepUp(t *testing.T) {
	tier.WithoutRace(t)
	tier.Real(t)

	browser := browse.Chromium(t)
	h, tabs := officersEnrolled(t, func() *tab { return newTab(t, browser, "en") }, "ada")
	ada := tabs["ada"]
	path := "/console/certificates/" + h.CA.Certs[3].Serial + "/revoke"
	ada.open(t, h.base+path)
	if at := get(t, ada, chromedp.Location()); at != h.base+path {
		t.Errorf("right after the sign-in, revoking leads to %s", at)
	}

	h.exec("UPDATE console_session SET stepped = stepped - 121000000")
	ada.open(t, h.base+path)
	ada.do(t, browse.Shown("#step-up"))

	before := ada.session(t, h.base)
	ada.sign(t, "#step-up", "#do-revoke")
	if after := ada.session(t, h.base); after == before || after == "" {
		t.Error("the session has the same id after the step-up")
	}
	if at := get(t, ada, chromedp.Location()); at != h.base+path {
		t.Errorf("the step-up leads to %s", at)
	}

	ada.do(t, browse.Click(`#why [value="superseded"]`), browse.Click("#do-revoke"),
		browse.Shown("#reason"))
	if got := h.CA.Revocations(); len(got) != 1 || got[0].Requester != "officer:ada" {
		t.Errorf("asked for %+v", got)
	}
	ada.clean(t)
}

// session returns the id of the tab's session.
func (tb *tab) session(t *testing.T, base string) string {
	t.Helper()

	got, err := chromedp.Call(tb.ctx, network.GetCookies, network.GetCookiesParams{URLs: []string{base}})
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range got.Cookies {
		if c.Name == kit.CookieName {
			return c.Value
		}
	}

	return ""
}

// An administrator invites someone at the console, that person makes passkeys, the administrator asks for the roster, and
// officers decide; then roles and quorum change the same way, and a machine gets a token.
func TestBrowserUsers(t *testing.T) {
	tier.WithoutRace(t)
	browser := browse.Chromium(t)
	h, tabs := officersEnrolled(t, func() *tab { return newTab(t, browser, "en") }, "ada")
	ada, bob := tabs["ada"], newTab(t, browser, "ja")
	h.stayConfirmed()
	ada.open(t, h.base+"/console/officers")
	ada.do(t, browse.Click("#invite"), browse.Shown("#do-invite"), chromedp.SendKeys("#name", "bob"),
		browse.Click("#role-crypto-officer"), browse.Click("#do-invite"), browse.Shown("#link"))
	link := get(t, ada, browse.Text("#link"))
	// bob's link was not made by the admin token: someone must ask.
	bob.authenticator(t, webauthn.AuthenticatorTransportInternal)
	bob.do(t, browse.Open(link), browse.Shown("#invitation"), browse.Until(`location.hash === ''`),
		browse.Click("#make"), browse.Shown(`#passkeys[data-count="1"]`))
	expect.Equal(t, "the enrolment in Japanese: heading", get(t, bob, browse.Text("h1")), "パスキーの作成")
	// The same authenticator is not taken for a second one.
	bob.do(t, browse.Click("#make"),
		browse.Until(`document.querySelector('form[data-passkey]').dataset.state === 'already'`))
	// One passkey is a choice that must be made.
	bob.do(t, browse.Click("#finish"), browse.Shown("#problem"), browse.Click("#alone"),
		browse.Click("#finish"), browse.Shown("#waiting"))
	bob.refused(t, 422)
	bob.do(t, browse.Open(link), browse.Shown("#problem"))
	bob.refused(t, 404)

	signed := func() string {
		t.Helper()
		ada.do(t, browse.Shown("#changes"))
		ada.sign(t, "#ask", "#vote-rows")
		at := get(t, ada, chromedp.Location())
		id := at[strings.LastIndex(at, "/")+1:]
		h.approve(id)
		return id
	}
	ada.open(t, h.base+"/console/officers")
	ada.do(t, browse.Click("button.accept"))
	signed()
	bob.enter(t, h.base)
	if who := get(t, bob, browse.Text("#who")); who != "bob" {
		t.Errorf("signed in as %q", who)
	}
	if get(t, bob, chromedp.Evaluate[bool](`!!document.querySelector('a[href="/console/certificates/new"], a#invite')`)) {
		t.Error("bob is shown what is not his")
	}
	ada.open(t, h.base+"/console/officers/roles?name=bob")
	ada.do(t, browse.Click("#role-signer"), browse.Click("#draft"))
	signed()
	ada.open(t, h.base+"/console/officers/quorum")
	ada.do(t, browse.Click("#add-group"), chromedp.SendKeys(`[name="group.0.name"]`, "founders"),
		browse.Click(`[value="officer-1"]`), browse.Click(`[value="officer-2"]`), browse.Click("#draft"))
	signed()
	userList := Must(h.approvals.UserLists(t.Context())).Current()
	if o, _ := userList.Officer("bob"); len(o.Roles) != 2 || len(userList.Groups) != 1 || userList.Groups[0].Quorum != 1 {
		t.Errorf("the roster is %+v, want two roles for bob, and one group with a quorum of 1", userList)
	}
	ada.open(t, h.base+"/console/machines/new")
	ada.do(t, chromedp.SendKeys("#name", "builder"), browse.Click("#role-signer"), browse.Click("#do-token"),
		browse.Shown("#token"))
	if token := get(t, ada, browse.Text("#token")); !strings.HasPrefix(token, "chy_") {
		t.Errorf("the token is %q, want it to begin with chy_", token)
	}
	// The pages are accessible.
	id := h.propose(t)
	for _, path := range []string{
		"/console/officers", "/console/machines", "/console/approvals/" + id, "/console/approvals?tab=history", "/console/step-up",
		"/console/officers/invite", "/console/officers/roles?name=bob",
	} {
		ada.axe(t, h.base+path)
	}
	ada.clean(t)
	bob.clean(t)
}

// propose asks for a key as the admin token does.
func (h *liveConsole) propose(t *testing.T) string {
	t.Helper()
	return Must(h.approvals.Propose(t.Context(),
		admin.Ask{Action: admin.GenerateKey, Parameters: []byte(`{"name":"x","purpose":"code","algorithm":"P-256"}`)})).ID
}
