package console_test

import (
	"net/http"
	"testing"

	. "chancery/test/kit/consoletest"
	"chancery/web/console/kit"
)

// Several nodes on one database are one console: a challenge of the one is answered at the
// other, once for all of them; a session is good at each, and its end holds at each.
func TestNodes(t *testing.T) {
	a := Filled(t)
	b := Filled(t, func(f *Fixture, c *Backend) {
		c.Approvals, c.Sessions, c.Secret = a.Backend.Approvals, a.Backend.Sessions, a.Backend.Secret
	})
	at := func(f *Fixture, v *Visitor) *Visitor { return &Visitor{Fixture: f, Cookies: v.Cookies, Addr: v.Addr} }
	v := a.NewVisitor()
	ada := Passkeys()["ada"]
	answer := ada.Answer(v.Challenge(t, "/console/sign-in/options"))
	if w := at(b, v).Post("/console/sign-in", "assertion", answer); w.Code != http.StatusSeeOther {
		t.Fatalf("a challenge of the other node: %d", w.Code)
	}

	for _, f := range []*Fixture{a, b} {
		if w := f.NewVisitor().Post("/console/sign-in", "assertion", answer); w.Code != http.StatusUnauthorized {
			t.Errorf("a challenge that was spent at the other node: %d", w.Code)
		}
		if w := at(f, v).Get("/console/keys"); w.Code != http.StatusOK {
			t.Errorf("a session of the other node: %d", w.Code)
		}
	}

	old := v.Cookies[kit.CookieName]
	form := HiddenFields(at(a, v).Get("/console/step-up").Body.String())
	if w := at(b, v).Post("/console/step-up", "form_token", form["form_token"],
		"to", "", "assertion", ada.Answer(at(a, v).Challenge(t, "/console/step-up/options"))); w.Code != http.StatusSeeOther {
		t.Fatalf("step-up: %d", w.Code)
	}

	stale := a.NewVisitor()
	stale.Cookies[kit.CookieName] = old
	if w := stale.Get("/console/keys"); w.Code != http.StatusSeeOther {
		t.Errorf("the id from before the step-up at the other node: %d", w.Code)
	}

	last := v.Cookies[kit.CookieName]
	at(a, v).Post("/console/sign-out", "form_token", HiddenFields(at(a, v).Get("/console/step-up").Body.String())["form_token"])
	stale = b.NewVisitor()
	stale.Cookies[kit.CookieName] = last
	if w := stale.Get("/console/keys"); w.Code != http.StatusSeeOther {
		t.Errorf("signed out at the other node: %d", w.Code)
	}

	// A node with another secret accepts none of the challenges.
	c := Filled(t, func(f *Fixture, c *Backend) { c.Secret = []byte("another secret of 32 octets, yes") })
	if w := c.NewVisitor().Post("/console/sign-in", "assertion",
		ada.Answer(a.NewVisitor().Challenge(t, "/console/sign-in/options"))); w.Code != http.StatusUnauthorized {
		t.Errorf("a challenge under another secret: %d", w.Code)
	}
}
