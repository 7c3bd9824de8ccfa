package hsmstore_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// begin makes a cluster of its own with a genesis.
func begin(t *testing.T, genesis func(c *cluster) error, names ...string) *cluster {
	t.Helper()
	tier.Real(t)

	c := &cluster{storetest.Empty(t.TempDir())}
	for _, n := range names {
		role := hsmstore.RoleAll
		n, of, has := strings.Cut(n, ":")
		if has {
			role = hsmstore.Role(of)
		}
		m := c.NewToken(t, n)
		m.Role = role
		c.HSMs = append(c.HSMs, m)
	}

	c.Start(t)
	if err := genesis(c); err != nil {
		t.Fatal(err)
	}

	return c
}

// usual is the current genesis with two keys besides.
func usual(c *cluster) error {
	acts := c.Store.Bootstrap.GenesisActs(issuerSpec, ocspSpec)
	grant, err := admin.Genesis(c.Ledger.Head(), acts)
	must(err)
	return c.Store.Bootstrap.Genesis(context.Background(), grant,
		audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts}, issuerSpec, ocspSpec)
}

// lines lets the ledger grow, and expects a line of exactly these keys for its checkpoint, each by that very key.
func (c *cluster) lines(t *testing.T, names ...string) {
	t.Helper()

	body := c.grow(t, 1)
	lines, err := c.Store.CheckpointSigner().SignCheckpoint(t.Context(), body)
	if err != nil {
		t.Fatal(err)
	}

	var signed []string
	for _, l := range lines {
		if l.Err != nil {
			continue
		}

		signed = append(signed, l.Key)
		sum := sha256.Sum256(body)
		ok := false

		switch pub := hsmstore.ForTest(c.Store).AnyKey(l.Key).Public().(type) {
		case ed25519.PublicKey:
			ok = ed25519.Verify(pub, body, l.Signature)
		case *ecdsa.PublicKey:
			ok = ecdsa.VerifyASN1(pub, sum[:], l.Signature)
		}
		if !ok {
			t.Errorf("the line of %s does not verify", l.Key)
		}
	}

	if !slices.Equal(signed, names) {
		t.Errorf("signed by %v, want %v", signed, names)
	}
}

// A member that is down costs its line, not the checkpoint; the last member that has a checkpoint key cannot leave; one that
// leaves takes its key with it.
func TestCheckpointLines(t *testing.T) {
	t.Parallel()
	c := begin(t, usual, "m1", "m2")
	ctx := t.Context()
	list, _ := c.DB.Leaf(0).Get(audit.TagCheckpointKeys)
	spkis, err := audit.ParseList(list)
	if err != nil || len(spkis) != 2 || !slices.Equal(spkis[1], c.Key(t, "checkpoint-m2").SPKI()) {
		t.Fatalf("leaf 0 names %d keys: %v", len(spkis), err)
	}
	c.lines(t, "checkpoint-m1", "checkpoint-m2")
	back := c.unavailable(t, "m2")
	c.lines(t, "checkpoint-m1")
	c.await(t, "m2", func(s hsmstore.HSMStatus) bool { return s.State != hsmstore.Up })
	c.lines(t, "checkpoint-m1")
	if !c.Store.Ready() {
		t.Error("without one checkpoint key the cluster is not ready")
	}
	back()
	c.await(t, "m2", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up })
	c.lines(t, "checkpoint-m1", "checkpoint-m2")

	serial := c.status("m2").Serial
	must(c.Store.Membership.Drain(ctx, "m2", "test", false))
	must(c.Store.Membership.RemoveHSM(ctx, granting(quorum.RemoveHSMAct("m2", serial)), "m2"))
	if s := hsmstore.ForTest(c.Store).AnyKey("checkpoint-m2").State(); s != hsmstore.KeyDestroyed {
		t.Errorf("the key of a member that left is %s", s)
	}
	c.lines(t, "checkpoint-m1")
	must(c.Store.Membership.Drain(ctx, "m1", "test", true))
	if err := c.Store.Membership.RemoveHSM(ctx, granting(quorum.RemoveHSMAct("m1", c.status("m1").Serial)), "m1"); !errors.Is(err,
		hsmstore.ErrStanding) {
		t.Errorf("the last member left: %v", err)
	}
	must(c.Store.Membership.Admit(ctx, "m1", "back"))

	again := c.HSMs[1]
	again.TokenSerial = ""
	c.join(t, again) // under another name of its key
	c.lines(t, "checkpoint-m1", "checkpoint-m2-2")
	must(c.Store.Membership.Drain(ctx, "m1", "test", false))
	c.lines(t, "checkpoint-m2-2")
	if err := c.Store.Membership.RemoveHSM(ctx, granting(quorum.RemoveHSMAct("m1", c.status("m1").Serial)), "m1"); !errors.Is(err,
		hsmstore.ErrStanding) {
		t.Errorf("the last key of leaf 0 left: %v", err)
	}
	must(c.Store.Membership.Admit(ctx, "m1", "back"))
	for _, name := range []string{"checkpoint-m1", "checkpoint-m2-2"} {
		k := c.Key(t, name)
		a, err := c.Store.Lifecycle.Attributes(ctx, name)
		must(err)
		if len(a) != 1 || !strings.Contains(fmt.Sprint(a), "EXTRACTABLE=false") {
			t.Errorf("%s has the attributes %v, want one copy with EXTRACTABLE=false", name, a)
		}

		spec := hsmstore.KeySpec{Name: "more", Purpose: audit.PurposeCheckpoint, Algorithm: "P-256"}
		_, err = c.Store.Lifecycle.GenerateKey(ctx, granting("x"), spec)
		expect.Error(t, "a checkpoint key for all members", err, "never leaves")

		err = c.Store.Lifecycle.Repair(ctx, granting(quorum.RepairKeyAct(name, k.HSMs()[0])), name, k.HSMs()[0])
		expect.Error(t, "Repair of "+name, err, "belongs to a single HSM and has no copy")
	}
}

// One member's journal knows a later tree than the database: the database was rolled back,
// whatever the other members say.
func TestOneHSMNoticesRollback(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	hooks := hsmstore.ForTest(c.Store)
	if _, err := hooks.SignExempt(t.Context(), c.Key(t, "checkpoint-m2"), checkpoint(c.Ledger.Origin(), 1<<40, 1)); err != nil {
		t.Fatal(err)
	}
	if err := audit.NewCheckpointer(c.Ledger, c.DB, c.Store.CheckpointSigner(), "").Sign(t.Context()); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("Sign: %v", err)
	}
	if _, err := c.Key(t, "issuing").Begin(t.Context(), issue(t, nil)); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("Begin: %v", err)
	}
}

// A member of role checkpoint holds its own keys and nothing else: the store gives it none,
// its token takes none and signs nothing else, and the role cannot be changed behind the
// officers' backs.
//
// Threat (HSMs and officers): Checkpoint PIN stolen. Defence: its token holds nothing else.
func TestRoleCheckpoint(t *testing.T) {
	c := begin(t, usual, "m1", "m2:checkpoint", "m3")
	ctx := t.Context()
	for _, k := range c.Store.Keys() {
		own := k.Name == "checkpoint-m2" || k.Name == "probe-m2"
		if slices.Contains(k.Members, "m2") != own || k.Purpose == audit.PurposeCheckpoint && !own {
			t.Errorf("key %s is on %v", k.Name, k.Members)
		}
	}
	c.lines(t, "checkpoint-m2")
	if err := once(ctx, c.Key(t, "issuing"), issue(t, nil)); err != nil {
		t.Fatal(err)
	}
	for op := range 2 {
		spec := hsmstore.KeySpec{Name: "more", Purpose: audit.PurposeDocument, Algorithm: "P-256", HSMs: []string{"m2"}}
		_, err := c.Store.Lifecycle.GenerateKey(ctx, granting(spec.Act()), spec)
		expect.Error(t, "a document key for m2", err, "has the role checkpoint")

		if op == 1 { // copied there
			spec.HSMs = []string{"m1", "m2"}
			_, err := c.Store.Lifecycle.GenerateKey(ctx, granting(spec.Act()), spec)
			expect.Error(t, "a copy of a document key for m2", err, "has the role checkpoint")
		}

		hsmstore.ForTest(c.Store).SetRole("m2", hsmstore.RoleAll) // a server that lies: the token's own account decides
	}
	hsmstore.ForTest(c.Store).SetRole("m2", hsmstore.RoleCheckpoint)

	m4 := c.NewToken(t, "m4")
	c.join(t, m4) // no checkpoint key: there is a member for that
	if k := hsmstore.ForTest(c.Store).AnyKey("checkpoint-m4"); k != nil {
		t.Errorf("m4 has checkpoint key %s", k.Name())
	}
	m5 := c.NewToken(t, "m5")
	m5.Role = hsmstore.RoleCheckpoint
	m5.SOPIN = nil
	c.join(t, m5)
	c.lines(t, "checkpoint-m2", "checkpoint-m5")
	for _, k := range c.Store.Keys() {
		if slices.Contains(k.Members, "m5") != strings.HasSuffix(k.Name, "-m5") {
			t.Errorf("key %s is on %v", k.Name, k.Members)
		}
	}
	// The role is recorded in the database and in the token's account.
	c.HSMs = append(c.HSMs, m4, m5)
	c.Store.Close()
	c.HSMs[1].Role = hsmstore.RoleAll
	quick := func(cfg *hsmstore.Config) { cfg.Settle = time.Millisecond }
	again := *c.Cluster
	if _, err := again.Open(ctx, quick); !errors.Is(err, hsmstore.ErrToken) || !strings.Contains(err.Error(), "role") {
		t.Errorf("the configuration forgot the role: %v", err)
	}
	fresh := &cluster{storetest.Empty(c.Dir)}
	fresh.Log, fresh.HSMs = c.Log, slices.Clone(c.HSMs[1:2])
	if _, err := fresh.Open(ctx, quick); !errors.Is(err, hsmstore.ErrToken) || !strings.Contains(err.Error(), "bound to role") {
		t.Errorf("configuration and database forgot the role: %v", err)
	}
	// A token that has other keys is not for that role.
	fresh.HSMs = []hsmstore.HSMConfig{c.HSMs[0], c.HSMs[2]}
	fresh.HSMs[1].Role = hsmstore.RoleCheckpoint
	stop, err := fresh.Open(ctx, quick)
	must(err)
	defer stop()
	await.Until(t, "m3 is fenced", func() bool { return fresh.status("m3").State == hsmstore.Fenced })
	expect.Error(t, "why m3 is fenced", fresh.status("m3").Err, "a token of its own")
}

// A ledger that began with one checkpoint key for all members continues as it is; members
// that join get that key and one of their own.
func TestOldCheckpointKey(t *testing.T) {
	t.Parallel()

	old := hsmstore.KeySpec{Name: "checkpoint", Purpose: audit.PurposeCheckpoint, Algorithm: "P-256"}
	c := begin(t, func(c *cluster) error {
		acts := []string{old.Act(), ocspSpec.Act()}
		for _, m := range c.Store.HSMs() {
			acts = append(acts, quorum.AddHSMAct(m.Name, m.Serial, ""), hsmstore.ForTest(c.Store).ProbeSpec(m.Name).Act())
		}
		grant, err := admin.Genesis(c.Ledger.Head(), acts)
		must(err)
		return hsmstore.ForTest(c.Store).GenesisOfOld(context.Background(), grant,
			audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts}, old, ocspSpec)
	}, "m1", "m2")

	c.lines(t, "checkpoint")
	must(c.Store.Membership.Drain(t.Context(), "m1", "test", false))
	c.lines(t, "checkpoint")
	must(c.Store.Membership.Admit(t.Context(), "m1", "back"))
	c.join(t, c.NewToken(t, "m3"))
	if k := c.Key(t, "checkpoint"); !slices.Equal(k.HSMs(), []string{"m1", "m2", "m3"}) {
		t.Errorf("the old key is on %v", k.HSMs())
	}

	c.lines(t, "checkpoint", "checkpoint-m3")
	for _, m := range []string{"m1", "m2"} {
		must(c.Store.Membership.Drain(t.Context(), m, "test", false))
		must(c.Store.Membership.RemoveHSM(t.Context(), granting(quorum.RemoveHSMAct(m, c.status(m).Serial)), m))
	}

	c.lines(t, "checkpoint", "checkpoint-m3")
}
