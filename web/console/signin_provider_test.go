package console_test

import (
	"net/http"
	"testing"

	. "chancery/test/kit/consoletest"
	"chancery/web/console/kit"
	"chancery/web/console/signin"
)

// WEB-09: another site makes the browser of an officer call the provider's callback, as an
// image does. That locks nobody out: there is no sign-in in progress that could be guessed at.
//
// Threat WEB-09 (API and console): Sign-in probing, replayed requests. Defence: uniform errors; single-use challenges and nonces. See
// also TestAttack_WEB_09*.
func TestAttack_WEB_09_CallbackFromElsewhere(t *testing.T) {
	f := NewFixture(t, WithProvider)
	v := f.NewVisitor()
	for range 3 * signin.AttemptLimit {
		if w := v.Get("/console/oidc/callback?state=x&code=y"); w.Code != http.StatusUnauthorized {
			t.Fatalf("a callback without a beginning: status %d, want 401", w.Code)
		}
	}

	if w := v.SignIn(t, Passkeys()["ada"]); w.Code != http.StatusSeeOther {
		t.Errorf("ATTACK WORKED: an officer cannot sign in: %d", w.Code)
	}

	// With one in progress, guesses are counted.
	v = f.NewVisitor()
	v.Addr = "192.0.2.77:1"
	for range signin.AttemptLimit {
		v.Get("/console/oidc/start")
		v.Get("/console/oidc/callback?state=guess&code=y")
	}

	v.Get("/console/oidc/start")
	if w := v.Get("/console/oidc/callback?state=guess&code=y"); w.Code != http.StatusTooManyRequests {
		t.Errorf("guesses are not limited: %d", w.Code)
	}
}

// WEB-03: the provider sends the browser back from another site, so that it does not send
// the cookie of its session. The session that it had ends all the same.
//
// Threat WEB-03 (API and console): Session fixation or reuse. Defence: new ID at sign-in; invalid after sign-out. See also
// TestAttack_WEB_03*.
func TestAttack_WEB_03_Provider(t *testing.T) {
	f := NewFixture(t, WithProvider)
	v := f.NewVisitor()
	for range 2 {
		old := v.Cookies[kit.CookieName]
		v.Get("/console/oidc/start")
		delete(v.Cookies, kit.CookieName) // SameSite=Strict
		if w := v.Get("/console/oidc/callback?state=state&code=good"); w.Code != http.StatusOK {
			t.Fatalf("the callback: status %d, want 200: %s", w.Code, w.Body)
		}
		if id := v.Cookies[kit.CookieName]; id == "" || id == old {
			t.Fatal("no new session")
		}
	}

	if n := f.Sessions.Count(); n != 1 {
		t.Errorf("ATTACK WORKED: after the step-up %d sessions are open; the old id still works", n)
	}
}

// WEB-09: wrong passkeys from an address, which may be that of a whole building, keep nobody who is signed in there from the
// step-up that revoking needs, nor by a link or with the provider.
func TestAttack_WEB_09_LockedOut(t *testing.T) {
	f := NewFixture(t, WithProvider)
	ada, v := f.As(t, "ada"), f.NewVisitor()
	_, _, _ = f.Enrolments.Open(t.Context(), "cyd", nil, "officer:ada", 0)
	for range 3 * signin.AttemptLimit {
		v.SignIn(t, NewAuthenticator("ada"))
	}

	if w := v.SignIn(t, Passkeys()["ada"]); w.Code != http.StatusTooManyRequests {
		t.Errorf("sign-in is not limited: %d", w.Code)
	}
	if w := ada.Post("/console/step-up", "form_token", f.FormTokenOf(ada),
		"to", "", "assertion", Passkeys()["ada"].Answer(ada.Challenge(t, "/console/step-up/options"))); w.Code != http.StatusSeeOther {
		t.Errorf("ATTACK WORKED: no step-up: %d", w.Code)
	}
	if w := v.Post("/console/enrol", "secret", LinkOfEve); w.Code != http.StatusOK {
		t.Errorf("ATTACK WORKED: no enrolment: %d", w.Code)
	}

	v.Get("/console/oidc/start")
	if w := v.Get("/console/oidc/callback?state=state&code=good"); w.Code != http.StatusOK {
		t.Errorf("ATTACK WORKED: no sign-in with the provider: %d", w.Code)
	}
}
