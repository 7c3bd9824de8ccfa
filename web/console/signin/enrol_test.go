package signin_test

import (
	"net/http"
	"strings"
	"testing"

	"chancery/admin"
	. "chancery/test/kit/consoletest"
	"chancery/web/console/signin"
)

// Someone who has the secret of a link sees the invitation; guessing reveals nothing, and is rate-limited. The secret is in
// forms alone: not in a path, a link, a redirect or the log.
func TestEnrolmentPage(t *testing.T) {
	f := NewFixture(t)
	_, _, _ = f.Enrolments.Open(t.Context(),
		"fay", []admin.Assignment{{Role: admin.CryptoOfficer}, {Role: admin.Signer, Key: "release"}}, "officer:ada", 0)
	v := f.NewVisitor()
	if w := v.Get("/console/enrol?secret=" + LinkOfEve); w.Code != 200 || strings.Contains(w.Body.String(), "fay") ||
		strings.Contains(w.Body.String(), LinkOfEve) {
		t.Errorf("a secret in the address is taken: %d", w.Code)
	}

	w := v.Post("/console/enrol", "secret", LinkOfEve)
	for _, want := range []string{
		"fay", "officer:ada", "Crypto officer", "Signer, key release", "Add two passkeys", `data-passkey="create"`,
	} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("the invitation lacks %q", want)
		}
	}

	if strings.Contains(w.Body.String(), `id="finish"`) {
		t.Error("it can be finished without a passkey")
	}
	if w := v.Post("/console/enrol/finish", "secret", LinkOfEve, "alone", ""); w.Code != http.StatusUnprocessableEntity ||
		f.Enrolments.Items[0].State != admin.EnrolmentOpen {
		t.Errorf("finishing without a passkey: %d", w.Code)
	}

	challenge := f.Challenge("enrol " + f.Enrolments.Items[0].ID)
	for name, answer := range map[string]string{
		"nothing": "", "no JSON": "x", "an assertion": Passkeys()["ada"].Answer(challenge),
		"a challenge of another link": Passkeys()["ada"].Answer(f.Challenge("enrol ffffffffffffffff")),
		"of a sign-in":                Passkeys()["ada"].Answer(f.Challenge("sign-in")),
	} {
		if w := v.Post("/console/enrol/passkey", "secret", LinkOfEve,
			"label", "x", "assertion", answer); w.Code != http.StatusUnprocessableEntity || len(f.Enrolments.Items[0].Passkeys) != 0 {
			t.Errorf("%s: %d", name, w.Code)
		}
	}

	// One passkey is enough only if that is confirmed. This one is on the roster already.
	f.Enrolments.Items[0].Passkeys = []admin.Passkey{Passkeys()["eve"].Passkey}
	if w := v.Post("/console/enrol/finish", "secret", LinkOfEve, "passkeys", "1"); w.Code != http.StatusUnprocessableEntity ||
		!strings.Contains(w.Body.String(), "only one passkey") {
		t.Errorf("one passkey: %d", w.Code)
	}
	if w := v.Post("/console/enrol/finish", "secret", LinkOfEve, "passkeys", "1", "alone", "yes"); w.Code != 200 ||
		!strings.Contains(w.Body.String(), "Your passkey is approved") {
		t.Errorf("finishing: %d", w.Code)
	}

	// A link that was used and one that never was get one answer.
	used := v.Post("/console/enrol", "secret", LinkOfEve)
	for range signin.AttemptLimit - 1 {
		w := v.Post("/console/enrol", "secret", strings.Repeat("0", 64))
		if w.Code != http.StatusNotFound || used.Code != w.Code ||
			requestID.ReplaceAllString(w.Body.String(), "") != requestID.ReplaceAllString(used.Body.String(), "") {
			t.Errorf("%d", w.Code)
		}
	}

	for _, path := range []string{"/console/enrol", "/console/enrol/options", "/console/enrol/passkey", "/console/enrol/finish"} {
		if w := v.Post(path, "secret", LinkOfEve); w.Code != http.StatusTooManyRequests {
			t.Errorf("%s after %d guesses: %d", path, signin.AttemptLimit, w.Code)
		}
	}

	if strings.Contains(f.Logged.String(), LinkOfEve) {
		t.Error("the log has the secret")
	}
}

// WEB-18: someone who finishes an enrolment finishes what the page showed; a passkey that someone else made with the link
// meanwhile is shown first.
func TestAttack_WEB_18_Enrolment(t *testing.T) {
	f := NewFixture(t)
	_, _, _ = f.Enrolments.Open(t.Context(), "cyd", nil, "officer:ada", 0)
	f.Enrolments.Items[0].Passkeys = []admin.Passkey{NewAuthenticator("cyd").Passkey}
	v := f.NewVisitor()
	page := v.Post("/console/enrol", "secret", LinkOfEve).Body.String()
	if !strings.Contains(page, `name="passkeys" value="1"`) {
		t.Error("the form does not say how many passkeys the page shows")
	}

	other := NewAuthenticator("mallory").Passkey
	f.Enrolments.Items[0].Passkeys = append(f.Enrolments.Items[0].Passkeys, other)

	for _, seen := range []string{"1", "", "x", "3"} {
		w := v.Post("/console/enrol/finish", "secret", LinkOfEve, "passkeys", seen, "alone", "yes")
		if w.Code != 422 || f.Enrolments.Items[0].State != admin.EnrolmentOpen || !strings.Contains(w.Body.String(), other.Label) {
			t.Errorf("ATTACK WORKED: %q: %d, the link is %s", seen, w.Code, f.Enrolments.Items[0].State)
		}
	}

	if w := v.Post("/console/enrol/finish", "secret", LinkOfEve, "passkeys", "2"); w.Code != 200 ||
		f.Enrolments.Items[0].State != admin.EnrolmentDone {
		t.Errorf("%d", w.Code)
	}
}
