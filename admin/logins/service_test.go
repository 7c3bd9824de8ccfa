package logins_test

import (
	"context"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/sessions"
	"chancery/api/rbac"
	"chancery/test/fake/fakelogins"
	"chancery/test/kit/expect"
)

const evesToken = "chl_eve"

// withEvesLogin returns a service with one confirmed login, and the login's ID.
func withEvesLogin(t *testing.T, at time.Time) (*logins.Service, string) {
	t.Helper()
	s := fakelogins.New(func(context.Context) (admin.History, error) { return admin.History{}, nil }, at.UTC)
	s.Provider = provider{1}
	one, err := s.Ask(t.Context(), logins.DigestOf(evesToken), "", "")
	if err != nil {
		t.Fatal(err)
	}

	_, err = s.Principal(t.Context(), evesToken)
	expect.ErrorIs(t, "Principal before the confirmation", err, logins.ErrUnknown)

	session := sessions.Session{Kind: sessions.OIDC, Subject: "eve", Entry: provider{1}, Roles: `[{"role": "signer"}]`}
	expect.Outcome(t, "Confirm", s.Confirm(t.Context(), one, session), "")
	return s, one.ID
}

func TestOnlyItsHolderOrAnAdministratorRevokesALogin(t *testing.T) {
	as := func(role rbac.Role) admin.Principal {
		return admin.Principal{Kind: admin.ByOfficer, Name: "ada", Assignments: []rbac.Assignment{{Role: role}}}
	}

	for _, c := range []struct {
		name   string
		by     admin.Principal
		reason string
	}{
		{"its holder", admin.Principal{Kind: admin.ByOIDC, Name: "eve"}, ""},
		{"an administrator", as(rbac.Administrator), ""},
		{"an auditor", as(rbac.Auditor), "only its holder"},
		{"a signer", as(rbac.Signer), "there is no command-line login"},
	} {
		s, id := withEvesLogin(t, time.Now())
		expect.Outcome(t, "Revoke by "+c.name, s.Revoke(t.Context(), c.by, id, ""), c.reason)

		_, err := s.Principal(t.Context(), evesToken)
		expect.Equal(t, "whether the login works after Revoke by "+c.name, err == nil, c.reason != "")
	}
}

func TestLoginBecomesStaleAndThenExpires(t *testing.T) {
	start := time.Now().Truncate(time.Second)
	s, _ := withEvesLogin(t, start)

	for _, c := range []struct {
		age   time.Duration
		stale bool
		want  error
	}{
		{age: -time.Hour, want: logins.ErrUnknown},
		{age: logins.FreshTime - time.Second},
		{age: logins.FreshTime, stale: true},
		{age: logins.Lifetime - time.Second, stale: true},
		{age: logins.Lifetime, want: logins.ErrUnknown},
	} {
		s.Now = start.Add(c.age).UTC
		who, err := s.Principal(t.Context(), evesToken)
		expect.ErrorIs(t, "Principal after "+c.age.String(), err, c.want)
		expect.Equal(t, "Stale after "+c.age.String(), who.Stale, c.stale)
	}
}
