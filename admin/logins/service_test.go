package logins_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/test/fake/fakelogins"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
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

var eve = sessions.Session{Kind: sessions.OIDC, Subject: "eve", Entry: provider{1}, Roles: `[{"role": "signer"}]`}

// logIn asks for a login, and confirms it.
func logIn(ctx context.Context, s *logins.Service, token string, by sessions.Session) error {
	one, err := s.Ask(ctx, logins.DigestOf(token), "", "")
	if err != nil {
		return err
	}
	return s.Confirm(ctx, one, by)
}

func TestLoginsOfAUserAreLimited(t *testing.T) {
	s, _ := withEvesLogin(t, time.Now())
	for n := range logins.MaxPerPerson - 1 {
		expect.Outcome(t, "a login within the limit", logIn(t.Context(), s, fmt.Sprint("chl_", n), eve), "")
	}
	expect.Error(t, "one more", logIn(t.Context(), s, "chl_more", eve), "you already have 16")
}

func TestEachLoginHasItsOwnCode(t *testing.T) {
	s, _ := withEvesLogin(t, time.Now())
	for n := range 3 {
		asked, err := s.Ask(t.Context(), logins.DigestOf(fmt.Sprint("chl_", n)), "", "")
		expect.Outcome(t, "Ask", err, "")
		found, err := s.Waiting(t.Context(), strings.ToLower(asked.Code))
		expect.Outcome(t, "Waiting", err, "")
		expect.Equal(t, "the login with the code "+asked.Code, found.ID, asked.ID)
	}
}

// lastEntry remembers what was appended last.
type lastEntry struct {
	admin.EnrolmentLedger
	entry audit.Entry
}

func (l *lastEntry) Append(ctx context.Context, e audit.Entry, changes ...audit.RowChange) (audit.Appended, error) {
	l.entry = e
	return l.EnrolmentLedger.Append(ctx, e, changes...)
}

func TestRevocationRecordsWhoseLoginItWasAndWhy(t *testing.T) {
	s, id := withEvesLogin(t, time.Now())
	ledger := &lastEntry{EnrolmentLedger: s.Ledger}
	s.Ledger = ledger
	ada := admin.Principal{Kind: admin.ByOfficer, Name: "ada", Assignments: []rbac.Assignment{{Role: rbac.Administrator}}}
	expect.Outcome(t, "Revoke", s.Revoke(t.Context(), ada, id, "stolen"), "")

	got := map[audit.Tag]string{}
	for _, field := range ledger.entry.Fields {
		got[field.Tag] = string(field.Value)
	}
	expect.Equal(t, "the entry", got, map[audit.Tag]string{
		audit.TagRequester: "oidc:eve",
		audit.TagOutcome:   "signed out at the command line",
		audit.TagReason:    "revoked by officer:ada: stolen",
	})
}

// failingStorage makes each read an [inject.Point].
type failingStorage struct{ logins.Storage }

func (s failingStorage) ByToken(ctx context.Context, token logins.Digest) (logins.Login, error) {
	if err := inject.Point("ByToken"); err != nil {
		return logins.Login{}, err
	}
	return s.Storage.ByToken(ctx, token)
}

func (s failingStorage) Confirmed(ctx context.Context) ([]logins.Login, error) {
	if err := inject.Point("Confirmed"); err != nil {
		return nil, err
	}
	return s.Storage.Confirmed(ctx)
}

func TestServiceReportsEachFailedRead(t *testing.T) {
	ada := quorum.Officer{Name: "ada"}
	history := admin.History{Base: quorum.UserList{Officers: []quorum.Officer{ada}}}
	s := fakelogins.New(func(context.Context) (admin.History, error) { return history, inject.Point("UserLists") }, time.Now)
	s.Storage = failingStorage{s.Storage}
	entry, err := sessions.EntryDigest(history.Current(), ada)
	expect.Outcome(t, "EntryDigest", err, "")

	err = inject.EachFault(t, "Confirm", func() error {
		one := logins.Login{ID: "id", Token: logins.DigestOf("chl_ada")}
		return s.Confirm(t.Context(), one, sessions.Session{Kind: sessions.Officer, Subject: "ada", Entry: entry})
	})
	expect.Outcome(t, "Confirm", err, "")

	var who admin.Principal
	err = inject.EachFault(t, "Principal", func() (err error) {
		who, err = s.Principal(t.Context(), "chl_ada")
		return err
	})
	expect.Outcome(t, "Principal", err, "")

	err = inject.EachFault(t, "Revoke", func() error { return s.Revoke(t.Context(), who, "id", "") })
	expect.Outcome(t, "Revoke", err, "")
}

func TestCodeMayBeTypedInAnyCaseAndWidth(t *testing.T) {
	for typed, want := range map[string]string{"bbbb-zzzz": "BBBB-ZZZZ", "ＢＢｂｂＺＺｚｚ": "BBBB-ZZZZ", "bbbb-zzz": "", "abbb-zzzz": ""} {
		expect.Equal(t, "ParseCode of "+typed, logins.ParseCode(typed), want)
	}
}

func TestLoginOfAnOfficerWithADamagedEntryIsAnError(t *testing.T) {
	ada := quorum.Officer{Name: "ada"}
	users := func(context.Context) (admin.History, error) {
		return admin.History{Base: quorum.UserList{Officers: []quorum.Officer{ada}}}, nil
	}
	s := fakelogins.New(users, time.Now)

	entry, err := sessions.EntryDigest(quorum.UserList{}, ada)
	expect.ErrorIs(t, "EntryDigest", err, nil)
	session := sessions.Session{Kind: sessions.Officer, Subject: "ada", Entry: entry}
	expect.ErrorIs(t, "the login", logIn(t.Context(), s, "chl_ada", session), nil)

	ada.Passkeys = []quorum.Passkey{{Label: "\xff"}}
	_, err = s.Principal(t.Context(), "chl_ada")
	expect.Error(t, "Principal", err, "the entry of officer ada")
}
