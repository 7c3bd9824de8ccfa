package hsmstore_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ocsp"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// use signs one message of an OCSP key through the signing path and returns the signature.
func use(ctx context.Context, k *hsmstore.Key, req hsmstore.SignRequest) ([]byte, error) {
	op, err := k.Begin(ctx, req)
	if err != nil {
		return nil, err
	}
	defer op.Close()

	sig, err := op.SignMessage(nil, req.Message, k.Hash())
	if err != nil {
		return nil, err
	}

	_, err = op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(sig)})
	return sig, err
}

// verifyGo checks a signature by the Go library alone.
func verifyGo(k *hsmstore.Key, message, sig []byte) bool {
	digest := message
	if k.Hash() != 0 {
		h := k.Hash().New()
		h.Write(message)
		digest = h.Sum(nil)
	}

	switch pub := k.Public().(type) {
	case *ecdsa.PublicKey:
		return ecdsa.VerifyASN1(pub, digest, sig)
	case ed25519.PublicKey:
		return ed25519.Verify(pub, message, sig)
	case *rsa.PublicKey:
		if strings.Contains(k.Algorithm(), "PSS") {
			return rsa.VerifyPSS(pub, k.Hash(), digest, sig, &rsa.PSSOptions{SaltLength: k.Hash().Size()}) == nil
		}
		return rsa.VerifyPKCS1v15(pub, crypto.SHA256, digest, sig) == nil
	}

	return false
}

// verifyOpenSSL checks a signature by the openssl command.
func verifyOpenSSL(t *testing.T, k *hsmstore.Key, message, sig []byte) {
	t.Helper()

	dir := t.TempDir()
	write := func(name string, b []byte) string {
		p := filepath.Join(dir, name)
		must(os.WriteFile(p, b, 0o600))
		return p
	}

	pub := write("pub.pem", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: k.SPKI()}))
	args := []string{
		"pkeyutl", "-verify", "-pubin", "-inkey", pub, "-rawin", "-in", write("message", message), "-sigfile", write("sig", sig),
	}
	if k.Hash() != 0 {
		args = append(args, "-digest", strings.ToLower(strings.ReplaceAll(k.Hash().String(), "-", "")))
	}
	if strings.Contains(k.Algorithm(), "PSS") {
		args = append(args, "-pkeyopt", "rsa_padding_mode:pss", "-pkeyopt", "rsa_pss_saltlen:digest") // MGF1 has the same hash
	}

	if out, err := exec.Command("openssl", args...).CombinedOutput(); err != nil {
		t.Errorf("openssl does not verify a signature of %s: %v\n%s", k.Algorithm(), err, out)
	}
}

// Keys of every algorithm are generated, copied where they can be, and sign what Go and openssl verify.
func TestEveryAlgorithm(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	var specs []hsmstore.KeySpec
	var acts []string
	for _, alg := range append(keyalg.Names(), "RSA-PSS-2304-SHA512", "P-256-SHA512", "P-384-SHA256") {
		if alg == "AES-256" || keyalg.IsMLDSA(alg) {
			continue // TestSecretKey, TestMLDSA
		}
		spec := hsmstore.KeySpec{Name: "every-" + strings.ToLower(alg), Purpose: audit.PurposeOCSP, Algorithm: alg}
		if alg == "Ed25519" || strings.HasSuffix(alg, "4096") {
			spec.HSMs = []string{"m2"}
		}
		specs, acts = append(specs, spec), append(acts, spec.Act())
	}

	keys, err := c.Store.Lifecycle.GenerateKeys(t.Context(), granting(acts...), specs...)
	if err != nil {
		t.Fatal(err)
	}

	for i, k := range keys {
		message := responseData(t, ocsp.Good)
		sig, err := use(t.Context(), k, hsmstore.SignRequest{Op: audit.OpOCSP, Message: message})
		if err != nil {
			t.Errorf("signing with %s: %v", k.Algorithm(), err)
			continue
		}
		if !verifyGo(k, message, sig) {
			t.Errorf("%s: Go does not verify the signature", k.Algorithm())
		}

		verifyOpenSSL(t, k, message, sig)
		attributes, err := c.Store.Lifecycle.Attributes(t.Context(), k.Name())
		must(err)

		for _, a := range attributes {
			if a.Err != "" || len(a.Objects) != 1 || len(a.Objects[0].Mechanisms) != 1 || a.Objects[0].Bits == 0 ||
				string(a.Objects[0].SPKI) != string(k.SPKI()) {
				t.Errorf("%s on %s: %+v", k.Algorithm(), a.HSM, a)
			}
		}

		if want := max(1, 2-len(specs[i].HSMs)); len(attributes) != want {
			t.Errorf("%s is on %d members, not %d", k.Algorithm(), len(attributes), want)
		}
	}
}

// An Ed25519 key for two members is refused before anything happens, and so is a key of a vendor's cluster that another
// member should hold too.
func TestKeysThatCannotSpread(t *testing.T) {
	t.Parallel()

	c := newCluster(t, func(cfg *hsmstore.Config) {
		cfg.HSMs = slices.Clone(cfg.HSMs)
		cfg.HSMs[1].Replication = hsmstore.ReplicateNative
		for i := range cfg.Enrolled {
			if cfg.Enrolled[i].Name == "m2" {
				cfg.Enrolled[i].Replication = hsmstore.ReplicateNative
			}
		}
	})

	size := c.DB.Size()
	for _, spec := range []hsmstore.KeySpec{
		{Name: "x", Purpose: audit.PurposeOCSP, Algorithm: "Ed25519"},
		{Name: "x", Purpose: audit.PurposeOCSP, Algorithm: "P-256"},
		{Name: "x", Purpose: audit.PurposeOCSP, Algorithm: "P-256", HSMs: []string{"m2", "m1"}},
	} {
		g := granting(spec.Act())
		_, err := c.Store.Lifecycle.GenerateKey(t.Context(), g, spec)
		expect.Error(t, fmt.Sprintf("generating %s on %v", spec.Algorithm, spec.HSMs), err, "one of m1, m2")
		if err := g.Spend(spec.Act()); err != nil {
			t.Errorf("the act was spent: %v", err)
		}
	}

	if c.DB.Size() != size {
		t.Error("leaves were written")
	}
}

// A key that is generated on a vendor's cluster is non-extractable, and becomes usable after three proofs in a row.
func TestKeyOnNativeHSM(t *testing.T) {
	t.Parallel()

	c := newCluster(t, func(cfg *hsmstore.Config) {
		cfg.HSMs = slices.Clone(cfg.HSMs)
		cfg.HSMs[1].Replication = hsmstore.ReplicateNative
		for i := range cfg.Enrolled {
			if cfg.Enrolled[i].Name == "m2" {
				cfg.Enrolled[i].Replication = hsmstore.ReplicateNative
			}
		}
	})

	spec := hsmstore.KeySpec{Name: "native", Purpose: audit.PurposeOCSP, Algorithm: "P-256", HSMs: []string{"m2"}}
	before := c.DB.Size()
	k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	if err != nil {
		t.Fatal(err)
	}

	proofs := 0
	for i := before; i < c.DB.Size(); i++ {
		if l := c.DB.Leaf(i); l.Op == audit.OpKeyProof && l.Kind == audit.KindDone {
			proofs++
		}
	}

	if proofs != 3 {
		t.Errorf("%d proofs, not 3", proofs)
	}

	a, err := c.Store.Lifecycle.Attributes(t.Context(), k.Name())
	must(err)
	if len(a) != 1 || len(a[0].Objects) != 1 || !slices.Contains(a[0].Objects[0].Attributes, "EXTRACTABLE=false") ||
		!slices.Contains(a[0].Objects[0].Attributes, "NEVER_EXTRACTABLE=true") {
		t.Errorf("attributes: %+v", a)
	}
}

// A PSS key is bound to PSS on the token: a database that calls it a PKCS #1 v1.5 key
// gets no signature, and the other way round.
func TestPaddingIsBoundOnToken(t *testing.T) {
	t.Parallel()

	c := copyCluster(t)
	stop, err := c.Open(t.Context())
	must(err)
	pss := hsmstore.KeySpec{Name: "pss", Purpose: audit.PurposeOCSP, Algorithm: "RSA-PSS-2048"}
	v15 := hsmstore.KeySpec{Name: "v15", Purpose: audit.PurposeOCSP, Algorithm: "RSA-2048"}
	_, err = c.Store.Lifecycle.GenerateKeys(t.Context(), granting(pss.Act(), v15.Act()), pss, v15)
	stop()
	must(err)

	stop, err = c.Open(t.Context(), func(cfg *hsmstore.Config) {
		for i, k := range cfg.Keys {
			switch k.Name {
			case "pss":
				cfg.Keys[i].Algorithm = "RSA-2048"
			case "v15":
				cfg.Keys[i].Algorithm = "RSA-PSS-2048"
			}
		}
	})
	must(err)
	defer stop()

	for _, n := range []string{"pss", "v15"} {
		_, err := use(t.Context(), c.Key(t, n), hsmstore.SignRequest{Op: audit.OpOCSP, Message: responseData(t, ocsp.Good)})
		expect.ErrorIs(t, "signing with the other padding by "+n, err, hsmstore.ErrUnavailable)
	}

	if !strings.Contains(c.Log.String(), "CKA_ALLOWED_MECHANISMS") {
		t.Error("the log does not say why")
	}
}

// While the entry is written, a node may still be applying that another node had enabled the key.
func TestDisableOutlastsAnEarlierSync(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	k := c.Key(t, "ocsp")

	c.DB.Mu.Lock()
	c.DB.Refuse = func(audit.RowChange) error {
		hsmstore.SetStateForTest(k, hsmstore.KeyUsable)
		return nil
	}
	c.DB.Mu.Unlock()

	expect.Outcome(t, "Disable", c.Store.Lifecycle.Disable(t.Context(), "ocsp", "a test"), "")
	expect.Equal(t, "the state", k.State(), hsmstore.KeyDisabled)
}

// A key is disabled and enabled in the ledger, described, and found.
func TestDisableEnableDescribeFind(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ctx := t.Context()
	k := c.Key(t, "ocsp")
	req := hsmstore.SignRequest{Op: audit.OpOCSP, Message: responseData(t, ocsp.Good)}
	if err := c.Store.Lifecycle.Disable(ctx, "ocsp", "suspected misuse"); err != nil {
		t.Fatal(err)
	}
	if l := c.DB.Leaf(c.DB.Size() - 1); l.Op != audit.OpKeyState {
		t.Errorf("last leaf is %s", l.Op)
	}
	if _, err := k.Begin(ctx, req); !errors.Is(err, hsmstore.ErrNoKey) {
		t.Errorf("a disabled key: %v", err)
	}
	if _, err := c.Store.Key("ocsp"); !errors.Is(err, hsmstore.ErrNoKey) {
		t.Errorf("a disabled key was given out: %v", err)
	}
	if err := c.Store.Lifecycle.Disable(ctx, "ocsp", "again"); !errors.Is(err, hsmstore.ErrNoKey) {
		t.Errorf("disabled twice: %v", err)
	}
	if err := c.Store.Lifecycle.Enable(ctx, "ocsp", "test"); err != nil {
		t.Fatal(err)
	}
	if _, err := use(ctx, k, req); err != nil {
		t.Error(err)
	}
	if err := c.Store.Lifecycle.Enable(ctx, "ocsp", "test"); !errors.Is(err, hsmstore.ErrNoKey) {
		t.Errorf("enabled twice: %v", err)
	}
	for _, n := range []string{hsmstore.CheckpointKeyName("m1"), hsmstore.ProbeKeyName("m1")} {
		expect.Error(t, "Disable of "+n, c.Store.Lifecycle.Disable(ctx, n, "no"), "without it nothing else is signed")
	}
	c.DB.FailWith(audit.ErrUncertain)
	expect.Error(t, "Disable while the ledger is down", c.Store.Lifecycle.Disable(ctx, "ocsp", "ledger is down"), "recording that key")
	expect.Equal(t, "the key's state, without an entry", k.State(), hsmstore.KeyUsable)
	c.DB.FailWith(nil)

	must(c.Store.Lifecycle.Describe(ctx, "document", "invoices of the Osaka office"))
	for _, r := range c.DB.Keys() {
		hash := sha256.Sum256(r.SPKI)
		for _, q := range []string{r.Name, hex.EncodeToString(hash[:6]), hex.EncodeToString(r.ID[:])} {
			if found := c.Store.Find(q); len(found) != 1 || found[0].Name != r.Name {
				t.Errorf("%q finds %v", q, found)
			}
		}
		if (r.Description != "") != (r.Name == "document") {
			t.Errorf("key %s is described as %q", r.Name, r.Description)
		}
	}
	expect.Equal(t, "the description", c.Store.Find("document")[0].Description, "invoices of the Osaka office")
	if found := c.Store.Find(""); found != nil {
		t.Errorf("nothing finds %v", found)
	}
}

// A key is destroyed on every member; the leaf lists every copy and backup, and the
// name stays taken.
func TestDestroy(t *testing.T) {
	var inUse string
	c := newCluster(t, func(cfg *hsmstore.Config) {
		cfg.InUse = func(string) string { return inUse }
		cfg.Backups = func(hsmstore.KeyID) []string { return []string{"vault-2"} }
	})
	ctx := t.Context()
	k := c.Key(t, "document")
	act := quorum.DestroyKeyAct("document", k.SPKIHash())
	inUse = "it signs for the console"
	if _, err := c.Store.Lifecycle.Destroy(ctx, granting(act), "document"); err == nil || !strings.Contains(err.Error(), inUse) {
		t.Errorf("a key in use: %v", err)
	}

	inUse = ""
	if _, err := c.Store.Lifecycle.Destroy(ctx, granting(quorum.DestroyKeyAct("document", [32]byte{})), "document"); !errors.Is(err,
		quorum.ErrNotGranted) {
		t.Errorf("a grant for another key: %v", err)
	}
	if k.State() != hsmstore.KeyUsable {
		t.Fatalf("a refused destruction left the key %s", k.State())
	}

	report, err := c.Store.Lifecycle.Destroy(ctx, granting(act), "document")
	if err != nil {
		t.Fatal(err)
	}
	if len(report.Copies) != 2 || len(report.Left) != 0 || !slices.Equal(report.Backups, []string{"vault-2"}) {
		t.Errorf("report %+v", report)
	}

	l := c.DB.Leaf(c.DB.Size() - 1)
	list, _ := l.Get(audit.TagCopies)
	items, err := audit.ParseList(list)
	if err != nil || l.Op != audit.OpKeyDestroy || len(items) != 3 || string(items[2]) != "backup vault-2" {
		t.Errorf("leaf %s lists %s: %v", l.Op, items, err)
	}

	for _, m := range c.HSMs {
		look(t, m, func(get func(uint) []byte, _ uint) {
			if label := string(get(3)); strings.HasSuffix(label, ":document") { // CKA_LABEL
				t.Errorf("member %s still has %s", m.Name, label)
			}
		})
	}

	if _, err := k.Begin(ctx, hsmstore.SignRequest{Op: audit.OpCMS}); !errors.Is(err, hsmstore.ErrNoKey) {
		t.Errorf("a destroyed key: %v", err)
	}
	if _, err := c.Store.Lifecycle.GenerateKey(ctx, granting(documentSpec.Act()), documentSpec); !errors.Is(err, audit.ErrExists) {
		t.Errorf("the name was free again: %v", err)
	}
	if _, err := c.Store.Lifecycle.Destroy(ctx, granting(act), "document"); !errors.Is(err, hsmstore.ErrNoKey) {
		t.Errorf("destroyed twice: %v", err)
	}

	for n, reason := range map[string]string{
		hsmstore.CheckpointKeyName("m1"): "signs the checkpoints",
		hsmstore.ProbeKeyName("m1"):      "is the probe key",
	} {
		_, err := c.Store.Lifecycle.Destroy(ctx, granting(quorum.DestroyKeyAct(n, hsmstore.ForTest(c.Store).AnyKey(n).SPKIHash())), n)
		expect.Error(t, "Destroy of "+n, err, reason)
	}

	for _, r := range c.DB.Keys() {
		if r.Name == "document" && (r.State != hsmstore.KeyDestroyed || len(r.Members) != 0) {
			t.Errorf("the key's record is %s on %v, want destroyed and on no member", r.State, r.Members)
		}
	}
}

// A copy that cannot be destroyed keeps the key disabled, and a second try ends it.
func TestDestroyIsRepeatable(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	ctx := t.Context()
	k := c.Key(t, "tsa")
	act := quorum.DestroyKeyAct("tsa", k.SPKIHash())

	// The PIN of m2 is unavailable for a moment: its worker is up, its ceremony fails.
	pin := filepath.Join(c.Dir, "hsm", "m2", "pin")
	must(os.Rename(pin, pin+".away"))
	report, err := c.Store.Lifecycle.Destroy(ctx, granting(act), "tsa")
	expect.Error(t, "Destroy without the PIN of m2", err, "its copies on m2 could not be destroyed")
	expect.Equal(t, "the members that keep a copy", report.Left, []string{"m2"})
	expect.Equal(t, "the key's state", k.State(), hsmstore.KeyDisabled)
	expect.Equal(t, "the key's members", k.HSMs(), []string{"m2"})

	must(os.Rename(pin+".away", pin))
	if report, err = c.Store.Lifecycle.Destroy(ctx, granting(act), "tsa"); err != nil {
		t.Fatalf("the second Destroy: %v", err)
	}
	expect.Equal(t, "the number of copies that it destroyed", len(report.Copies), 1)
	expect.Equal(t, "the key's state at the end", k.State(), hsmstore.KeyDestroyed)
}

// A token whose random source is constant, or starts from one state every time, is fenced before it signs; the others
// continue.
//
// Threat HSM-15 (HSMs and officers): Broken random source. Defence: tested at startup; the HSM is taken out of service.
func TestAttack_HSM_15_BrokenRandomSource(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	for what, breakIt := range map[string]func(*hsmfault.Control){
		"constant":   func(c *hsmfault.Control) { c.ConstantRandom(0xa5) },
		"all zeros":  func(c *hsmfault.Control) { c.ConstantRandom(0) },
		"repetitive": func(c *hsmfault.Control) { c.RepeatRandom(7) },
	} {
		t.Run(what, func(t *testing.T) {
			f := copyFaulty(t)
			breakIt(f.ctl["m2"])

			for range 2 { // a source that repeats itself shows at the second start
				stop, err := f.Open(t.Context())
				if err != nil {
					t.Fatal(err)
				}

				st := f.status("m2")
				err = signAndCommit(t.Context(), f.Key(t, "issuing"), issue(t, f.Key(t, "issuing")))
				stop()
				if err != nil {
					t.Errorf("the other member does not sign: %v", err)
				}
				if st.State == hsmstore.Fenced {
					if !errors.Is(st.Err, hsmstore.ErrRandom) {
						t.Errorf("fenced for %v", st.Err)
					}
					return
				}
			}

			t.Error("the member is in use")
		})
	}
}

// The life of a key on the real database: adopted, described, disabled, destroyed, and
// all of it known after a restart.
func TestKeyLifeOnDatabase(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	ctx := t.Context()
	dir := t.TempDir()
	m, err := softhsmtest.New(ctx, dir, "m1")
	must(err)
	start := func() (*tables.Store, *audit.Ledger, *hsmstore.Store, func()) {
		t.Helper()

		db, err := tables.Open(ctx, "sqlite:"+filepath.Join(dir, "chancery.db"))
		must(err)
		ledger, err := audit.Open(ctx, db, audit.Options{Node: "n1", Build: "test"})
		must(err)
		run, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		go func() { defer close(ended); _ = ledger.Run(run) }()

		keys, err := db.Cluster().Keys(ctx)
		must(err)
		enrolled, err := db.Cluster().HSMs(ctx)
		must(err)
		s, err := hsmstore.Open(ctx, hsmstore.Config{HSMs: []hsmstore.HSMConfig{m}, Ledger: ledger, Keys: keys, Enrolled: enrolled})
		must(err)
		return db, ledger, s, func() { s.Close(); cancel(); <-ended; db.Close() }
	}
	_, ledger, s, stop := start()
	acts := s.Bootstrap.GenesisActs(ocspSpec)
	grant, err := admin.Genesis(ledger.Head(), acts)
	must(err)
	must(s.Bootstrap.Genesis(ctx, grant, audit.Genesis{Random: [32]byte{3}, Dev: true, Domain: "ca.example", Acts: acts}, ocspSpec))
	pkcs11Tool(t, m, "--keypairgen", "--key-type", "EC:prime256v1", "--label", "theirs", "--id", "42")
	report, err := s.Lifecycle.InspectKey(ctx, "m1", []byte{0x42}, "")
	must(err)
	spec := hsmstore.AdoptSpec{
		Name: "theirs", Purpose: audit.PurposeDocument, Algorithm: "P-256", HSM: "m1", CKAID: []byte{0x42},
		AcceptWeak: report.Weak, DryRun: true,
	}
	report, err = s.Lifecycle.Adopt(ctx, nil, spec)
	must(err)
	spec.DryRun = false
	if _, err := s.Lifecycle.Adopt(ctx, granting(report.Act), spec); err != nil {
		t.Fatal(err)
	}
	must(s.Lifecycle.Describe(ctx, "theirs", "from the old CA"))
	must(s.Lifecycle.Disable(ctx, "theirs", "for a while"))
	stop()

	_, _, s, stop = start()
	found := s.Find("42")
	if len(found) != 1 || found[0].State != hsmstore.KeyDisabled || found[0].Description != "from the old CA" || found[0].Adopted == nil {
		t.Fatalf("after a restart: %+v", found)
	}
	must(s.Lifecycle.Enable(ctx, "theirs", "test"))
	k, err := s.Key("theirs")
	must(err)
	if _, err := use(ctx, k, hsmstore.SignRequest{Op: audit.OpCMS, Message: attributes(oidData, 32)}); err != nil {
		t.Fatal(err)
	}
	if d, err := s.Drift.Verify(ctx); err != nil || len(d.Findings) != 0 {
		t.Errorf("Verify = %+v, %v; want no findings", d.Findings, err)
	}
	if _, err := s.Lifecycle.Destroy(ctx, granting(quorum.DestroyKeyAct("theirs", k.SPKIHash())), "theirs"); err != nil {
		t.Fatal(err)
	}
	stop()

	_, _, s, stop = start()
	defer stop()
	if k := hsmstore.ForTest(s).AnyKey("theirs"); k == nil || k.State() != hsmstore.KeyDestroyed || len(k.HSMs()) != 0 {
		t.Errorf("after its end: %+v", k)
	}
	if d, err := s.Drift.Verify(ctx); err != nil || len(d.Findings) != 0 {
		t.Errorf("the second Verify = %+v, %v; want no findings", d.Findings, err)
	}
}
