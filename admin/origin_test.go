package admin_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
)

func creatorOf(who admin.Principal) admin.Creator {
	return admin.Creator{Requester: who.Requester(), Origin: who.Origin(), At: who.Created}
}

func wantCreator(t *testing.T, m *admin.ServiceAccounts, when string, c admin.Creator, want error) {
	t.Helper()
	who, err := m.Creator(t.Context(), c)
	if !errors.Is(err, want) || err == nil && who.Requester() != c.Requester {
		t.Errorf("%s: Creator(%s) = %s, %v; want %v", when, c.Requester, who.Requester(), err, want)
	}
}

func TestAnAccountStaysTheCreatorUntilItIsRevoked(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx := t.Context()
	dan := officer("dan", role(rbac.Administrator))
	m := r.serviceAccounts(dan.Assignments...)

	token, account, err := m.NewToken(ctx, dan, "desk", role(rbac.RegistrationOfficer), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	creator := creatorOf(must(m.ByToken(ctx, token)))
	byName := admin.Creator{Requester: creator.Requester, At: creator.At} // as earlier releases stored it

	for range 2 { // the second removes the row of the first token
		next, _, err := m.RotateToken(ctx, dan, account.ID, admin.Rotation{})
		if err != nil {
			t.Fatal(err)
		}
		must(m.ByToken(ctx, next))
	}
	wantCreator(t, m, "after its token was replaced", creator, nil)
	wantCreator(t, m, "after its token was replaced, by name", byName, nil)

	if err := m.Revoke(ctx, dan, account.ID, "leaked"); err != nil {
		t.Fatal(err)
	}
	r.now.Add(1)
	if _, _, err := m.NewToken(ctx, dan, "desk", role(rbac.RegistrationOfficer), time.Hour); err != nil {
		t.Fatal(err)
	}
	wantCreator(t, m, "after its name was given again", creator, admin.ErrAccessEnded)
	wantCreator(t, m, "after its name was given again, by name", byName, admin.ErrAccessEnded)
}

func TestAPersonWhoIsAddedAgainIsAnotherCreator(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	m := r.serviceAccounts(role(rbac.RegistrationOfficer)...)
	userList := must(r.approvals.UserLists(t.Context())).Current()
	dan, _ := userList.Officer("dan")
	creator := creatorOf(admin.PrincipalOf(userList, dan))

	r.roles(role(rbac.RegistrationOfficer, rbac.Administrator)...)
	wantCreator(t, m, "with another role", creator, nil)
	r.roles()
	wantCreator(t, m, "after leaving", creator, admin.ErrAccessEnded)
	r.serviceAccounts(role(rbac.RegistrationOfficer)...)
	wantCreator(t, m, "after the name was given again", creator, admin.ErrAccessEnded)
}

func TestAPersonWhoIsAddedAgainRevivesNoAccount(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	dan := officer("dan", role(rbac.Administrator))
	m := r.serviceAccounts(dan.Assignments...)
	create := func(name string) string {
		token, _, err := m.NewToken(t.Context(), dan, name, role(rbac.Signer), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}

	old := create("old")
	r.roles()
	r.now.Add(60)
	r.serviceAccounts(dan.Assignments...)
	fresh := create("new")

	if _, err := m.ByToken(t.Context(), old); !errors.Is(err, admin.ErrUnknownServiceAccount) {
		t.Errorf("the account of the person who left: %v, want ErrUnknownServiceAccount", err)
	}
	if _, err := m.ByToken(t.Context(), fresh); err != nil {
		t.Errorf("the account of the person who came: %v", err)
	}
	if ownerless := must(m.Ownerless(t.Context(), must(m.List(t.Context())))); len(ownerless) != 1 {
		t.Errorf("Ownerless = %v, want the old account", ownerless)
	}
}

func FuzzParseOrigin(f *testing.F) {
	f.Add(`{"kind":"login","token":{"login":"k8s","marks":"AAAA"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		origin, err := admin.ParseOrigin(text)
		if err != nil {
			return
		}
		stored := must(origin.Text())
		if again, err := admin.ParseOrigin(stored); err != nil || must(again.Text()) != stored {
			t.Errorf("%q is stored as %q, which reads as %+v, %v", text, stored, again, err)
		}
	})
}

func TestWhoseRequestsEndWithARevocation(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	dan := officer("dan", role(rbac.Administrator))
	m := r.serviceAccounts(dan.Assignments...)
	create := func() admin.ServiceAccount {
		_, account, err := m.NewToken(t.Context(), dan, "desk", role(rbac.Signer), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return account
	}
	revokeAndCreate := func(account admin.ServiceAccount) admin.ServiceAccount {
		if err := m.Revoke(t.Context(), dan, account.ID, "leaked"); err != nil {
			t.Fatal(err)
		}
		return create()
	}
	check := func(when string, asked time.Time, want bool) {
		t.Helper()
		got, err := m.RequesterWithdrawn(t.Context(), quorum.Proposal{Requester: "machine:desk/officer:dan", NotBefore: asked})
		if got != want || err != nil {
			t.Errorf("%s: RequesterWithdrawn = %v, %v; want %v", when, got, err, want)
		}
	}

	first := create()
	check("it has access", first.Created, false)

	r.now.Add(60)
	second := revokeAndCreate(first)
	check("it was revoked, and its name given again", first.Created, true)
	check("the new account asked", second.Created, false)

	const year = 365 * 24 * 3600
	r.now.Add(year)
	revokeAndCreate(second)
	r.now.Add(-year)
	check("it was created while the clock was ahead", second.Created, false)
}

func TestRequestsEndWithAKeyThatCouldHaveMadeThem(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx := t.Context()
	dan := officer("dan", role(rbac.Administrator))
	m := r.serviceAccounts(dan.Assignments...)

	var stopped [32]byte
	m.CheckKey = func(_ context.Context, spki [32]byte, _ time.Time) error {
		if spki == stopped {
			return admin.KeyError{Cause: errors.New("its key is blocked")}
		}
		return nil
	}
	check := func(when string, asked time.Time, want bool) {
		t.Helper()
		got, err := m.RequesterWithdrawn(ctx, quorum.Proposal{Requester: "machine:desk/officer:dan", NotBefore: asked})
		if got != want || err != nil {
			t.Errorf("%s: RequesterWithdrawn = %v, %v; want %v", when, got, err, want)
		}
	}

	issuer, oldKey, newKey := [32]byte{9}, [32]byte{1}, [32]byte{2}
	account := must(m.AddCertificate(ctx, dan, "desk", issuer, oldKey, role(rbac.Signer), time.Hour))
	check("it has access", account.Created, false)
	stopped = oldKey
	check("it is stopped", account.Created, true)

	stopped = [32]byte{}
	r.now.Add(60)
	must(m.RotateCertificate(ctx, dan, account.ID, issuer, newKey, admin.Rotation{}))
	check("its key was replaced", account.Created, false)

	stopped = oldKey
	check("its key was replaced and blocked", account.Created, true)
	check("the new key asked", account.Created.Add(time.Minute), false)

	r.now.Add(7200)
	check("it has expired, and its key is blocked", account.Created, true)
}
