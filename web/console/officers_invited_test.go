package console_test

import (
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	. "chancery/test/kit/consoletest"
)

func TestAnInvitedUserNeedsARequestOrAwaitsApproval(t *testing.T) {
	f := NewFixture(t)
	v := f.As(t, "ada")
	_, _, _ = f.Enrolments.Open(t.Context(), "zoe", nil, "officer:ada", 0)
	invited := &f.Enrolments.Items[0]
	invited.State = admin.EnrolmentDone
	invited.Passkeys = []quorum.Passkey{NewAuthenticator("zoe").Passkey}

	askToChangeUsers(t, f, func(next *quorum.UserList) { next.Quorum = 1 })
	Lacks(t, Has(t, v.Get("/console/officers"), 200, "Needs access request", `class="accept"`), "Pending approval")

	a := askToChangeUsers(t, f, func(next *quorum.UserList) {
		next.Officers = append(next.Officers, quorum.Officer{Name: "zoe", Passkeys: invited.Passkeys})
	})
	Lacks(t, Has(t, v.Get("/console/officers"), 200, "Pending approval", `href="/console/approvals/`+a.ID), `class="accept"`)

	a.State = admin.Rejected
	Has(t, v.Get("/console/officers"), 200, "Needs access request", `class="accept"`)
}
