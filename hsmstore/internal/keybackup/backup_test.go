package keybackup_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/record"
	"chancery/hsmstore/worker"
	"chancery/hsmstore/worker/attacktest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	code := m.Run()
	storetest.RemoveTemplate()
	os.Exit(code)
}

func withBackups(t *testing.T, names ...string) (*storetest.Cluster, map[string]hsmstore.HSMConfig) {
	t.Helper()
	tier.Real(t)
	return storetest.WithBackups(t, names...)
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func names(keys []hsmstore.BackupKey) (out []string) {
	for _, k := range keys {
		out = append(out, k.Name)
	}
	slices.Sort(out)
	return out
}

func TestBackupNeedsRecipientAndGrant(t *testing.T) {
	t.Parallel()

	c, tokens := withBackups(t, "far")
	far := tokens["far"]
	if _, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct("far", "x")), "far"); !errors.Is(err,
		hsmstore.ErrNoRecipient) {
		t.Errorf("a backup to nobody: %v", err)
	}

	if _, err := c.Store.Backups.Designate(t.Context(), storetest.Granting(quorum.BackupAct("far", "x")), far); !errors.Is(err,
		quorum.ErrNotGranted) {
		t.Errorf("designated without a grant: %v", err)
	}
	if _, err := c.Store.Backups.InspectRecipient(t.Context(), c.HSMs[0]); !errors.Is(err, audit.ErrExists) {
		t.Errorf("a member of the cluster as recipient: %v", err)
	}

	rec := c.Designate(t, far)
	if _, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct("other", rec.Serial)), "far"); !errors.Is(err,
		quorum.ErrNotGranted) {
		t.Errorf("a backup without a grant: %v", err)
	}
}

// Each key is proved on the recipient, and recorded.
func TestBackupWrapsExistingKeys(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	c, tokens := withBackups(t, "far")
	rec := c.Designate(t, tokens["far"])
	missing, err := c.Store.Backups.MissingBackups(t.Context(), "far")
	if err != nil || len(missing) != len(storetest.AllSpecs) {
		t.Fatalf("MissingBackups = %v, %v; want all %d keys", missing, err, len(storetest.AllSpecs))
	}

	before := c.DB.Size()
	done, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct("far", rec.Serial)), "far")
	if err != nil || len(done) != len(storetest.AllSpecs) {
		t.Fatalf("backed up %v: %v", done, err)
	}

	count := map[audit.Op]int{}
	for i := before; i < c.DB.Size(); i++ {
		l := c.DB.Leaf(i)
		count[l.Op]++
		if l.Op != audit.OpBackup {
			continue
		}

		recipient, _ := l.Get(audit.TagRecipient)
		_, subject := l.Hash(audit.TagSubject)
		if _, ok := l.Hash(audit.TagGrant); !ok || string(recipient) != "far" || !subject {
			t.Errorf("leaf %d lacks what it should say", i)
		}
	}

	if count[audit.OpBackup] != len(storetest.AllSpecs) || count[audit.OpKeyProof] != 2*len(storetest.AllSpecs) {
		t.Errorf("leaves: %v", count)
	}
}

// backedUp returns a cluster whose recipient "far" has the keys of the template, and those generated since.
func backedUp(t *testing.T) (*storetest.Cluster, map[string]hsmstore.HSMConfig, hsmstore.RecipientRecord) {
	t.Helper()

	c, tokens := withBackups(t, "far", "other")
	rec := c.Designate(t, tokens["far"])
	_, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct("far", rec.Serial)), "far")
	must(err)

	for _, spec := range []hsmstore.KeySpec{
		{Name: "new-ec", Purpose: audit.PurposeOCSP, Algorithm: "P-384"},
		{Name: "new-rsa", Purpose: audit.PurposeDocument, Algorithm: "RSA-2048"},
		{Name: "alone", Purpose: audit.PurposeOCSP, Algorithm: "P-256", HSMs: []string{"m1"}},
	} {
		if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), storetest.Granting(spec.Act()), spec); err != nil {
			t.Fatal(err)
		}
	}

	return c, tokens, rec
}

func TestBackup(t *testing.T) {
	c, tokens, rec := backedUp(t)
	far := tokens["far"]
	keys, err := c.Store.Backups.BackupKeys(t.Context(), "far")
	want := []string{"alone", "document", "issuing", "new-ec", "new-rsa", "ocsp", "root", "tsa"}
	if err != nil || !slices.Equal(names(keys), want) {
		t.Fatalf("the backup has %v, not %v: %v", names(keys), want, err)
	}

	t.Run("holds new keys, also pinned ones", func(t *testing.T) {
		if missing, err := c.Store.Backups.MissingBackups(t.Context(), "far"); err != nil || len(missing) != 0 {
			t.Errorf("MissingBackups = %v, %v; want none", missing, err)
		}
		if left := c.Store.Backups.LeftOut(); left["alone"] != "" || left["checkpoint-m1"] == "" || left["issuing"] != "" {
			t.Errorf("left out: %v", left)
		}
	})

	t.Run("is proved on the recipient", func(t *testing.T) {
		checks, err := c.Store.Backups.VerifyBackup(t.Context(), "far")
		if err != nil || len(checks) != len(want) {
			t.Fatalf("VerifyBackup = %v, %v; want %d checks", checks, err, len(want))
		}

		for _, k := range checks {
			if !k.OK {
				t.Errorf("key %s: %s", k.Key, k.Why)
			}
		}

		if open, _ := c.DB.OpenIntents(t.Context(), "n1"); len(open) != 0 {
			t.Errorf("%d intents stay open", len(open))
		}
	})

	t.Run("is rehearsed without a server", func(t *testing.T) {
		checks, err := hsmstore.Rehearse(t.Context(), far, rec, c.Ledger.ID(), keys)
		if err != nil || slices.ContainsFunc(checks, func(k hsmstore.BackupCheck) bool { return !k.OK }) {
			t.Errorf("Rehearse = %+v, %v; want that every check passes", checks, err)
		}
	})

	t.Run("shows damage in a rehearsal", func(t *testing.T) {
		keys := slices.Clone(keys)
		keys[0].Blob = append([]byte(nil), keys[0].Blob...)
		keys[0].Blob[5] ^= 1
		keys[1].SPKI = keys[2].SPKI
		checks, err := hsmstore.Rehearse(t.Context(), far, rec, c.Ledger.ID(), keys)
		if err != nil || checks[0].OK || checks[1].OK || !checks[2].OK {
			t.Errorf("rehearsal with damage: %+v %v", checks, err)
		}
	})

	t.Run("is useless on another token, whatever that is called", func(t *testing.T) {
		if _, err := hsmstore.Rehearse(t.Context(), tokens["other"], rec, c.Ledger.ID(), keys); !errors.Is(err, hsmstore.ErrToken) {
			t.Errorf("another token: %v", err)
		}

		stranger, err := c.Store.Backups.InspectRecipient(t.Context(), tokens["other"])
		if err != nil {
			t.Fatal(err)
		}

		forged := rec
		forged.Serial = stranger.Serial
		if checks, err := hsmstore.Rehearse(t.Context(), tokens["other"], forged, c.Ledger.ID(), keys); err != nil ||
			slices.ContainsFunc(checks, func(k hsmstore.BackupCheck) bool { return k.OK }) {
			t.Errorf("another token took a backup: %+v %v", checks, err)
		}
	})

	t.Run("is named when a key is destroyed", func(t *testing.T) {
		k := c.Key(t, "new-ec")
		report, err := c.Store.Lifecycle.Destroy(t.Context(), storetest.Granting(quorum.DestroyKeyAct("new-ec", k.SPKIHash())), "new-ec")
		if err != nil || !slices.Equal(report.Backups, []string{"far"}) {
			t.Errorf("Destroy = %+v, %v; want that it names the backup on far", report, err)
		}
	})

	t.Run("gives nothing to someone with the PIN of the recipient", func(t *testing.T) {
		attacktest.AttackBackup(t, far, rec, keys)
	})
}

// SoftHSM wraps Ed25519 keys from version 2.7 on. What officers are told must be what happens, with either version.
func TestEd25519KeyIsBackedUpIfItsDeviceWrapsIt(t *testing.T) {
	t.Parallel()

	c, tokens := withBackups(t, "far")
	c.Designate(t, tokens["far"])
	spec := hsmstore.KeySpec{Name: "edwards", Purpose: audit.PurposeDigest, Algorithm: "Ed25519", HSMs: []string{"m1"}}
	why := c.Store.Lifecycle.WhyNoBackup(t.Context(), spec)
	t.Logf("why it gets no backup: %q", why)

	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), storetest.Granting(spec.Act()), spec)
	must(err)
	expect.Equal(t, "why it is left out", c.Store.Backups.LeftOut()["edwards"], why)

	checks, err := c.Store.Backups.VerifyBackup(t.Context(), "far")
	must(err)
	restorable := len(checks) == 1 && checks[0].OK
	expect.Equal(t, "whether it can be restored", restorable, why == "")
}

// A recipient that is down stops key generation before anything happens; without its designation keys are generated again.
func TestBackupRecipientAway(t *testing.T) {
	t.Parallel()

	c, tokens := withBackups(t, "far")
	rec := c.Designate(t, tokens["far"])
	far := tokens["far"]
	delete(tokens, "far")

	spec := hsmstore.KeySpec{Name: "late", Purpose: audit.PurposeOCSP, Algorithm: "P-256"}
	grant := storetest.Granting(spec.Act(), quorum.RemoveRecipientAct("far", rec.Serial))
	before := c.DB.Size()
	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), grant, spec)
	if !errors.Is(err, hsmstore.ErrUnavailable) || !strings.Contains(err.Error(), "far") || !strings.Contains(err.Error(), "--remove") ||
		c.DB.Size() != before {
		t.Fatalf("generated without its backup, or not said well: %v", err)
	}

	noSO := far
	noSO.SOPIN = nil
	tokens["far"] = noSO
	if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), grant, spec); !errors.Is(err, hsmstore.ErrPIN) || c.DB.Size() != before {
		t.Fatalf("generated without the SO PIN of the recipient: %v", err)
	}

	delete(tokens, "far")
	if err := c.Store.Backups.RemoveRecipient(t.Context(), grant, "far"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), grant, spec); err != nil {
		t.Fatal(err)
	}

	// Designated again it gets everything again.
	tokens["far"] = far
	c.Designate(t, far)
	if done, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct("far", rec.Serial)), "far"); err != nil ||
		!slices.Contains(done, "late") {
		t.Errorf("Backup = %q, %v; want the key late among them", done, err)
	}
}

// Anyone who has the recipient's user PIN exchanges a KEK, with a twin that decrypts: nothing is ever wrapped to it, as every
// ceremony makes its own, and the daily proof notices.
//
// Threat (HSMs and officers): Backup wrapping key replaced. Defence: a new one per ceremony; daily proof.
func TestAttack_HSM_BackupKEKExchanged(t *testing.T) {
	c, tokens := withBackups(t, "far")
	rec := c.Designate(t, tokens["far"])
	if _, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct("far", rec.Serial)), "far"); err != nil {
		t.Fatal(err)
	}

	seen := map[string]bool{}
	before, err := c.Store.Backups.BackupKeys(t.Context(), "far")
	must(err)
	for _, k := range before {
		seen[string(k.KEK.CKAID)] = true
	}

	attacktest.ExchangeKEK(t, tokens["far"], rec.Serial, before[0].KEK)
	_, err = c.Store.Backups.VerifyBackup(t.Context(), "far")
	expect.Error(t, "VerifyBackup after the KEK was exchanged", err, "check value")

	for _, name := range []string{"first", "second"} {
		spec := hsmstore.KeySpec{Name: name, Purpose: audit.PurposeOCSP, Algorithm: "P-256"}
		if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), storetest.Granting(spec.Act()), spec); err != nil {
			t.Fatal(err)
		}

		now, err := c.Store.Backups.BackupKeys(t.Context(), "far")
		must(err)
		if last := now[len(now)-1]; last.Name != name || seen[string(last.KEK.CKAID)] {
			t.Errorf("ATTACK WORKED: key %s is wrapped to a KEK that was there before", last.Name)
		} else {
			seen[string(last.KEK.CKAID)] = true
		}
	}
}

// A row of the database designates nobody.
func TestAttack_HSM_RecipientWithoutDesignation(t *testing.T) {
	t.Parallel()

	c, tokens := withBackups(t, "far", "other")
	rec := c.Designate(t, tokens["far"])
	stranger, err := c.Store.Backups.InspectRecipient(t.Context(), tokens["other"])
	must(err)

	spec := hsmstore.KeySpec{Name: "late", Purpose: audit.PurposeOCSP, Algorithm: "P-256"}
	for what, row := range map[string]hsmstore.RecipientRecord{
		"another token": {
			Name: "far", Serial: stranger.Serial, Leaf: rec.Leaf,
		}, "another name": {Name: "other", Serial: rec.Serial, Leaf: rec.Leaf},
		"no leaf": {Name: "other", Serial: stranger.Serial, Leaf: 0},
	} {
		c.DB.Mu.Lock()
		c.DB.ForgedRecipients = append(c.DB.ForgedRecipients[:0:0], row)
		c.DB.Mu.Unlock()
		if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), storetest.Granting(spec.Act()), spec); !errors.Is(err, audit.ErrTampered) {
			t.Errorf("ATTACK WORKED: %s: %v", what, err)
		}

		if _, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct(row.Name, row.Serial)),
			row.Name); !errors.Is(err,
			audit.ErrTampered) {
			t.Errorf("ATTACK WORKED: %s: %v", what, err)
		}
	}
}

// A wrong PIN is noticed before any intent is written.
func TestBackupWrongPIN(t *testing.T) {
	t.Parallel()

	c, tokens := withBackups(t, "far")
	rec := c.Designate(t, tokens["far"])
	if _, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct("far", rec.Serial)), "far"); err != nil {
		t.Fatal(err)
	}

	far := tokens["far"]
	far.PIN = func() (string, error) { return "99999999", nil }
	tokens["far"] = far

	before := c.DB.Size()
	if _, err := c.Store.Backups.VerifyBackup(t.Context(), "far"); !errors.Is(err, hsmstore.ErrPIN) || c.DB.Size() != before {
		t.Errorf("%d leaves: %v", c.DB.Size()-before, err)
	}
	if err := c.Store.Backups.CheckRecipients(t.Context(), admin.LastResult, rec); !errors.Is(err, hsmstore.ErrPIN) {
		t.Errorf("the node does not remember the failure: %v", err)
	}
}

// A token that receives backups does not join the cluster.
func TestRecipientIsNoHSM(t *testing.T) {
	t.Parallel()

	c, tokens := withBackups(t, "far")
	c.Designate(t, tokens["far"])
	m := tokens["far"]
	m.Name = "m3"

	cand, err := c.Store.Membership.Inspect(t.Context(), m)
	must(err)
	if err := c.Store.Membership.AddHSM(t.Context(), storetest.Granting(cand.Acts...), m, nil); !errors.Is(err, audit.ErrExists) ||
		!strings.Contains(err.Error(), "far") {
		t.Errorf("it joined: %v", err)
	}
}

func TestAProofThatCannotBeRecordedLeavesNoIntentOpen(t *testing.T) {
	t.Parallel()

	c, tokens := withBackups(t, "far")
	rec := c.Designate(t, tokens["far"])

	// The done entry of an ECDSA signature comes with its nonce.
	c.DB.Mu.Lock()
	c.DB.Refuse = func(p audit.RowChange) error {
		if _, isNonce := p.(record.SeenNonce); isNonce {
			return errors.New("the row is refused")
		}
		return nil
	}
	c.DB.Mu.Unlock()

	_, err := c.Store.Backups.Backup(t.Context(), storetest.Granting(quorum.BackupAct("far", rec.Serial)), "far")
	expect.Error(t, "Backup", err, "recording the proof of key")

	open, err := c.Ledger.OpenIntents(t.Context())
	must(err)
	expect.Equal(t, "the number of open intents", len(open), 0)
}
