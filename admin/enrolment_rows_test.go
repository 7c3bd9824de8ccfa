package admin_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/test/kit/expect"
)

// enrolmentRows are enrolments in memory. Any secret finds the first.
type enrolmentRows []admin.Enrolment

func (e enrolmentRows) Enrolment(context.Context, [32]byte) (admin.Enrolment, error) {
	return e[0], nil
}

func (e enrolmentRows) Enrolments(context.Context, int) ([]admin.Enrolment, error) {
	return slices.Clone(e), nil
}

func (n *node) enrolmentsWith(rows ...admin.Enrolment) *admin.Enrolments {
	return &admin.Enrolments{Ledger: n.db, Storage: enrolmentRows(rows), Approvals: n.Approvals, Now: func() time.Time { return today }}
}

var openLink = admin.Enrolment{
	ID: "1", Name: "ada", State: admin.EnrolmentOpen, Expires: today.Add(aDay),
	Passkeys: []quorum.Passkey{{ID: []byte{1}, SPKI: []byte{2}}},
}

func TestAHundredLinksCanBeOpen(t *testing.T) {
	n := newNode(t, nil)
	expect.Boundary(t, "the other links", 99, 100, func(others int) error {
		_, _, err := n.enrolmentsWith(slices.Repeat([]admin.Enrolment{openLink}, others)...).Open(t.Context(), "ada", nil, "test", 0)
		return err
	})
}

func TestEnrolmentsAreListedNewestFirst(t *testing.T) {
	older := admin.Enrolment{Created: today}
	newer := admin.Enrolment{Created: today.Add(time.Second)}
	expect.Equal(t, "the list", must(newNode(t, nil).enrolmentsWith(older, newer).List(t.Context())), []admin.Enrolment{newer, older})
}

func TestEntriesOfAnEnrolmentHaveItsRolesAndPasskeys(t *testing.T) {
	n := newNode(t, nil)
	link := openLink
	link.Roles = role(rbac.Auditor)
	enrolments := n.enrolmentsWith(link)
	fields := func(by, state string) (f audit.Fields) {
		f.Hash(audit.TagSubject, link.Subject())
		f.Text(audit.TagRequester, by)
		f.Text(audit.TagState, state)
		f.List(audit.TagRoles, []byte("auditor"))
		f.Uint64(audit.TagExpires, uint64(link.Expires.Unix()))
		return f
	}

	expect.ErrorIs(t, "Withdraw", enrolments.Withdraw(t.Context(), link.ID, "officer:bob", "unused"), nil)
	want := fields("officer:bob", "withdrawn")
	want.Text(audit.TagReason, "unused")
	n.db.expectEntry(t, audit.OpEnrol, want)

	_, _, err := enrolments.Finish(t.Context(), "secret", 1)
	expect.ErrorIs(t, "Finish", err, nil)
	want = fields("officer:ada", "done")
	want.List(audit.TagAttributes, fmt.Appendf(nil, "%x", sha256.Sum256(link.Passkeys[0].SPKI)))
	n.db.expectEntry(t, audit.OpEnrol, want)
}

func TestOfficersAreNotAskedForAnEnrolmentWithoutItsEntry(t *testing.T) {
	err := errorOf(newNode(t, nil).enrolmentsWith().Ask(t.Context(), openLink))
	expect.Error(t, "Ask", err, "has different passkeys or roles")
}

func TestEnrolmentWithoutRolesOnlyAddsPasskeys(t *testing.T) {
	ada := quorum.Officer{Name: "ada", Roles: role(rbac.Auditor)}
	next := new(admin.Enrolments).Next(quorum.UserList{Version: 1, Officers: []quorum.Officer{ada}}, openLink)

	ada.Passkeys = openLink.Passkeys
	expect.Equal(t, "the users", next.Officers, []quorum.Officer{ada})
}

func TestWithdrawnLinkIsRefusedBeforeItsPasskeyIsLookedAt(t *testing.T) {
	link := openLink
	link.State = admin.EnrolmentWithdrawn

	_, err := newNode(t, nil).enrolmentsWith(link).AddPasskey(t.Context(), "secret", quorum.Passkey{})
	expect.Error(t, "AddPasskey", err, "this link was used, withdrawn, or has expired")
}
