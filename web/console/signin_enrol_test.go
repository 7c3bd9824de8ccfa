package console_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
	"chancery/web/console/signin"
)

// Someone who has the secret of a link sees the invitation; guessing reveals nothing, and is rate-limited. The secret is in
// forms alone: not in a path, a link, a redirect or the log.
func TestEnrolmentPage(t *testing.T) {
	f := NewFixture(t)
	_, _, _ = f.Enrolments.Open(t.Context(),
		"fay", []rbac.Assignment{{Role: rbac.CryptoOfficer}, {Role: rbac.Signer, Key: "release"}}, "officer:ada", 0)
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
		w := v.Post("/console/enrol/passkey", "secret", LinkOfEve,
			"label", "x", "assertion", answer)
		expect.Equal(t, fmt.Sprintf("enrolling with %v: status", name), w.Code, http.StatusUnprocessableEntity)
		if len(f.Enrolments.Items[0].Passkeys) != 0 {
			t.Errorf("enrolling with %v: got the passkeys %+v, want none", name, f.Enrolments.Items[0].Passkeys)
		}
	}

	// One passkey is enough only if that is confirmed. This one is on the roster already.
	f.Enrolments.Items[0].Passkeys = []quorum.Passkey{Passkeys()["eve"].Passkey}
	if w := v.Post("/console/enrol/finish", "secret", LinkOfEve, "passkeys", "1"); w.Code != http.StatusUnprocessableEntity ||
		!strings.Contains(w.Body.String(), "only one passkey") {
		t.Errorf("finishing with one passkey: status %d, want 422 and a warning", w.Code)
	}
	if w := v.Post("/console/enrol/finish", "secret", LinkOfEve, "passkeys", "1", "alone", "yes"); w.Code != 200 ||
		!strings.Contains(w.Body.String(), "Your passkey is approved") {
		t.Errorf("finishing: status %d, want 200 and the passkey approved", w.Code)
	}

	// A link that was used and one that never was get one answer.
	used := v.Post("/console/enrol", "secret", LinkOfEve)
	for range signin.AttemptLimit - 1 {
		w := v.Post("/console/enrol", "secret", strings.Repeat("0", 64))
		expect.Equal(t, "a link that never was: status", w.Code, http.StatusNotFound)
		expect.Equal(t, "a link that never was: status of the used link", used.Code, w.Code)
		if requestID.ReplaceAllString(w.Body.String(), "") != requestID.ReplaceAllString(used.Body.String(), "") {
			t.Errorf("a link that never was: its page differs from that of the used link:\n%s\n%s", w.Body, used.Body)
		}
	}

	for _, path := range []string{"/console/enrol", "/console/enrol/options", "/console/enrol/passkey", "/console/enrol/finish"} {
		if w := v.Post(path, "secret", LinkOfEve); w.Code != http.StatusTooManyRequests {
			t.Errorf("%s after %d guesses: status %d, want 429", path, signin.AttemptLimit, w.Code)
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
	f.Enrolments.Items[0].Passkeys = []quorum.Passkey{NewAuthenticator("cyd").Passkey}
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

	w := v.Post("/console/enrol/finish", "secret", LinkOfEve, "passkeys", "2")
	expect.Equal(t, "finishing with both passkeys seen: status", w.Code, 200)
	expect.Equal(t, "finishing with both passkeys seen: state of the link", f.Enrolments.Items[0].State, admin.EnrolmentDone)
}
