package hsmstore_test

import (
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

// newEmptyCluster starts a cluster of new tokens, before its genesis. The HSMs with the role checkpoint are listed a second time.
func newEmptyCluster(t *testing.T, hsms []string, checkpointOnly ...string) *cluster {
	t.Helper()
	tier.Real(t)

	c := &cluster{storetest.Empty(t.TempDir())}
	for _, name := range hsms {
		hsm := c.NewToken(t, name)
		hsm.Role = hsmstore.RoleAll
		if slices.Contains(checkpointOnly, name) {
			hsm.Role = hsmstore.RoleCheckpoint
		}
		c.HSMs = append(c.HSMs, hsm)
	}

	c.Start(t)
	return c
}

// approveGenesis returns the grant and the first audit log entry for some acts.
func (c *cluster) approveGenesis(acts []string) (*admin.Grant, audit.Genesis) {
	grant, err := admin.Genesis(c.Ledger.Head(), acts)
	must(err)
	return grant, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts}
}

// createCA runs the genesis, with an issuing key and an OCSP key.
func (c *cluster) createCA(t *testing.T) {
	grant, genesis := c.approveGenesis(c.Store.Bootstrap.GenesisActs(issuerSpec, ocspSpec))
	must(c.Store.Bootstrap.Genesis(t.Context(), grant, genesis, issuerSpec, ocspSpec))
}

// signNextCheckpoint appends an entry, calls SignCheckpoint, and returns the names of the keys that signed. It marks a key whose
// signature is invalid.
func (c *cluster) signNextCheckpoint(t *testing.T) (keys []string) {
	t.Helper()

	body := c.grow(t, 1)
	lines, err := c.Store.CheckpointSigner().SignCheckpoint(t.Context(), body)
	if err != nil {
		t.Fatalf("SignCheckpoint: %v", err)
	}

	for _, line := range lines {
		switch {
		case line.Err != nil:
		case verifiesCheckpoint(hsmstore.ForTest(c.Store).AnyKey(line.Key), body, line.Signature):
			keys = append(keys, line.Key)
		default:
			keys = append(keys, line.Key+" (invalid signature)")
		}
	}
	return keys
}

func verifiesCheckpoint(key *hsmstore.Key, body, signature []byte) bool {
	switch public := key.Public().(type) {
	case ed25519.PublicKey:
		return ed25519.Verify(public, body, signature)
	case *ecdsa.PublicKey:
		digest := sha256.Sum256(body)
		return ecdsa.VerifyASN1(public, digest[:], signature)
	}
	return false
}

// removalGrant returns the officers' approval to remove an HSM.
func (c *cluster) removalGrant(hsm string) *admin.Grant {
	return granting(quorum.RemoveHSMAct(hsm, c.status(hsm).Serial))
}

func TestEachHSMSignsCheckpointsWithItsOwnKey(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c := newEmptyCluster(t, []string{"m1", "m2"})
	c.createCA(t)
	membership := c.Store.Membership

	list, _ := c.DB.Leaf(0).Get(audit.TagCheckpointKeys)
	listed, err := audit.ParseList(list)
	must(err)
	expect.Equal(t, "the checkpoint keys in entry 0", listed, [][]byte{c.Key(t, "checkpoint-m1").SPKI(), c.Key(t, "checkpoint-m2").SPKI()})
	expect.Equal(t, "the signers at first", c.signNextCheckpoint(t), []string{"checkpoint-m1", "checkpoint-m2"})

	// An unavailable HSM costs its signature, and not the checkpoint.
	restore := c.unavailable(t, "m2")
	expect.Equal(t, "the signers when m2 fails", c.signNextCheckpoint(t), []string{"checkpoint-m1"})
	c.await(t, "m2", func(s hsmstore.HSMStatus) bool { return s.State != hsmstore.Up })
	expect.Equal(t, "the signers while m2 is down", c.signNextCheckpoint(t), []string{"checkpoint-m1"})
	expect.Equal(t, "Ready while m2 is down", c.Store.Ready(), true)

	restore()
	c.await(t, "m2", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Up })
	expect.Equal(t, "the signers when m2 is up again", c.signNextCheckpoint(t), []string{"checkpoint-m1", "checkpoint-m2"})

	// Removing an HSM destroys its key, so the last HSM with a checkpoint key cannot be removed.
	must(membership.Drain(ctx, "m2", "test", false))
	must(membership.RemoveHSM(ctx, c.removalGrant("m2"), "m2"))
	expect.Equal(t, "the key of the removed HSM", hsmstore.ForTest(c.Store).AnyKey("checkpoint-m2").State(), hsmstore.KeyDestroyed)
	expect.Equal(t, "the signers after the removal", c.signNextCheckpoint(t), []string{"checkpoint-m1"})

	must(membership.Drain(ctx, "m1", "test", true))
	expect.ErrorIs(t, "RemoveHSM of the last HSM", membership.RemoveHSM(ctx, c.removalGrant("m1"), "m1"), hsmstore.ErrStanding)
	must(membership.Admit(ctx, "m1", "back"))

	// An HSM that is added again gets a new key, which cannot replace the last key of entry 0.
	readded := c.HSMs[1]
	readded.TokenSerial = ""
	c.join(t, readded)
	expect.Equal(t, "the signers after m2 is added again", c.signNextCheckpoint(t), []string{"checkpoint-m1", "checkpoint-m2-2"})

	must(membership.Drain(ctx, "m1", "test", false))
	expect.Equal(t, "the signers while m1 is drained", c.signNextCheckpoint(t), []string{"checkpoint-m2-2"})
	err = membership.RemoveHSM(ctx, c.removalGrant("m1"), "m1")
	expect.ErrorIs(t, "RemoveHSM of the HSM with the last key of entry 0", err, hsmstore.ErrStanding)
	must(membership.Admit(ctx, "m1", "back"))

	// No checkpoint key is ever copied.
	for _, name := range []string{"checkpoint-m1", "checkpoint-m2-2"} {
		k := c.Key(t, name)
		a, err := c.Store.Lifecycle.Attributes(ctx, name)
		must(err)
		if len(a) != 1 || !strings.Contains(fmt.Sprint(a), "EXTRACTABLE=false") {
			t.Errorf("%s has the attributes %v, want one copy with EXTRACTABLE=false", name, a)
		}

		spec := hsmstore.KeySpec{Name: "more", Purpose: audit.PurposeCheckpoint, Algorithm: "P-256"}
		_, err = c.Store.Lifecycle.GenerateKey(ctx, granting("x"), spec)
		expect.Error(t, "GenerateKey of a checkpoint key for all HSMs", err, "never leaves")

		err = c.Store.Lifecycle.Repair(ctx, granting(quorum.RepairKeyAct(name, k.HSMs()[0])), name, k.HSMs()[0])
		expect.Error(t, "Repair of "+name, err, "belongs to a single HSM and has no copy")
	}
}

// If the journal of one HSM has a larger tree than the database, the database was rolled back, whatever the other HSMs report.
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

// An HSM with the role checkpoint holds only its own keys. The server gives it no others, its token accepts no others, and the role
// cannot be changed without the officers.
//
// Threat (HSMs and officers): Checkpoint PIN stolen. Defence: its token holds nothing else.
func TestRoleCheckpoint(t *testing.T) {
	ctx := t.Context()
	c := newEmptyCluster(t, []string{"m1", "m2", "m3"}, "m2")
	c.createCA(t)

	for _, k := range c.Store.Keys() {
		own := k.Name == "checkpoint-m2" || k.Name == "probe-m2"
		if slices.Contains(k.Members, "m2") != own || k.Purpose == audit.PurposeCheckpoint && !own {
			t.Errorf("key %s is on %v", k.Name, k.Members)
		}
	}
	expect.Equal(t, "the signers at first", c.signNextCheckpoint(t), []string{"checkpoint-m2"})
	expect.ErrorIs(t, "signing a certificate", signAndCommit(ctx, c.Key(t, "issuing"), issue(t, nil)), nil)

	generateOn := func(hsms ...string) error {
		spec := hsmstore.KeySpec{Name: "more", Purpose: audit.PurposeDocument, Algorithm: "P-256", HSMs: hsms}
		_, err := c.Store.Lifecycle.GenerateKey(ctx, granting(spec.Act()), spec)
		return err
	}
	expect.Error(t, "GenerateKey on m2", generateOn("m2"), "has the role checkpoint")

	// If a compromised server claims another role, the token's own state log decides.
	hsmstore.ForTest(c.Store).SetRole("m2", hsmstore.RoleAll)
	expect.Error(t, "GenerateKey on m2 under a false role", generateOn("m2"), "has the role checkpoint")
	expect.Error(t, "GenerateKey with a copy on m2 under a false role", generateOn("m1", "m2"), "has the role checkpoint")
	hsmstore.ForTest(c.Store).SetRole("m2", hsmstore.RoleCheckpoint)

	// A new HSM gets a checkpoint key only if it has that role too.
	m4 := c.NewToken(t, "m4")
	c.join(t, m4)
	if k := hsmstore.ForTest(c.Store).AnyKey("checkpoint-m4"); k != nil {
		t.Errorf("m4 has checkpoint key %s", k.Name())
	}

	m5 := c.NewToken(t, "m5")
	m5.Role = hsmstore.RoleCheckpoint
	m5.SOPIN = nil
	c.join(t, m5)
	expect.Equal(t, "the signers after m5 is added", c.signNextCheckpoint(t), []string{"checkpoint-m2", "checkpoint-m5"})
	for _, k := range c.Store.Keys() {
		if slices.Contains(k.Members, "m5") != strings.HasSuffix(k.Name, "-m5") {
			t.Errorf("key %s is on %v", k.Name, k.Members)
		}
	}

	// The role is recorded in the database and in the token's state log.
	c.HSMs = append(c.HSMs, m4, m5)
	c.Store.Close()
	c.HSMs[1].Role = hsmstore.RoleAll
	quick := func(cfg *hsmstore.Config) { cfg.Settle = time.Millisecond }
	again := *c.Cluster
	if _, err := again.Open(ctx, quick); !errors.Is(err, hsmstore.ErrToken) || !strings.Contains(err.Error(), "role") {
		t.Errorf("Open without the role in the configuration = %v, want ErrToken", err)
	}

	fresh := &cluster{storetest.Empty(c.Dir)}
	fresh.Log = c.Log
	fresh.HSMs = slices.Clone(c.HSMs[1:2])
	if _, err := fresh.Open(ctx, quick); !errors.Is(err, hsmstore.ErrToken) || !strings.Contains(err.Error(), "bound to role") {
		t.Errorf("Open without the role in the configuration and the database = %v, want ErrToken", err)
	}

	// A token that has other keys cannot take the role.
	fresh.HSMs = []hsmstore.HSMConfig{c.HSMs[0], c.HSMs[2]}
	fresh.HSMs[1].Role = hsmstore.RoleCheckpoint
	stop, err := fresh.Open(ctx, quick)
	must(err)
	defer stop()
	await.Until(t, "m3 is fenced", func() bool { return fresh.status("m3").State == hsmstore.Fenced })
	expect.Error(t, "why m3 is fenced", fresh.status("m3").Err, "a token of its own")
}

// An audit log that began with one checkpoint key for all HSMs keeps it. A new HSM gets that key, and a key of its own.
func TestSharedCheckpointKeyKeepsSigning(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c := newEmptyCluster(t, []string{"m1", "m2"})
	hooks := hsmstore.ForTest(c.Store)
	membership := c.Store.Membership

	shared := hsmstore.KeySpec{Name: "checkpoint", Purpose: audit.PurposeCheckpoint, Algorithm: "P-256"}
	acts := []string{shared.Act(), ocspSpec.Act()}
	for _, hsm := range c.Store.HSMs() {
		acts = append(acts, quorum.AddHSMAct(hsm.Name, hsm.Serial, ""), hooks.ProbeSpec(hsm.Name).Act())
	}
	grant, genesis := c.approveGenesis(acts)
	must(hooks.GenesisOfOld(ctx, grant, genesis, shared, ocspSpec))
	expect.Equal(t, "the signers at first", c.signNextCheckpoint(t), []string{"checkpoint"})

	must(membership.Drain(ctx, "m1", "test", false))
	expect.Equal(t, "the signers while m1 is drained", c.signNextCheckpoint(t), []string{"checkpoint"})
	must(membership.Admit(ctx, "m1", "back"))

	c.join(t, c.NewToken(t, "m3"))
	expect.Equal(t, "the HSMs of the shared key", c.Key(t, "checkpoint").HSMs(), []string{"m1", "m2", "m3"})
	expect.Equal(t, "the signers after m3 is added", c.signNextCheckpoint(t), []string{"checkpoint", "checkpoint-m3"})

	for _, hsm := range []string{"m1", "m2"} {
		must(membership.Drain(ctx, hsm, "test", false))
		must(membership.RemoveHSM(ctx, c.removalGrant(hsm), hsm))
	}
	expect.Equal(t, "the signers on m3 alone", c.signNextCheckpoint(t), []string{"checkpoint", "checkpoint-m3"})
}
