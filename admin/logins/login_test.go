package logins_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/api/rbac"
	"chancery/test/fake/fakelogins"
)

func FuzzParseCode(f *testing.F) {
	for _, typed := range []string{"BCDF-GHJK", " bcdf ghjk\r\n", "\ufeffbcdfghjk", "ｂｃｄｆーＧＨＪＫ"} {
		if got := logins.ParseCode(typed); got != "BCDF-GHJK" {
			f.Errorf("%q is read as %q", typed, got)
		}
		f.Add(typed)
	}

	f.Fuzz(func(t *testing.T, typed string) {
		if code := logins.ParseCode(typed); logins.ParseCode(code) != code {
			t.Errorf("%q is read as %q, which is not a code", typed, code)
		}
	})
}

type provider [32]byte

func (p provider) Fingerprint() [32]byte { return p }

func TestSingleSignOn(t *testing.T) {
	s := fakelogins.New(func(context.Context) (admin.History, error) { return admin.History{}, nil }, time.Now)
	s.Provider = provider{1}
	one, err := s.Ask(t.Context(), logins.DigestOf("chl_x"), "", "")
	if err != nil {
		t.Fatal(err)
	}

	by := sessions.Session{Kind: sessions.OIDC, Subject: "eve", Entry: provider{1}, Roles: `[{"role": "administrator"}]`}
	if err := s.Confirm(t.Context(), one, by); err != nil {
		t.Fatal(err)
	}

	who, err := s.Principal(t.Context(), "chl_x")
	if who.Requester() != "oidc:eve" || !who.MaySome(rbac.ReadKeys) || who.MaySome(rbac.Propose) ||
		who.MaySome(rbac.ManageServiceAccounts) {
		t.Errorf("the terminal is %+v, %v", who, err)
	}

	s.Provider = provider{2}
	if _, err := s.Principal(t.Context(), "chl_x"); !errors.Is(err, logins.ErrUnknown) {
		t.Errorf("after the provider's settings have changed: %v", err)
	}
}

func TestEndedLoginStaysEnded(t *testing.T) {
	ada, bob := quorum.Officer{Name: "ada"}, quorum.Officer{Name: "bob"}
	history := admin.History{Base: quorum.UserList{Officers: []quorum.Officer{ada}}}
	change := func(officers ...quorum.Officer) {
		history.Changes = append(history.Changes, quorum.UserListChange{UserList: quorum.UserList{Officers: officers}})
	}

	s := fakelogins.New(func(context.Context) (admin.History, error) { return history, nil }, time.Now)
	logIn := func(token string) {
		one, err := s.Ask(t.Context(), logins.DigestOf(token), "", "")
		if err != nil {
			t.Fatal(err)
		}
		entry, _ := sessions.EntryDigest(history.Current(), ada)
		if err := s.Confirm(t.Context(), one, sessions.Session{Kind: sessions.Officer, Subject: "ada", Entry: entry}); err != nil {
			t.Fatal(err)
		}
	}

	expect := func(when, token string, want error) {
		if _, err := s.Principal(t.Context(), token); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", when, err, want)
		}
	}

	logIn("chl_old")
	change(ada, bob)
	expect("after another person joined", "chl_old", nil)

	change(bob)
	expect("after her removal", "chl_old", logins.ErrUnknown)
	change(ada, bob)
	expect("after her return", "chl_old", logins.ErrUnknown)

	logIn("chl_new")
	change(ada)
	expect("a login after her return", "chl_new", nil)
}
