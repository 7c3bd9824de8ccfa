package hsmstore_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/pkcs11"
	"golang.org/x/crypto/ocsp"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// verify checks all keys and returns the findings as kind/key/member.
func (c *cluster) verify(t *testing.T) (out []string) {
	t.Helper()
	d, err := c.Store.Drift.Verify(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range d.Findings {
		t.Logf("%s; %s", f, f.Remedy)
		out = append(out, string(f.Kind)+"/"+f.Key+"/"+f.HSM)
	}
	return out
}

// destroyObjects destroys objects of a member's token as someone with the PIN could.
func destroyObjects(t *testing.T, m hsmstore.HSMConfig, class uint, label string) {
	t.Helper()

	inToken(t, m, func(p *pkcs11.Ctx, session pkcs11.SessionHandle) {
		must(p.FindObjectsInit(session,
			[]*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_CLASS, class), pkcs11.NewAttribute(pkcs11.CKA_LABEL, label)}))
		hs, _, err := p.FindObjects(session, 10)
		must(err)
		must(p.FindObjectsFinal(session))
		if len(hs) == 0 {
			t.Errorf("member %s has no %s", m.Name, label)
		}

		for _, h := range hs {
			must(p.DestroyObject(session, h))
		}
	})
}

// copies of an intact cluster show nothing; each copy is proved, and a leaf is written
// only when the findings change.
func TestVerifyClean(t *testing.T) {
	tier.Journey(t)
	t.Parallel()

	c := newCluster(t, func(cfg *hsmstore.Config) { cfg.CeremonyOnly = func(name string) bool { return name == "root" } })
	before := c.DB.Size()
	if found := c.verify(t); found != nil {
		t.Fatalf("an intact cluster shows %v", found)
	}

	proofs := 0
	for i := before; i < c.DB.Size(); i++ {
		l := c.DB.Leaf(i)
		if l.Op != audit.OpKeyProof {
			t.Errorf("leaf %d is %s", i, l.Op)
		}
		if key, _ := l.Hash(audit.TagKey); key == c.Key(t, "root").SPKIHash() {
			t.Error("the root was used outside a ceremony")
		}

		if l.Kind == audit.KindDone {
			proofs++
		}
	}

	if want := 2 * (len(allSpecs) + 1 - 1); proofs != want { // and the checkpoint key, without the root
		t.Errorf("%d proofs, not %d", proofs, want)
	}
	if d, ok := c.Store.Drift.LastDrift(); !ok || len(d.Findings) != 0 || len(d.Asked) != 2 {
		t.Errorf("last drift %+v, %t", d, ok)
	}
}

// A copy that is lost is detected, not used, and repaired; elsewhere the key signs all the time.
func TestDriftAndRepair(t *testing.T) {
	c := newCluster(t)
	ctx := t.Context()
	req := hsmstore.SignRequest{Op: audit.OpOCSP, Message: responseData(t, ocsp.Good)}
	destroyObjects(t, c.HSMs[1], pkcs11.CKO_PRIVATE_KEY, "chancery:ocsp:ocsp")
	destroyObjects(t, c.HSMs[1], pkcs11.CKO_PUBLIC_KEY, "chancery:issuer:issuing")
	before := c.DB.Size()
	if found := c.verify(t); !slices.Equal(found, []string{"absent/ocsp/m2", "changed/issuing/m2"}) {
		t.Errorf("findings %v", found)
	}

	drifts := func() (n int) {
		for i := before; i < c.DB.Size(); i++ {
			if l := c.DB.Leaf(i); l.Op == audit.OpKeyDrift {
				n++
			}
		}
		return n
	}

	if c.verify(t); drifts() != 1 {
		t.Errorf("%d leaves about one set of findings", drifts())
	}

	for range 8 {
		if _, err := use(ctx, c.Key(t, "ocsp"), req); err != nil {
			t.Fatal(err)
		}
	}

	for _, info := range c.Store.Keys() {
		if info.Name == "ocsp" && !slices.Equal(info.Ready, []string{"m1"}) {
			t.Errorf("ready on %v", info.Ready)
		}
	}

	act := quorum.RepairKeyAct("ocsp", "m2")
	for what, try := range map[string]error{
		"without a grant":  c.Store.Lifecycle.Repair(ctx, nil, "ocsp", "m2"),
		"another member":   c.Store.Lifecycle.Repair(ctx, granting(act), "ocsp", "m9"),
		"no good copy":     c.Store.Lifecycle.Repair(ctx, granting(quorum.RepairKeyAct("ocsp", "m1")), "ocsp", "m1"),
		"a probe key":      c.Store.Lifecycle.Repair(ctx, granting(act), hsmstore.ProbeKeyName("m2"), "m2"),
		"an unknown key":   c.Store.Lifecycle.Repair(ctx, granting(act), "nobody", "m2"),
		"grant for others": c.Store.Lifecycle.Repair(ctx, granting(act), "issuing", "m2"),
	} {
		if try == nil {
			t.Errorf("%s: repaired", what)
		}
	}

	for _, n := range []string{"ocsp", "issuing"} {
		if err := c.Store.Lifecycle.Repair(ctx, granting(quorum.RepairKeyAct(n, "m2")), n, "m2"); err != nil {
			t.Fatal(err)
		}
	}

	if found := c.verify(t); found != nil {
		t.Errorf("after the repair: %v", found)
	}
	if drifts() != 2 {
		t.Errorf("%d leaves about drift and its end", drifts())
	}

	text := keyuse.ProofText(c.Ledger.ID(), c.Key(t, "ocsp").SPKIHash(), c.status("m2").Serial, [32]byte{1})
	if _, err := hsmstore.ForTest(c.Store).SignOn(ctx, c.Key(t, "ocsp"), "m2", 1, text); err != nil {
		t.Error(err)
	}
}

// A token that is restored from a backup shows: a destroyed key is back and is not used, a key that was generated later is
// gone, and both are alarms.
//
// Threat HSM-13 (HSMs and officers): Token restored to an old state. Defence: compared with the audit log; alarm.
func TestAttack_HSM_13_TokenRestoredFromBackup(t *testing.T) {
	t.Parallel()

	c := copyCluster(t)
	ctx := t.Context()
	stop, err := c.Open(ctx)
	must(err)

	home := filepath.Join(c.Dir, "hsm", "m2", "tokens")
	backup := filepath.Join(t.TempDir(), "tokens")
	must(os.CopyFS(backup, os.DirFS(home)))
	k := c.Key(t, "tsa")
	if _, err := c.Store.Lifecycle.Destroy(ctx, granting(quorum.DestroyKeyAct("tsa", k.SPKIHash())), "tsa"); err != nil {
		t.Fatal(err)
	}

	late := hsmstore.KeySpec{Name: "late", Purpose: audit.PurposeOCSP, Algorithm: "P-256"}
	if _, err := c.Store.Lifecycle.GenerateKey(ctx, granting(late.Act()), late); err != nil {
		t.Fatal(err)
	}

	stop()
	must(os.RemoveAll(home))
	must(os.CopyFS(home, os.DirFS(backup)))
	stop, err = c.Open(ctx)
	must(err)
	defer stop()

	expect.Equal(t, "the findings", c.verify(t), []string{"absent/late/m2", "returned/tsa/m2"})
	_, err = hsmstore.ForTest(c.Store).SignOn(ctx, hsmstore.ForTest(c.Store).AnyKey("tsa"), "m2", 1, attributes(oidTSTInfo, 32))
	noHSMSigns(t, "a timestamp by the destroyed key", err)
	if !strings.Contains(c.Log.String(), "returned") {
		t.Error("no alarm in the log")
	}
}

// What nobody enrolled shows too: an object under a label of ours, a second key with
// the CKA_ID of one of ours, a stored wrapping key, and a key in the database that the
// ledger knows nothing of.
func TestDriftFindsStrangers(t *testing.T) {
	c := copyCluster(t)
	m := c.HSMs[0]
	planted := plant(t, m, "chancery:ocsp:planted", hsmstore.KeyRecord{
		ID: [16]byte{9}, Name: "planted", Purpose: audit.PurposeOCSP, CreationEntry: 2,
	}, nil)
	plant(t, m, "chancery:issuer:ghost", hsmstore.KeyRecord{ID: [16]byte{8}}, nil)

	var document hsmstore.KeyRecord
	for _, r := range c.DB.Keys() {
		if r.Name == "document" {
			document = r
		}
	}

	plant(t, m, "double", hsmstore.KeyRecord{ID: document.ID}, nil)
	inToken(t, m, func(p *pkcs11.Ctx, session pkcs11.SessionHandle) {
		a := pkcs11.NewAttribute
		_, err := p.GenerateKey(session, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_KEY_GEN, nil)}, []*pkcs11.Attribute{
			a(pkcs11.CKA_TOKEN, true), a(pkcs11.CKA_VALUE_LEN, 32), a(pkcs11.CKA_WRAP, true), a(pkcs11.CKA_DECRYPT, true),
			a(pkcs11.CKA_LABEL, "wrapper")})
		must(err)
	})

	stop, err := c.Open(t.Context(), func(cfg *hsmstore.Config) { cfg.Keys = append(cfg.Keys, planted) })
	must(err)
	defer stop()

	found := c.verify(t)
	for _, want := range []string{"no-birth/planted/", "unknown//m1", "changed/document/m1", "duplicate/document/m1", "wrapping//m1"} {
		if !slices.Contains(found, want) {
			t.Errorf("%s is not found", want)
		}
	}

	if _, err := use(t.Context(), c.Key(t, "planted"),
		hsmstore.SignRequest{Op: audit.OpOCSP, Message: responseData(t, ocsp.Good)}); !errors.Is(err, hsmstore.ErrUnavailable) {
		t.Errorf("a key without a birth signed: %v", err)
	}
	if idle := c.Store.Idle(); !c.Store.Ready() || !slices.Contains(idle, "planted") {
		t.Errorf("a key that certificates do not need is unusable: ready %t, alarms for %v", c.Store.Ready(), idle)
	}
}

// A caller who goes away ends no worker, and a check that is interrupted puts nothing back into use.
func TestCallersWhoGoAway(t *testing.T) {
	c := newCluster(t, func(cfg *hsmstore.Config) {
		for i := range cfg.Keys {
			if cfg.Keys[i].Name == "issuing" {
				cfg.Keys[i].CreationEntry = 1
			}
		}
	})
	if found := c.verify(t); !slices.Equal(found, []string{"no-birth/issuing/"}) {
		t.Fatalf("findings %v", found)
	}

	k := c.Key(t, "issuing")
	starts := c.status("m1").Starts + c.status("m2").Starts
	for i := range 30 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*time.Millisecond/2)
		_, _ = c.Store.Drift.Verify(ctx)
		_, _ = c.Store.Lifecycle.Attributes(ctx, "ocsp")
		cancel()
		if err := signAndCommit(t.Context(), k, issue(t, k)); !errors.Is(err, hsmstore.ErrUnavailable) {
			t.Fatalf("signing with a key of unknown origin, after a check that was cut short: got %v, want ErrUnavailable", err)
		}
	}

	if err := signAndCommit(t.Context(), c.Key(t, "document"),
		hsmstore.SignRequest{Op: audit.OpCMS, Message: attributes(oidData, 32), Requester: "test"}); err != nil {
		t.Error(err)
	}
	if now := c.status("m1").Starts + c.status("m2").Starts; now != starts {
		t.Errorf("callers who went away ended %d workers", now-starts)
	}
}

func TestARepairLeavesOtherDriftedKeysOutOfUse(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	hsmstore.ForTest(c.Store).MarkDrift("m2", "issuing", "it failed its proof")
	hsmstore.ForTest(c.Store).MarkDrift("m2", "ocsp", "it failed its proof")

	must(c.Store.Lifecycle.Repair(t.Context(), granting(quorum.RepairKeyAct("ocsp", "m2")), "ocsp", "m2"))

	ready := map[string][]string{}
	for _, k := range c.Store.Keys() {
		ready[k.Name] = k.Ready
	}
	expect.Equal(t, "the members that sign with the repaired key", ready["ocsp"], []string{"m1", "m2"})
	expect.Equal(t, "the members that sign with the other key", ready["issuing"], []string{"m1"})
}

// The drift check that Run starts uses keys, and Reconcile would take its intents for those of a crash.
func TestRunWaitsForReconcile(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ended, end := context.WithCancel(t.Context())
	end()

	expect.Error(t, "Run before Reconcile", c.Store.Run(ended), "before it is reconciled")

	_, err := c.Store.Reconcile(t.Context())
	must(err)
	expect.Outcome(t, "Run after Reconcile", c.Store.Run(ended), "")
}
