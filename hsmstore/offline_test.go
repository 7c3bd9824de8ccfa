package hsmstore_test

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// offline is a cluster with the offline member "vault", whose PIN three officers hold.
type offline struct {
	*cluster
	keys   []*admin.OfficerKey
	quorum int
}

// deepSpec is a key of the offline member.
var deepSpec = hsmstore.KeySpec{
	Name: "deep", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: issuerSpec.Subject, HSMs: []string{"vault"},
}

func newOffline(t *testing.T, more ...func(*cluster, *hsmstore.Config)) *offline {
	t.Helper()

	keys, officers := people(t, 3)
	c := &offline{cluster: copyCluster(t), keys: keys, quorum: 2}
	c.Start(t, func(cfg *hsmstore.Config) {
		cfg.Shares = sharesOf{c.DB}
		cfg.UserLists = func(context.Context) (admin.History, error) {
			return admin.History{Base: quorum.UserList{Officers: officers, Quorum: c.quorum}}, nil
		}
		for _, change := range more {
			change(c.cluster, cfg)
		}
	})

	vault := c.NewToken(t, "vault")
	vault.Role, vault.PIN = hsmstore.RoleOffline, nil
	c.join(t, vault)
	return c
}

func (c *offline) ask(t *testing.T, lasts time.Duration) hsmstore.Collection {
	t.Helper()
	one, err := c.Store.Custody.Activate(t.Context(), "vault", "test", lasts)
	if err != nil {
		t.Fatal(err)
	}
	return one
}

func (c *offline) give(t *testing.T, one hsmstore.Collection) {
	t.Helper()
	for _, k := range c.keys[:one.Sets[0].Threshold] {
		box, err := one.Sets[0].OpenFor(k.Name, k, one.Key)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Store.Custody.GiveShare(t.Context(), one.ID, k.Name, one.Sets[0].ID, box); err != nil {
			t.Fatal(err)
		}
	}
}

func (c *offline) activate(t *testing.T, lasts time.Duration) {
	t.Helper()
	c.give(t, c.ask(t, lasts))
	c.await(t, "vault", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up })
}

// Keys are generated there while it is active, and none is copied to it or from it.
func TestOfflineHSMKeepsItsKeys(t *testing.T) {
	t.Parallel()

	c := newOffline(t)
	if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(deepSpec.Act()), deepSpec); !asleep(err) {
		t.Errorf("a birth on an inactive member: %v", err)
	}

	c.activate(t, time.Hour)
	both := deepSpec
	both.HSMs = []string{"m1", "vault"}
	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(both.Act()), both)
	expect.Error(t, "a key on an offline member and on another one", err, "HSM vault is offline")

	everywhere := hsmstore.KeySpec{Name: "shallow", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: issuerSpec.Subject}
	if k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(everywhere.Act()), everywhere); err != nil || len(k.HSMs()) != 2 {
		t.Errorf("a key for all members: %v, %v", k, err)
	}
}

// An offline member signs while officers have activated it, and no longer than they said.
func TestOfflineHSM(t *testing.T) {
	c := newOffline(t)
	c.activate(t, time.Hour)
	k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(deepSpec.Act()), deepSpec)
	if err != nil {
		t.Fatal(err)
	}

	t.Run("signs after its worker died", func(t *testing.T) {
		pid := 0
		c.await(t, "vault", func(s hsmstore.HSMStatus) bool { pid = s.Pid; return pid > 0 })
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		c.await(t, "vault", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up && s.Pid != pid })
		if err := signAndCommit(t.Context(), k, issue(t, k)); err != nil {
			t.Error(err)
		}
	})

	t.Run("stops when it is deactivated", func(t *testing.T) {
		if err := c.Store.Custody.Deactivate(t.Context(), "vault", "test"); err != nil {
			t.Fatal(err)
		}
		if err := signAndCommit(t.Context(), k, issue(t, k)); !asleep(err) {
			t.Errorf("ATTACK WORKED: after its end: %v", err)
		}
		if !c.Store.Ready() {
			t.Error("the cluster is not ready because an offline member sleeps")
		}
	})

	t.Run("stops when its time is over", func(t *testing.T) {
		c.quorum = 3
		c.activate(t, await.Scaled(2*time.Second))
		c.await(t, "vault", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Inactive })
		if err := signAndCommit(t.Context(), k, issue(t, k)); !asleep(err) {
			t.Errorf("ATTACK WORKED: after its time: %v", err)
		}
	})

	one := c.ask(t, time.Hour)
	t.Run("needs the quorum that has risen", func(t *testing.T) {
		if n := one.Sets[0].Threshold; n != 3 || one.Lasts() != time.Hour {
			t.Errorf("ATTACK WORKED: the quorum is 3 now, and %d officers activate the member, for %v", n, one.Lasts())
		}
	})

	t.Run("is not activated for longer than officers were asked", func(t *testing.T) {
		if _, err := c.Store.Custody.Activate(t.Context(), "vault", "test", 24*time.Hour); !errors.Is(err, hsmstore.ErrStanding) {
			t.Errorf("a longer activation while officers give shares for a short one: %v", err)
		}
	})

	t.Run("stays drained whatever shares arrive", func(t *testing.T) {
		if err := c.Store.Membership.Drain(t.Context(), "vault", "test", false); err != nil {
			t.Error(err)
		}

		c.give(t, one)
		c.await(t, "vault", func(s hsmstore.HSMStatus) bool { return s.Err != nil }) // of the activation
		if s := c.status("vault"); s.State != hsmstore.Out {
			t.Errorf("ATTACK WORKED: shares that were asked for before brought a drained member up: %s", s.State)
		}
		if err := c.Store.Membership.Admit(t.Context(), "vault", "test"); err != nil {
			t.Error(err)
		}
	})
}

// The backup of an offline key never needs fewer officers than an activation does.
func TestBackupOfAnOfflineKeyFollowsTheQuorum(t *testing.T) {
	t.Parallel()

	var far hsmstore.HSMConfig
	c := newOffline(t, func(c *cluster, cfg *hsmstore.Config) {
		cfg.Backup = c.DB
		cfg.BackupToken = func(string) (hsmstore.HSMConfig, error) { return far, nil }
	})
	far = c.NewToken(t, "far")
	rec := c.Designate(t, far)
	backUp := func() {
		_, err := c.Store.Backups.Backup(t.Context(), granting(quorum.BackupAct("far", rec.Serial)), "far")
		must(err)
	}
	backUp()

	c.activate(t, time.Hour)
	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(deepSpec.Act()), deepSpec)
	must(err)
	expectBackup := func(threshold int, missing ...string) {
		t.Helper()
		keys, err := c.Store.Backups.BackupKeys(t.Context(), "far")
		must(err)
		locked, err := protocol.ParseLocked(keys[len(keys)-1].Blob)
		must(err)
		expect.Equal(t, "the shares that unlock the backup", locked.Shares.Threshold, threshold)

		lacking, err := c.Store.Backups.MissingBackups(t.Context(), "far")
		must(err)
		expect.Equal(t, "the missing keys", lacking, missing)
	}
	expectBackup(2)

	c.quorum = 3
	expectBackup(2, "deep")

	// The PIN follows the quorum up at the next activation, and never down.
	expect.ErrorIs(t, "Deactivate", c.Store.Custody.Deactivate(t.Context(), "vault", "test"), nil)
	c.activate(t, time.Hour)
	c.quorum = 2
	expectBackup(2, "deep")
	backUp()
	expectBackup(3)

	// Once the key exists only in its backup, the officers who can unlock that must stay.
	now := quorum.UserList{Quorum: 2}
	for _, k := range c.keys {
		officer, err := k.Officer()
		must(err)
		now.Officers = append(now.Officers, officer)
	}
	fewer := quorum.UserList{Quorum: 2, Officers: now.Officers[:2]}
	membership := c.Store.Membership
	expect.ErrorIs(t, "fewer officers, with the HSM", membership.CheckUserList(t.Context(), now, fewer), nil)

	must(c.Store.Custody.Deactivate(t.Context(), "vault", "test"))
	must(membership.Fence(t.Context(), "vault", "it is lost"))
	expect.Error(t, "fewer officers, without the HSM", membership.CheckUserList(t.Context(), now, fewer), "exists only in its backup")
	expect.ErrorIs(t, "the same officers", membership.CheckUserList(t.Context(), now, now), nil)
	expect.ErrorIs(t, "a backup that is beyond reach already", membership.CheckUserList(t.Context(), fewer, fewer), nil)
}

func TestOnlineHSMIsNotActivated(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	if _, err := c.Store.Custody.Activate(t.Context(), "m1", "test", 0); !errors.Is(err, hsmstore.ErrStanding) {
		t.Errorf("activating a member that is online: %v", err)
	}
}

// asleep reports whether an error names the member that officers must activate.
func asleep(err error) bool {
	e, ok := errors.AsType[*hsmstore.InactiveError](err)
	return ok && e.HSM == "vault"
}
