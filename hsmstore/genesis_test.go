package hsmstore_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// newTokens returns a cluster of two empty tokens, and the control of both.
func newTokens(t *testing.T) (*storetest.Cluster, *hsmfault.Control) {
	tier.Real(t)
	t.Parallel()

	c := storetest.Empty(t.TempDir())
	control := hsmfault.New(t, filepath.Join(c.Dir, "control"))
	for _, name := range []string{"m1", "m2"} {
		m, err := softhsmtest.New(t.Context(), c.Dir, name)
		must(err)
		m.Module = hsmfault.Build(t)
		m.Env = append(m.Env, control.Env()...)
		c.HSMs = append(c.HSMs, m)
	}

	return c, control
}

// tryGenesis opens the store, starts a ledger with an issuer and these further keys, and closes it again.
func tryGenesis(t *testing.T, c *storetest.Cluster, more ...hsmstore.KeySpec) error {
	return tryGenesisUntil(t.Context(), t, c, more...)
}

// tryGenesisUntil is tryGenesis, and interrupts the genesis when ctx is done.
func tryGenesisUntil(ctx context.Context, t *testing.T, c *storetest.Cluster, more ...hsmstore.KeySpec) error {
	stop, err := c.Open(t.Context())
	must(err)
	defer stop()

	specs := append([]hsmstore.KeySpec{storetest.IssuerSpec}, more...)
	acts := c.Store.Bootstrap.GenesisActs(specs...)
	grant, err := admin.Genesis(c.Ledger.Head(), acts)
	must(err)

	leaf := audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts}
	return c.Store.Bootstrap.Genesis(ctx, grant, leaf, specs...)
}

// A genesis that fails destroys the keys that it has generated, and no others: not those of another CA with the same labels.
func TestFailedGenesisRemovesItsKeys(t *testing.T) {
	rsaKey := hsmstore.KeySpec{Name: "papers", Purpose: audit.PurposeDocument, Algorithm: "RSA-2048"}

	for name, tc := range map[string]struct {
		fault  func(*testing.T, *hsmfault.Control)
		reason string
	}{
		"copies are not sensitive": {
			func(_ *testing.T, ctl *hsmfault.Control) { ctl.SetBareUnwrap(true) },
			"write replication: native for an HSM whose device cannot copy keys",
		},
		"a later key cannot be generated": {
			func(t *testing.T, ctl *hsmfault.Control) { ctl.HideMechanisms(t, pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN) }, "key papers",
		},
	} {
		t.Run(name, func(t *testing.T) {
			other, control := newTokens(t)
			must(tryGenesis(t, other))
			before := slices.Concat(objectFiles(t, other.Dir, "m1"), objectFiles(t, other.Dir, "m2"))

			c := storetest.Empty(t.TempDir())
			for _, m := range other.HSMs {
				c.HSMs = append(c.HSMs, softhsmtest.OnNode(c.Dir, m))
			}

			tc.fault(t, control)
			expect.Error(t, "Genesis", tryGenesis(t, c, rsaKey), tc.reason)

			after := slices.Concat(objectFiles(t, other.Dir, "m1"), objectFiles(t, other.Dir, "m2"))
			expect.Equal(t, "the objects on the tokens", after, before)
		})
	}
}

func TestInterruptedGenesisRemovesItsKeys(t *testing.T) {
	c, control := newTokens(t)
	before := slices.Concat(objectFiles(t, c.Dir, "m1"), objectFiles(t, c.Dir, "m2"))

	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan error)
	control.ResetCounts()
	control.Hang(hsmfault.GenerateKeyPair)
	go func() { ended <- tryGenesisUntil(ctx, t, c) }()

	await.Until(t, "a key is being generated", func() bool { return control.Count(hsmfault.GenerateKeyPair) > 0 })
	interrupt()
	control.Release()

	expect.ErrorIs(t, "Genesis", <-ended, context.Canceled)
	expect.Equal(t, "the objects on the tokens", slices.Concat(objectFiles(t, c.Dir, "m1"), objectFiles(t, c.Dir, "m2")), before)
}

func TestGenesisWithAWrongSOPINGeneratesNothing(t *testing.T) {
	c, _ := newTokens(t)
	right := c.HSMs[1].SOPIN
	genesis := func(soPIN func() (string, error)) error {
		c.HSMs[1].SOPIN = soPIN
		return tryGenesis(t, c)
	}

	for _, soPIN := range []func() (string, error){nil, func() (string, error) { return "so-4712", nil }} {
		if err := genesis(soPIN); !errors.Is(err, hsmstore.ErrPIN) {
			t.Fatalf("Genesis without the right SO PIN = %v, want ErrPIN", err)
		}
	}

	must(genesis(right))
	c.Start(t)
	drift, err := c.Store.Drift.Verify(t.Context())
	must(err)
	if len(drift.Findings) > 0 {
		t.Errorf("left on the tokens: %v", drift.Findings)
	}
}

func TestGenesisLeavesTheLastAttempt(t *testing.T) {
	c, control := newTokens(t)
	control.AddTokenFlags(pkcs11.CKF_USER_PIN_FINAL_TRY)
	if _, err := c.Open(t.Context()); !errors.Is(err, hsmstore.ErrPIN) || control.Count(hsmfault.Login) != 0 {
		t.Errorf("%v, after %d logins", err, control.Count(hsmfault.Login))
	}
}
