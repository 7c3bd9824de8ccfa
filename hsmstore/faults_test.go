package hsmstore_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/entryforms"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// In these tests each operation meets each of its faults once: a failed write to the audit log, an unknown name, or a grant for something
// else. It must fail each time, and then succeed, so a failure must also leave the cluster in a state from which it can go on.

func eachFault(t *testing.T, what string, operation func(context.Context) error, spared ...string) {
	t.Helper()
	ctx := inject.Ledger(t.Context())
	expect.ErrorIs(t, what, inject.EachFault(t, what, func() error { return operation(ctx) }, spared...), nil)
}

func errorOf[T any](_ T, err error) error { return err }

// faultyGrant is a point whose bad input is a grant for another act.
func faultyGrant(acts ...string) *admin.Grant {
	return granting(inject.Input(acts, []string{"another act"})...)
}

func TestKeyLifecycleReportsEachFault(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	keys := c.Store.Lifecycle
	name := func() string { return inject.Name("ocsp") }
	state := func() hsmstore.KeyState { return hsmstore.ForTest(c.Store).AnyKey("ocsp").State() }

	eachFault(t, "Describe", func(ctx context.Context) error { return keys.Describe(ctx, name(), "for tests") })
	eachFault(t, "Attributes", func(ctx context.Context) error { return errorOf(keys.Attributes(ctx, name())) })
	eachFault(t, "WasImported", func(ctx context.Context) error { return errorOf(keys.WasImported(ctx, name())) })

	expect.ErrorIs(t, "Disable", keys.Disable(t.Context(), "ocsp", "a test"), nil)
	eachFault(t, "Enable", func(ctx context.Context) error {
		expect.Equal(t, "the state before Enable", state(), hsmstore.KeyDisabled)
		return keys.Enable(ctx, name(), "a test")
	})
	expect.Equal(t, "the state after Enable", state(), hsmstore.KeyUsable)

	eachFault(t, "Repair", func(ctx context.Context) error {
		return keys.Repair(ctx, faultyGrant(quorum.RepairKeyAct("ocsp", "m2")), name(), inject.Name("m2"))
	})

	spki := sha256.Sum256(c.Key(t, "ocsp").SPKI())
	eachFault(t, "Destroy", func(ctx context.Context) error {
		return errorOf(keys.Destroy(ctx, faultyGrant(quorum.DestroyKeyAct("ocsp", spki)), name()))
	})
	expect.Equal(t, "the state after Destroy", state(), hsmstore.KeyDestroyed)
	expect.Equal(t, "the HSMs of the destroyed key", len(hsmstore.ForTest(c.Store).AnyKey("ocsp").HSMs()), 0)

	entryforms.Expect(t, c.DB)
}

func TestGenerationReportsEachFault(t *testing.T) {
	t.Parallel()
	c := newCluster(t)

	// A key whose creation was recorded keeps its name, so each attempt has another.
	var attempts int
	eachFault(t, "GenerateKey", func(ctx context.Context) error {
		attempts++
		spec := hsmstore.KeySpec{
			Name: inject.Input(fmt.Sprint("key-", attempts), "a name"), Purpose: audit.PurposeDocument, Algorithm: inject.Name("P-256"),
			HSMs: []string{"m1", inject.Name("m2")},
		}
		return errorOf(c.Store.Lifecycle.GenerateKey(ctx, faultyGrant(spec.Act()), spec))
	})
	expect.Equal(t, "the HSMs of the new key", c.Key(t, fmt.Sprint("key-", attempts)).HSMs(), []string{"m1", "m2"})

	eachFault(t, "signing", func(ctx context.Context) error {
		request := issue(t, nil)
		request.Message = inject.DER(request.Message)
		return signAndCommit(ctx, c.Key(t, "issuing"), request)
	})
	entryforms.Expect(t, c.DB)
}

func TestMembershipReportsEachFault(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	membership := c.Store.Membership
	name := func() string { return inject.Name("m2") }

	eachFault(t, "Drain", func(ctx context.Context) error {
		expect.Equal(t, "the state before Drain", c.status("m2").State, hsmstore.Up)
		return membership.Drain(ctx, name(), "a test", false)
	})
	eachFault(t, "Admit", func(ctx context.Context) error {
		expect.Equal(t, "the state before Admit", c.status("m2").State, hsmstore.Out)
		return membership.Admit(ctx, name(), "a test")
	})
	expect.Equal(t, "the state after Admit", c.status("m2").State, hsmstore.Up)

	// Fencing must not wait for the audit log.
	err := inject.EachFault(t, "Fence", func() error {
		if c.status("m2").State == hsmstore.Fenced {
			return nil
		}
		return membership.Fence(inject.Ledger(t.Context()), name(), "a test")
	})
	expect.ErrorIs(t, "Fence", err, nil)
	expect.Equal(t, "the state after Fence", c.status("m2").State, hsmstore.Fenced)

	act := quorum.RemoveHSMAct("m2", c.status("m2").Serial)
	eachFault(t, "RemoveHSM", func(ctx context.Context) error { return membership.RemoveHSM(ctx, faultyGrant(act), name()) })
	expect.Equal(t, "the HSMs of a key after RemoveHSM", c.Key(t, "issuing").HSMs(), []string{"m1"})
	expect.Equal(t, "the removed HSM's probe key", hsmstore.ForTest(c.Store).AnyKey("probe-m2").State(), hsmstore.KeyDestroyed)

	c.join(t, c.NewToken(t, "m3"))
	entryforms.Expect(t, c.DB)
}

func TestBackupHSMReportsEachFault(t *testing.T) {
	t.Parallel()
	c, tokens := withBackups(t, "far")
	backups := c.Store.Backups
	candidate, err := backups.InspectRecipient(t.Context(), tokens["far"])
	must(err)

	eachFault(t, "Designate", func(ctx context.Context) error {
		return errorOf(backups.Designate(ctx, faultyGrant(candidate.Acts...), tokens["far"]))
	}, "(*Service).backUp")
	entryforms.Expect(t, c.DB)
}
