package hsmstore_test

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/pkcs11"
	"golang.org/x/crypto/ocsp"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/expect"
)

// opensslCMAC is AES-256-CMAC by the openssl command.
func opensslCMAC(t *testing.T, key, message []byte) []byte {
	t.Helper()
	cmd := exec.Command("openssl", "mac", "-cipher", fmt.Sprintf("AES-%d-CBC", 8*len(key)), "-macopt", "hexkey:"+hex.EncodeToString(key),
		"-in", "-", "CMAC")
	cmd.Stdin = strings.NewReader(string(message))
	out, err := cmd.Output()
	must(err)
	b, err := hex.DecodeString(strings.TrimSpace(string(out)))
	must(err)
	return b
}

// importAES brings an AES key in whose value the test knows.
func (c *cluster) importAES(t *testing.T, name, mechanism string, value []byte) (*hsmstore.Key, error) {
	t.Helper()
	i := c.importing(t)
	defer i.Close()
	spec := hsmstore.ImportSpec{Name: name, Purpose: audit.PurposeSecret, Algorithm: "AES-256", Mechanism: mechanism,
		SPKI: keyalg.CheckInfo([16]byte(opensslCMAC(t, value, []byte("chancery/key-check/v1\n")))),
		Blob: wrapOctets(t, i, mechanism, value)}
	return i.Finish(t.Context(), granting(spec.Act()), spec)
}

var secretSpec = hsmstore.KeySpec{Name: "sealing", Purpose: audit.PurposeSecret, Algorithm: "AES-256"}

// withSecretKey returns a cluster with an AES-256 key, and the key's secret for the label "nonces/1".
func withSecretKey(t *testing.T) (*cluster, *hsmstore.Key, [32]byte) {
	t.Helper()
	c := newCluster(t)
	k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(secretSpec.Act()), secretSpec)
	must(err)
	secret, err := k.Secret(t.Context(), "nonces/1", "test")
	must(err)
	return c, k, secret
}

// An AES-256 key lives like the others.
func TestSecretKey(t *testing.T) {
	c, tokens := withBackups(t, "far")
	ctx := t.Context()
	rec := c.Designate(t, tokens["far"])
	k, err := c.Store.Lifecycle.GenerateKey(ctx, granting(secretSpec.Act()), secretSpec)
	if err != nil {
		t.Fatal(err)
	}
	if len(k.HSMs()) != 2 || k.State() != hsmstore.KeyUsable {
		t.Fatalf("it is %s on %v", k.State(), k.HSMs())
	}

	t.Run("is backed up", func(t *testing.T) {
		backed, err := c.Store.Backups.BackupKeys(ctx, "far")
		must(err)
		checks, err := hsmstore.Rehearse(ctx, tokens["far"], rec, c.Ledger.ID(), backed)
		if err != nil || len(checks) != 1 || !checks[0].OK || checks[0].Key != "sealing" {
			t.Errorf("Rehearse = %+v, %v; want one check, of the key sealing, that passes", checks, err)
		}
	})

	t.Run("leaves only under a trusted key", func(t *testing.T) {
		attributes, err := c.Store.Lifecycle.Attributes(ctx, "sealing")
		must(err)
		for _, a := range attributes {
			if len(a.Objects) != 1 || a.Objects[0].Class != "secret-key" || a.Objects[0].KeyType != "AES" ||
				!slices.Contains(a.Objects[0].Attributes, "WRAP_WITH_TRUSTED=true") {
				t.Errorf("the attributes are %+v, want one secret AES key with WRAP_WITH_TRUSTED=true", a)
			}
		}
	})

	a, err := k.Secret(ctx, "nonces/1", "test")
	must(err)
	m3 := c.NewToken(t, "m3")
	t.Run("is copied to a member that joins", func(t *testing.T) {
		c.join(t, m3)
		if mac, err := hsmstore.ForTest(c.Store).SignOn(ctx, k, "m3", 7, keyuse.SecretText("nonces/1", 1)); err != nil ||
			string(mac[:16]) != string(a[:16]) {
			t.Errorf("on m3: %x %v", mac, err)
		}
	})

	t.Run("gives no secret while it is disabled", func(t *testing.T) {
		must(c.Store.Lifecycle.Disable(ctx, "sealing", "test"))
		if _, err := k.Secret(ctx, "nonces/1", "test"); !errors.Is(err, hsmstore.ErrNoKey) {
			t.Errorf("disabled: %v", err)
		}
		must(c.Store.Lifecycle.Enable(ctx, "sealing", "test"))
	})

	t.Run("is destroyed on every member", func(t *testing.T) {
		report, err := c.Store.Lifecycle.Destroy(ctx, granting(quorum.DestroyKeyAct("sealing", k.SPKIHash())), "sealing")
		if err != nil || !slices.Equal(report.Backups, []string{"far"}) || len(report.Copies) != 3 {
			t.Errorf("Destroy = %+v, %v; want three copies, and the backup on far", report, err)
		}
		inToken(t, m3, func(p *pkcs11.Ctx, session pkcs11.SessionHandle) {
			if h := findLabel(p, session, pkcs11.CKO_SECRET_KEY, "chancery:secret:sealing"); h != 0 {
				t.Error("a copy is left on m3")
			}
		})
	})
}

// A label has one secret, on whichever node it is made; each half is in the ledger.
func TestSecretsAreTheSameOnEveryHSM(t *testing.T) {
	t.Parallel()

	c, k, _ := withSecretKey(t)
	ctx := t.Context()
	before := c.DB.Size()
	a, err := k.Secret(ctx, "nonces/1", "test")
	must(err)

	leaves := map[audit.Kind]int{}
	for i := before; i < c.DB.Size(); i++ {
		if l := c.DB.Leaf(i); l.Op == audit.OpSecret {
			leaves[l.Kind]++
		}
	}

	if leaves[audit.KindIntent] != 2 || leaves[audit.KindDone] != 2 {
		t.Errorf("the entries by kind are %v, want two intents and two done", leaves)
	}

	seen := map[[32]byte]bool{a: true}
	for _, label := range []string{"nonces/2", "nonces"} {
		s, err := k.Secret(ctx, label, "test")
		if err != nil || seen[s] {
			t.Errorf("Secret(%q) = %x, %v; want one that no other label has", label, s, err)
		}
		seen[s] = true
	}

	for _, m := range []string{"m1", "m2"} {
		for half := range 2 {
			mac, err := hsmstore.ForTest(c.Store).SignOn(ctx, k, m, 7, keyuse.SecretText("nonces/1", half+1))
			if err != nil || string(mac[:16]) != string(a[16*half:16*half+16]) {
				t.Errorf("half %d on %s: %x %v", half, m, mac, err)
			}
		}
	}
}

// It signs nothing else, and no other key gives secrets.
func TestSecretKeySignsNothingElse(t *testing.T) {
	t.Parallel()

	c, k, _ := withSecretKey(t)
	ctx := t.Context()
	if _, err := k.Begin(ctx, hsmstore.SignRequest{Op: audit.OpOCSP, Message: responseData(t, ocsp.Good)}); !errors.Is(err,
		hsmstore.ErrRefused) {
		t.Errorf("it signs OCSP answers: %v", err)
	}

	if _, err := hsmstore.ForTest(c.Store).SignOn(ctx, k, "m1", 7, responseData(t, ocsp.Good)); !errors.Is(err, hsmstore.ErrRefused) {
		t.Errorf("its worker signs OCSP answers: %v", err)
	}
	if _, err := c.Key(t, "ocsp").Secret(ctx, "x", "test"); !errors.Is(err, hsmstore.ErrRefused) {
		t.Errorf("an OCSP key gives secrets: %v", err)
	}

	for _, label := range []string{"", "A", "x\n2", strings.Repeat("x", 101)} {
		_, err := k.Secret(ctx, label, "test")
		expect.ErrorIs(t, "the label "+label, err, hsmstore.ErrRefused)
		expect.Error(t, "the label "+label, err, "cannot derive a secret")
	}

	for _, bad := range []hsmstore.KeySpec{
		{Name: "x", Purpose: audit.PurposeSecret, Algorithm: "P-256"}, {Name: "x", Purpose: audit.PurposeOCSP, Algorithm: "AES-256"},
	} {
		_, err := c.Store.Lifecycle.GenerateKey(ctx, granting(bad.Act()), bad)
		expect.Error(t, fmt.Sprintf("generating %s for %s", bad.Algorithm, bad.Purpose), err, "the purpose secret needs AES-256")
	}
}

// With the PIN alone it neither encrypts nor wraps, nor does it leave.
func TestSecretKeyResistsThePIN(t *testing.T) {
	c, _, _ := withSecretKey(t)
	inToken(t, c.HSMs[0], func(p *pkcs11.Ctx, session pkcs11.SessionHandle) {
		h := findLabel(p, session, pkcs11.CKO_SECRET_KEY, "chancery:secret:sealing")
		iv := make([]byte, 16)
		if err := p.EncryptInit(session, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_CBC, iv)}, h); err == nil {
			t.Error("it encrypts")
		}
		if _, err := p.WrapKey(session, []*pkcs11.Mechanism{pkcs11.NewMechanism(0x210A, nil)}, h, h); err == nil {
			t.Error("it wraps")
		}

		if err := p.SetAttributeValue(session, h, []*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_ENCRYPT, true)}); err == nil {
			t.Error("it can be changed")
		}
		if as, err := p.GetAttributeValue(session, h, []*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_VALUE, nil)}); err == nil &&
			len(as[0].Value) > 0 {
			t.Error("its value is shown")
		}

		own, err := p.GenerateKey(session, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_KEY_GEN, nil)},
			[]*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_TOKEN, false),
				pkcs11.NewAttribute(pkcs11.CKA_VALUE_LEN, 32), pkcs11.NewAttribute(pkcs11.CKA_WRAP, true),
				pkcs11.NewAttribute(pkcs11.CKA_DECRYPT, true)})
		must(err)
		if _, err := p.WrapKey(session, []*pkcs11.Mechanism{pkcs11.NewMechanism(0x210A, nil)}, own, h); err == nil {
			t.Error("it leaves under a key that is not trusted")
		}
	})

	if found := c.verify(t); found != nil {
		t.Errorf("findings %v", found)
	}
}

func TestSecretKeyIsRepaired(t *testing.T) {
	c, k, a := withSecretKey(t)
	ctx := t.Context()
	attributes, err := c.Store.Lifecycle.Attributes(ctx, "sealing")
	must(err)

	// Lost on a member: found, repaired from the other.
	destroyObjects(t, c.HSMs[1], pkcs11.CKO_SECRET_KEY, "chancery:secret:sealing")
	if found := c.verify(t); !slices.Equal(found, []string{"absent/sealing/m2"}) {
		t.Errorf("findings %v", found)
	}
	must(c.Store.Lifecycle.Repair(ctx, granting(quorum.RepairKeyAct("sealing", "m2")), "sealing", "m2"))

	// Exchanged by someone with the PIN: its check value reveals it.
	destroyObjects(t, c.HSMs[1], pkcs11.CKO_SECRET_KEY, "chancery:secret:sealing")
	plantSecret(t, c.HSMs[1], attributes[0].Objects[0].CKAID, "chancery:secret:sealing")
	if found := c.verify(t); !slices.Equal(found, []string{"unproved/sealing/m2"}) {
		t.Errorf("findings %v", found)
	}

	for range 8 {
		if again, err := k.Secret(ctx, "nonces/1", "test"); err != nil || again != a {
			t.Fatalf("another secret: %v", err)
		}
	}

	must(c.Store.Lifecycle.Repair(ctx, granting(quorum.RepairKeyAct("sealing", "m2")), "sealing", "m2"))
	if found := c.verify(t); found != nil {
		t.Errorf("findings %v", found)
	}
}

// An AES key comes in wrapped by openssl, and its secrets are what openssl computes.
func TestImportSecretKey(t *testing.T) {
	c := newCluster(t)
	for _, name := range []string{"one", "two"} {
		value := make([]byte, 32)
		rand.Read(value)
		k, err := c.importAES(t, name, hsmstore.ImportRSAAES, value)
		if err != nil {
			t.Fatalf("importing the key %s: %v", name, err)
		}

		got, err := k.Secret(t.Context(), "x", "test")
		want := append(opensslCMAC(t, value, keyuse.SecretText("x", 1)), opensslCMAC(t, value, keyuse.SecretText("x", 2))...)
		if err != nil || string(got[:]) != string(want) {
			t.Errorf("%s: secret %x, openssl says %x: %v", name, got, want, err)
		}
		if len(k.HSMs()) != 2 {
			t.Errorf("%s is on %v", name, k.HSMs())
		}
	}

	// Not the key of its check value; too short.
	i := c.importing(t)
	value := make([]byte, 32)
	spec := hsmstore.ImportSpec{
		Name: "other", Purpose: audit.PurposeSecret, Algorithm: "AES-256", Mechanism: hsmstore.ImportRSAAES,
		SPKI: keyalg.CheckInfo([16]byte{1}), Blob: wrapOctets(t, i, hsmstore.ImportRSAAES, value),
	}
	if _, err := i.Finish(t.Context(), granting(spec.Act()), spec); !errors.Is(err, hsmstore.ErrImport) {
		t.Errorf("a key of another check value: %v", err)
	}

	i.Close()
	for mechanism, reason := range map[string]string{
		hsmstore.ImportRSAAES:  "must have 32 bytes",
		hsmstore.ImportRSAOAEP: "does not show how long an AES key is",
	} {
		_, err := c.importAES(t, "short", mechanism, value[:16])
		expect.Error(t, "importing AES-128 by "+mechanism, err, reason)
	}

	inToken(t, c.HSMs[0], func(p *pkcs11.Ctx, session pkcs11.SessionHandle) {
		for _, name := range []string{"other", "short"} {
			if findLabel(p, session, pkcs11.CKO_SECRET_KEY, "chancery:secret:"+name) != 0 {
				t.Errorf("%s is left on the token", name)
			}
		}
	})
}

// plantSecret makes an AES key of that CKA_ID and label, as someone with the PIN could.
func plantSecret(t *testing.T, m hsmstore.HSMConfig, ckaID, label string) {
	t.Helper()

	id, err := hex.DecodeString(ckaID)
	must(err)

	inToken(t, m, func(p *pkcs11.Ctx, session pkcs11.SessionHandle) {
		var template []*pkcs11.Attribute
		for a, v := range map[uint]bool{
			pkcs11.CKA_TOKEN: true, pkcs11.CKA_PRIVATE: true, pkcs11.CKA_SENSITIVE: true, pkcs11.CKA_EXTRACTABLE: true,
			pkcs11.CKA_WRAP_WITH_TRUSTED: true, pkcs11.CKA_SIGN: true,
			pkcs11.CKA_DECRYPT: false, pkcs11.CKA_ENCRYPT: false, pkcs11.CKA_WRAP: false, pkcs11.CKA_UNWRAP: false,
			pkcs11.CKA_DERIVE: false,
		} {
			template = append(template, pkcs11.NewAttribute(a, v))
		}

		template = append(template, pkcs11.NewAttribute(pkcs11.CKA_ID, id), pkcs11.NewAttribute(pkcs11.CKA_LABEL, label),
			pkcs11.NewAttribute(pkcs11.CKA_VALUE_LEN, 32), pkcs11.NewAttribute(pkcs11.CKA_MODIFIABLE, false))
		_, err := p.GenerateKey(session, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_KEY_GEN, nil)}, template)
		must(err)
	})
}

// findLabel returns the object of a class and label, or 0.
func findLabel(p *pkcs11.Ctx, session pkcs11.SessionHandle, class uint, label string) pkcs11.ObjectHandle {
	must(p.FindObjectsInit(session,
		[]*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_CLASS, class), pkcs11.NewAttribute(pkcs11.CKA_LABEL, label)}))
	hs, _, err := p.FindObjects(session, 2)
	must(err)
	must(p.FindObjectsFinal(session))
	if len(hs) == 0 {
		return 0
	}
	return hs[0]
}
