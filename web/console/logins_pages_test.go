package console_test

import (
	"errors"
	"testing"
	"time"

	"chancery/admin/logins"
	"chancery/api/rbac"
	. "chancery/test/kit/consoletest"
)

const token = "chl_secret"

func ask(t *testing.T, f *Fixture) logins.Login {
	t.Helper()
	one, err := f.Logins.Ask(t.Context(), logins.DigestOf(token), "<b>ada</b>@laptop", "198.51.100.7")
	if err != nil {
		t.Fatal(err)
	}
	return one
}

func noAccess(t *testing.T, f *Fixture, when string) {
	t.Helper()
	if who, err := f.Logins.Principal(t.Context(), token); !errors.Is(err, logins.ErrUnknown) {
		t.Errorf("%s the terminal is %q, %v", when, who.Requester(), err)
	}
}

// Threat WEB-24 (API and console): Phished or replayed command-line login. Defence: the code is typed, never in a link; it works once,
// after a fresh passkey; only the terminal has the token; limits. See also TestAttack_WEB_24*.
func TestAttack_WEB_24_ConfirmingALogin(t *testing.T) {
	f := Filled(t)
	one := ask(t, f)
	ada := f.As(t, "ada")
	form := f.FormTokenOf(ada)
	Lacks(t, Has(t, ada.Get("/console/cli?code="+one.Code), 200), one.Code)
	Has(t, ada.Post("/console/cli", "form_token", form, "code", "AAAA-AAAA"), 422, "invalid, expired or already used")
	Has(t, ada.Post("/console/cli", "form_token", form, "code", one.Code, "confirm", "another"), 200,
		"&lt;b&gt;ada", "198.51.100.7", `id="elsewhere"`)
	noAccess(t, f, "before the confirmation")

	Has(t, ada.Post("/console/cli", "form_token", form, "code", one.Code, "confirm", one.ID), 200, "You are logged in")
	Has(t, ada.Post("/console/cli", "form_token", form, "code", one.Code, "confirm", one.ID), 422)
	for age, grants := range map[time.Duration]bool{0: true, logins.FreshTime: false} {
		f.Now = Start.Add(age)
		who, err := f.Logins.Principal(t.Context(), token)
		if err != nil {
			t.Fatal(err)
		}
		if who.Requester() != "officer:ada" || !who.MaySome(rbac.Propose) || who.MaySome(rbac.Vote) ||
			who.MaySome(rbac.ManageServiceAccounts) != grants {
			t.Errorf("after %s the terminal is %+v", age, who)
		}
	}
	f.Now = Start.Add(logins.Lifetime)
	noAccess(t, f, "after its time")
	f.Now = Start.Add(-time.Hour)
	noAccess(t, f, "with the clock set back")
	f.Now = Start

	dan := f.As(t, "dan")
	Lacks(t, Has(t, dan.Get("/console/logins"), 200), "laptop")
	Has(t, dan.Post("/console/logins", "form_token", f.FormTokenOf(dan), "id", one.ID), 404)
	auditor := f.As(t, "cyd")
	Lacks(t, Has(t, auditor.Get("/console/logins"), 200, "laptop"), one.ID)
	Has(t, auditor.Post("/console/logins", "form_token", f.FormTokenOf(auditor), "id", one.ID), 403)
	Has(t, ada.Post("/console/logins", "form_token", form, "id", one.ID), 303)
	noAccess(t, f, "once revoked")
}

func TestAttack_WEB_24_DeniedAndLateCodes(t *testing.T) {
	f := Filled(t)
	one := ask(t, f)
	ada := f.As(t, "ada")
	Has(t, ada.Post("/console/cli", "form_token", f.FormTokenOf(ada), "code", one.Code, "deny", one.ID), 200, "denied")
	noAccess(t, f, "once denied")

	one = ask(t, f)
	f.Now = Start.Add(logins.CodeLifetime)
	Has(t, ada.Post("/console/cli", "form_token", f.FormTokenOf(ada), "code", one.Code, "confirm", one.ID), 303) // to the passkey
	if _, err := f.Logins.Waiting(t.Context(), one.Code); !errors.Is(err, logins.ErrUnknown) {
		t.Errorf("an expired code: %v", err)
	}
	noAccess(t, f, "without a recent passkey")
}
