// Package fakelogins keeps command-line logins in memory, for the tests of pages and routes.
package fakelogins

import (
	"context"
	"slices"
	"sync"
	"time"

	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/test/fake/stub"
)

// New returns the real service on an empty store.
func New(userLists func(context.Context) (admin.History, error), now func() time.Time) *logins.Service {
	s := &store{}
	return &logins.Service{Ledger: s, Storage: s, Users: stub.UserLists(userLists), Now: now}
}

// Fill adds a login that waits with the code BCDF-GHJK, and one with the given ID that a user of single sign-on confirmed.
func Fill(s *logins.Service, id string) {
	waiting := logins.Login{
		ID: "0a", Code: "BCDF-GHJK", Device: "ada@build-7", Address: "2001:db8::7", Created: s.Now(), Expires: s.Now().Add(time.Hour),
	}
	confirmed := waiting
	confirmed.ID = id
	confirmed.Code = ""
	confirmed.Person = logins.Person{Kind: sessions.OIDC, Subject: "eve", Roles: "[]"}
	s.Provider = provider{}
	s.Storage.(*store).rows = []logins.Login{waiting, confirmed}
}

type provider struct{}

func (provider) Fingerprint() [32]byte { return [32]byte{} }

type store struct {
	mu   sync.Mutex
	rows []logins.Login
}

func (s *store) Append(ctx context.Context, _ audit.Entry, p ...audit.RowChange) (audit.Appended, error) {
	return audit.Appended{}, s.Write(ctx, p...)
}

func (s *store) Write(_ context.Context, all ...audit.RowChange) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	drop := func(id string) { s.rows = slices.DeleteFunc(s.rows, func(l logins.Login) bool { return l.ID == id }) }
	switch p := all[0].(type) {
	case logins.Put:
		s.rows = append(s.rows, p.Login)
	case logins.Confirm:
		drop(p.ID)
		p.Code = ""
		s.rows = append(s.rows, p.Login)
	case logins.End:
		drop(p.ID)
	}

	return nil
}

func (s *store) where(wanted func(logins.Login) bool) []logins.Login {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.rows), func(l logins.Login) bool { return !wanted(l) })
}

func first(found []logins.Login) (logins.Login, error) {
	if len(found) == 0 {
		return logins.Login{}, audit.ErrNotFound
	}
	return found[0], nil
}

func (s *store) ByToken(_ context.Context, token logins.Digest) (logins.Login, error) {
	return first(s.where(func(l logins.Login) bool { return l.Token == token }))
}

func (s *store) ByCode(_ context.Context, code string) (logins.Login, error) {
	return first(s.where(func(l logins.Login) bool { return l.Code == code }))
}

func (s *store) Confirmed(context.Context) ([]logins.Login, error) {
	return s.where(func(l logins.Login) bool { return !l.Waits() }), nil
}
