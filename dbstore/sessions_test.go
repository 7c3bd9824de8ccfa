package dbstore_test

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/test/kit/expect"
)

// Sessions are found by their ID, rotate once, end permanently, and are never too many; a challenge is spent once, however
// many try.
func TestSessions(t *testing.T) {
	r := newACMERoom(t)
	ctx, s := t.Context(), r.store.Sessions(r.led)
	now := time.Date(2026, 11, 25, 9, 30, 0, 123000, time.UTC)
	write := func(want error, p ...audit.RowChange) {
		t.Helper()
		if err := s.Write(ctx, p...); !errors.Is(err, want) {
			t.Fatalf("%T: got %v, want %v", p[0], err, want)
		}
	}

	one := sessions.Session{
		Kind: sessions.Officer, Subject: "ada", Credential: []byte{1, 2}, Entry: [32]byte{3}, Created: now, Seen: now, Authenticated: now,
		Form: "form", Op: audit.NewOpID(),
	}
	a, b, c := sessions.IDOf("a"), sessions.IDOf("b"), sessions.IDOf("c")
	write(nil, sessions.Put{ID: a, Session: one})
	write(audit.ErrExists, sessions.Put{ID: a, Session: one})

	got, err := s.Session(ctx, a)
	if err != nil {
		t.Fatalf("the stored session: %v", err)
	}
	expect.Equal(t, "the stored session: Subject", got.Subject, "ada")
	expect.Equal(t, "the stored session: Kind", got.Kind, sessions.Officer)
	expect.Equal(t, "the stored session: Entry", got.Entry, one.Entry)
	expect.Equal(t, "the stored session: Op", got.Op, one.Op)
	expect.Equal(t, "the stored session: Form", got.Form, "form")
	expect.Equal(t, "the stored session: Created", got.Created, now)
	expect.Equal(t, "the stored session: Seen", got.Seen, now)
	expect.Equal(t, "the stored session: Authenticated", got.Authenticated, now)
	expect.Equal(t, "the stored session: Credential", string(got.Credential), "\x01\x02")

	_, err = s.Session(ctx, b)
	expect.ErrorIs(t, "a session that never was", err, audit.ErrNotFound)

	write(nil, sessions.Touch{ID: a, At: now.Add(time.Minute)}, sessions.Touch{ID: a, At: now.Add(-time.Minute)},
		sessions.Touch{ID: b, At: now})
	later := now.Add(2 * time.Minute)
	write(nil, sessions.Rotate{From: a, To: b, Form: "other", At: later})
	write(audit.ErrConflict, sessions.Rotate{From: a, To: c, Form: "x", At: later})
	if _, err := s.Session(ctx, a); !errors.Is(err, audit.ErrNotFound) {
		t.Errorf("the old ID is alive: %v", err)
	}

	rotated, err := s.Session(ctx, b)
	if err != nil {
		t.Fatalf("the rotated session: %v", err)
	}
	expect.Equal(t, "the rotated session: Form", rotated.Form, "other")
	expect.Equal(t, "the rotated session: Authenticated", rotated.Authenticated, later)
	expect.Equal(t, "the rotated session: Created", rotated.Created, now)

	// A sign-in ends the session that the browser had.
	write(nil, sessions.Put{ID: c, Replaces: b, Session: one})
	if _, err := s.Session(ctx, b); !errors.Is(err, audit.ErrNotFound) {
		t.Errorf("signing in again keeps the old session: %v", err)
	}

	write(nil, sessions.Close{ID: c}, sessions.Close{ID: c})
	_, err = s.Session(ctx, c)
	expect.ErrorIs(t, "a closed session", err, audit.ErrNotFound)

	// Not too many: the longest idle session goes first, as do expired ones.
	for i := range sessions.Max + 10 {
		one.Subject, one.Created, one.Seen = fmt.Sprint("ada", i/sessions.MaxPerPerson), now.Add(time.Duration(i)*time.Second),
			now.Add(time.Duration(i)*time.Second)
		write(nil, sessions.Put{ID: sessions.ID{byte(i), byte(i >> 8), 1}, Session: one})
	}

	count := func() (n int) {
		for i := range sessions.Max + 10 {
			if _, err := s.Session(ctx, sessions.ID{byte(i), byte(i >> 8), 1}); err == nil {
				n++
			}
		}
		return n
	}

	if n := count(); n != sessions.Max {
		t.Errorf("got %d sessions, want %d", n, sessions.Max)
	}
	if _, err := s.Session(ctx, sessions.ID{9, 0, 1}); !errors.Is(err, audit.ErrNotFound) {
		t.Error("who was away longest stays")
	}

	one.Created, one.Seen = now.Add(time.Hour), now.Add(time.Hour)
	write(nil, sessions.Put{ID: a, Session: one})
	if n := count(); n != 0 {
		t.Errorf("%d sessions that ended stay", n)
	}

	var won atomic.Int32
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() {
			switch err := s.Write(ctx, sessions.Spend{Challenge: [32]byte{7}, Expires: now.Add(time.Minute), At: now}); {
			case err == nil:
				won.Add(1)
			case !errors.Is(err, audit.ErrExists):
				t.Errorf("spending a challenge = %v, want nil or ErrExists", err)
			}
		})
	}

	wg.Wait()
	if won.Load() != 1 {
		t.Errorf("a challenge was spent %d times", won.Load())
	}
	write(nil, sessions.Spend{Challenge: [32]byte{8}, Expires: now.Add(2 * time.Hour), At: now.Add(time.Hour)})

	// the row has gone: nobody accepts the challenge any more
	write(nil, sessions.Spend{Challenge: [32]byte{7}, Expires: now.Add(2 * time.Hour), At: now.Add(time.Hour)})
}

// WEB-03: one person who signs in again and again signs nobody else out, not even an officer of the same name as someone whom
// a provider vouches for.
func TestAttack_WEB_03_ManySessions(t *testing.T) {
	r := newACMERoom(t)
	ctx, s := t.Context(), r.store.Sessions(r.led)
	now := time.Date(2026, 11, 25, 9, 30, 0, 0, time.UTC)

	put := func(id sessions.ID, kind, subject string, at time.Time) {
		t.Helper()
		one := sessions.Session{
			Kind: kind, Subject: subject, Credential: []byte{}, Created: at, Seen: at, Authenticated: at, Form: "form", Op: audit.NewOpID(),
		}
		if err := s.Write(ctx, sessions.Put{ID: id, Session: one}); err != nil {
			t.Fatal(err)
		}
	}

	bob, eve := sessions.IDOf("bob"), sessions.IDOf("eve")
	put(bob, sessions.Officer, "bob", now)
	put(eve, sessions.OIDC, "mallory", now)
	open := 0
	for i := range sessions.Max + 10 {
		put(sessions.ID{byte(i), byte(i >> 8), 1}, sessions.Officer, "mallory", now.Add(time.Duration(i)*time.Second))
	}

	for i := range sessions.Max + 10 {
		if _, err := s.Session(ctx, sessions.ID{byte(i), byte(i >> 8), 1}); err == nil {
			open++
		}
	}

	for name, id := range map[string]sessions.ID{"bob": bob, "eve": eve} {
		if _, err := s.Session(ctx, id); err != nil {
			t.Errorf("ATTACK WORKED: %s is signed out: %v", name, err)
		}
	}

	if open != sessions.MaxPerPerson {
		t.Errorf("one person has %d sessions", open)
	}
}

// Views are each person's own; a name is unique, and nobody fills the table.
func TestViews(t *testing.T) {
	r := newACMERoom(t)
	ctx, s := t.Context(), r.store.Sessions(r.led)
	put := func(subject, name, query string) error {
		return s.Write(ctx, sessions.PutView{Kind: sessions.Officer, Subject: subject, Name: name, Query: query})
	}
	for i := range sessions.MaxViews {
		if err := put("ada", fmt.Sprintf("view %02d", i), "san:x"); err != nil {
			t.Fatal(err)
		}
	}

	if err := put("ada", "one more", "x"); !errors.Is(err, audit.ErrConflict) {
		t.Errorf("one too many: %v", err)
	}
	if err := errors.Join(put("ada", "view 00", "state:overdue"), put("bob", "' OR ''='", "x"),
		s.Write(ctx, sessions.DropView{Kind: sessions.Officer, Subject: "ada", Name: "view 01"})); err != nil {
		t.Fatal(err)
	}

	got, err := s.Views(ctx, sessions.Officer, "ada")
	if err != nil {
		t.Fatalf("Views: %v", err)
	}
	if len(got) != sessions.MaxViews-1 {
		t.Fatalf("Views: got %d views, want %d: %+v", len(got), sessions.MaxViews-1, got)
	}
	expect.Equal(t, "Views: the first", got[0], sessions.View{Name: "view 00", Query: "state:overdue"})
	expect.Equal(t, "Views: name of the second", got[1].Name, "view 02")

	if got, err := s.Views(ctx, sessions.OIDC, "ada"); err != nil || len(got) != 0 {
		t.Errorf("the views of somebody else = %v, %v; want none", got, err)
	}
}
