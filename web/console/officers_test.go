package console_test

import (
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	. "chancery/test/kit/consoletest"
)

// An invitation whose passkeys were on the roster is used: nobody is led to put them there
// again when the officers removed them.
func TestAttack_WEB_09_Removed(t *testing.T) {
	f := NewFixture(t)
	_, _, _ = f.Enrolments.Open(t.Context(), "cyd", nil, "officer:ada", 0)
	f.Enrolments.Items[0].State, f.Enrolments.Items[0].Passkeys = admin.EnrolmentDone, []quorum.Passkey{Passkeys()["cyd"].Passkey}
	v := f.As(t, "ada")
	accept := `class="accept"`
	f.Approvals.ChangeUserList(func(r *quorum.UserList) { r.Officers = append(r.Officers[:2:2], r.Officers[3:]...) })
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
