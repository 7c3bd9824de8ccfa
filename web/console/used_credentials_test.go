package console_test

import (
	"strings"
	"testing"

	"chancery/admin"
	. "chancery/test/kit/consoletest"
)

// An invitation whose passkeys were on the roster is used: nobody is led to put them there
// again when the officers removed them.
func TestAttack_WEB_09_Removed(t *testing.T) {
	f := NewFixture(t)
	_, _, _ = f.Enrolments.Open(t.Context(), "cyd", nil, "officer:ada", 0)
	f.Enrolments.Items[0].State, f.Enrolments.Items[0].Passkeys = admin.EnrolmentDone, []admin.Passkey{Passkeys()["cyd"].Passkey}
	v := f.As(t, "ada")
	accept := `class="accept"`
	f.Board.ChangeRoster(func(r *admin.Roster) { r.Officers = append(r.Officers[:2:2], r.Officers[3:]...) })
	if strings.Contains(v.Get("/console/officers").Body.String(), accept) {
		t.Error("ATTACK WORKED: the page offers to take passkeys up that the officers removed")
	}
	f.Enrolments.Items[0].Passkeys = append(f.Enrolments.Items[0].Passkeys, NewAuthenticator("cyd").Passkey)
	if strings.Contains(v.Get("/console/officers").Body.String(), accept) {
		t.Error("ATTACK WORKED: one that is new carries the removed one along")
	}
	f.Enrolments.Items[0].Passkeys = f.Enrolments.Items[0].Passkeys[1:]
	if !strings.Contains(v.Get("/console/officers").Body.String(), accept) {
		t.Error("a new one is not offered")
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
