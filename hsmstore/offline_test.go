package hsmstore_test

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/await"
)

// An offline member signs while officers have activated it, even after its worker died, and no longer than they said. Keys
// are generated there and stay there.
func TestOfflineMember(t *testing.T) {
	c := copyCluster(t)
	keys, officers := people(t, 3)
	quorum := 2
	stop, err := c.Open(t.Context(), func(cfg *hsmstore.Config) {
		cfg.Shares = sharesOf{c.DB}
		cfg.Rosters = func(context.Context) (admin.History, error) {
			return admin.History{Base: admin.Roster{Officers: officers, Quorum: quorum}}, nil
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	vault := c.NewToken(t, "vault")
	vault.Role, vault.PIN = hsmstore.RoleOffline, nil
	c.join(t, vault)
	spec := hsmstore.KeySpec{
		Name: "deep", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: issuerSpec.Subject, Members: []string{"vault"},
	}
	if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec); !asleep(err) {
		t.Errorf("a birth on an inactive member: %v", err)
	}
	ask := func(lasts time.Duration) hsmstore.Collection {
		t.Helper()
		one, err := c.Store.Custody.Activate(t.Context(), "vault", "test", lasts)
		if err != nil {
			t.Fatal(err)
		}
		return one
	}
	give := func(one hsmstore.Collection) {
		t.Helper()
		for _, k := range keys[:one.Sets[0].Threshold] {
			box, err := one.Sets[0].OpenFor(k, one.Key)
			if err != nil {
				t.Fatal(err)
			}
			if err := c.Store.Custody.GiveShare(t.Context(), one.ID, k.Name, one.Sets[0].ID, box); err != nil {
				t.Fatal(err)
			}
		}
	}
	activate := func(lasts time.Duration) {
		t.Helper()
		give(ask(lasts))
		c.await(t, "vault", func(s hsmstore.MemberStatus) bool { return s.State == hsmstore.Up })
	}
	activate(time.Hour)
	both := spec
	both.Members = []string{"m1", "vault"}
	if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(both.Act()), both); err == nil {
		t.Error("ATTACK WORKED: a key is on an offline member and on another one")
	}
	k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	if err != nil {
		t.Fatal(err)
	}
	everywhere := hsmstore.KeySpec{Name: "shallow", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: issuerSpec.Subject}
	if k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(everywhere.Act()), everywhere); err != nil || len(k.Members()) != 2 {
		t.Errorf("a key for all members: %v, %v", k, err)
	}
	pid := 0
	c.await(t, "vault", func(s hsmstore.MemberStatus) bool { pid = s.Pid; return pid > 0 })
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	c.await(t, "vault", func(s hsmstore.MemberStatus) bool { return s.State == hsmstore.Up && s.Pid != pid })
	if err := once(t.Context(), k, issue(t, k)); err != nil {
		t.Error(err)
	}
	if err := c.Store.Custody.Deactivate(t.Context(), "vault", "test"); err != nil {
		t.Fatal(err)
	}
	if err := once(t.Context(), k, issue(t, k)); !asleep(err) {
		t.Errorf("ATTACK WORKED: after its end: %v", err)
	}
	if !c.Store.Ready() {
		t.Error("the cluster is not ready because an offline member sleeps")
	}

	quorum = 3
	activate(await.Scaled(2 * time.Second))
	c.await(t, "vault", func(s hsmstore.MemberStatus) bool { return s.State == hsmstore.Inactive })
	if err := once(t.Context(), k, issue(t, k)); !asleep(err) {
		t.Errorf("ATTACK WORKED: after its time: %v", err)
	}
	one := ask(time.Hour)
	if n := one.Sets[0].Threshold; n != 3 || one.Lasts() != time.Hour {
		t.Errorf("ATTACK WORKED: the quorum is 3 now, and %d officers activate the member, for %v", n, one.Lasts())
	}
	if _, err := c.Store.Custody.Activate(t.Context(), "vault", "test", 24*time.Hour); !errors.Is(err, hsmstore.ErrStanding) {
		t.Errorf("a longer activation while officers give shares for a short one: %v", err)
	}
	if err := c.Store.Membership.Drain(t.Context(), "vault", "test", false); err != nil {
		t.Error(err)
	}
	give(one)
	c.await(t, "vault", func(s hsmstore.MemberStatus) bool { return s.Err != nil }) // of the activation
	if s := c.status("vault"); s.State != hsmstore.Out {
		t.Errorf("ATTACK WORKED: shares that were asked for before brought a drained member up: %s", s.State)
	}
	if err := c.Store.Membership.Admit(t.Context(), "vault", "test"); err != nil {
		t.Error(err)
	}
	if _, err := c.Store.Custody.Activate(t.Context(), "m1", "test", 0); !errors.Is(err, hsmstore.ErrStanding) {
		t.Errorf("activating a member that is online: %v", err)
	}
}

// asleep reports whether an error names the member that officers must activate.
func asleep(err error) bool {
	e, ok := errors.AsType[*hsmstore.InactiveError](err)
	return ok && e.Member == "vault"
}
