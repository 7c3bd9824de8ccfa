package hsmstore_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/await"
)

var sealMessage = keyuse.DerivationInput(keyuse.DomainMessage, keyuse.DerivationNonce{1})

func hmacOf(key, message []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(message)
	return mac.Sum(nil)
}

func derive(t *testing.T, k *hsmstore.Key) []byte {
	t.Helper()
	got, err := new(batching.Batcher).
		Do(t.Context(), batching.Lane{Key: k, Op: audit.OpSeal}, batching.Use{Message: sealMessage, Action: "seal"})
	if err != nil {
		t.Fatal(err)
	}
	return got.Value[:32]
}

// A sealing key is imported or adopted, moves to new members of two vendors, and derives the same keys on all of them.
func TestEncryptionKey(t *testing.T) {
	c, ctx := newCluster(t), t.Context()
	value := bytes.Repeat([]byte{7}, 32)
	check, err := keyalg.MarshalPublic(keyalg.HMACCheck(hmacOf(value, keyalg.CheckText)))
	must(err)
	i := c.importing(t)
	spec := hsmstore.ImportSpec{Name: "orders", Purpose: audit.PurposeEncryption, Algorithm: keyalg.HMAC256,
		Mechanism: hsmstore.ImportRSAAES,
		SPKI:      check, Blob: wrapOctets(t, i, hsmstore.ImportRSAAES, value)}
	k, err := i.Finish(ctx, granting(spec.Act()), spec)
	if i.Close(); err != nil {
		t.Fatal(err)
	}
	c.join(t, c.NewToken(t, "m3"))
	c.join(t, newNSS(t, c, "nss"))
	want := hmacOf(value, sealMessage)
	for _, hsm := range []string{"m1", "m2", "m3", "nss"} {
		if got, err := hsmstore.ForTest(c.Store).SignOn(ctx, k, hsm, 7, sealMessage); err != nil || !bytes.HasPrefix(got, want) {
			t.Errorf("%s derives %x, %v", hsm, got, err)
		}
	}
	for _, message := range [][]byte{keyalg.CheckText, sealMessage[1:], keyuse.DerivationInput(3, keyuse.DerivationNonce{})} {
		if _, err := hsmstore.ForTest(c.Store).SignOn(ctx, k, "m1", 7, message); !errors.Is(err, hsmstore.ErrRefused) {
			t.Errorf("the worker takes %q: %v", message, err)
		}
	}
	if _, err := k.Begin(ctx, hsmstore.SignRequest{Op: audit.OpSeal, Message: sealMessage}); !errors.Is(err, hsmstore.ErrRefused) {
		t.Errorf("an intent that lists no use: %v", err)
	}

	value[0]++
	inToken(t, c.HSMs[0], func(p *pkcs11.Ctx, session pkcs11.SessionHandle) {
		var template []*pkcs11.Attribute
		for attribute, v := range map[uint]any{
			pkcs11.CKA_CLASS: pkcs11.CKO_SECRET_KEY, pkcs11.CKA_KEY_TYPE: pkcs11.CKK_GENERIC_SECRET, pkcs11.CKA_VALUE: value,
			pkcs11.CKA_LABEL: "theirs", pkcs11.CKA_TOKEN: true, pkcs11.CKA_SENSITIVE: true, pkcs11.CKA_ENCRYPT: false,
			pkcs11.CKA_WRAP: false,
		} {
			template = append(template, pkcs11.NewAttribute(attribute, v))
		}

		_, err := p.CreateObject(session, template)
		must(err)
	})
	adopt := hsmstore.AdoptSpec{Name: "adopted", Purpose: audit.PurposeEncryption, Algorithm: keyalg.HMAC256, HSM: "m1", Label: "theirs",
		AcceptWeak: []string{"DECRYPT=true", "MODIFIABLE=true", "UNWRAP=true"}, DryRun: true}
	report, err := c.Store.Lifecycle.Adopt(ctx, nil, adopt)
	if adopt.DryRun = false; err == nil {
		_, err = c.Store.Lifecycle.Adopt(ctx, granting(report.Act), adopt)
	}
	if err != nil || !bytes.Equal(derive(t, c.Key(t, "adopted")), hmacOf(value, sealMessage)) {
		t.Errorf("the adopted key: %v", err)
	}
	if drift, err := c.Store.Drift.Verify(ctx); err != nil || len(drift.Findings) > 0 {
		t.Errorf("Verify = %+v, %v; want no findings", drift, err)
	}
}

func TestEncryptionKeyInVendorCluster(t *testing.T) {
	t.Parallel()
	f, _ := vendor(t, 4)
	spec := hsmstore.KeySpec{Name: "orders", Purpose: audit.PurposeEncryption, Algorithm: keyalg.HMAC256}
	k, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	if err != nil {
		t.Fatal(err)
	}
	if first := derive(t, k); !bytes.Equal(first, derive(t, k)) {
		t.Error("it derives two keys from one message")
	}
}

// A batch reaches a fast member in few requests and a slow one message by message. The ledger accounts for each MAC that the
// HSM counts, so that one outside it shows.
func TestEncryptionBatches(t *testing.T) {
	f := newFaulty(t, func(c *hsmstore.Config) { c.SignTimeout = await.Patience })
	spec := hsmstore.KeySpec{Name: "orders", Purpose: audit.PurposeEncryption, Algorithm: keyalg.HMAC256}
	k, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	must(err)
	const n = 8
	requests := func() (records int) {
		uses := slices.Repeat([]batching.Use{{Message: sealMessage, Action: "open"}}, n)
		got, err := new(batching.Batcher).DoTogether(t.Context(), batching.Lane{Key: k, Op: audit.OpSeal}, uses)
		must(err)

		for _, m := range f.HSMs {
			all, err := journal.Read(m.JournalPath)
			must(err)
			for _, r := range all {
				if r.Kind == journal.KindIntent && r.Number == f.DB.Leaf(got[0].Done).Closes {
					records++
				}
			}
		}

		return records
	}
	await.Until(t, "a batch is one journal record", func() bool { return requests() == 1 })
	f.ctl["m1"].SetLatency(5 * time.Millisecond)
	await.Until(t, "each message is sent alone", func() bool { return requests() >= n })
	f.ctl["m1"].SetLatency(0)

	tally, err := integrity.ReadTally(t.Context(), f.DB, f.DB.Size())
	must(err)
	keys := f.DB.Keys()
	id := keys[slices.IndexFunc(keys, func(r hsmstore.KeyRecord) bool { return r.Name == "orders" })].ID
	for _, m := range f.Store.HSMs() {
		compare := func() integrity.Comparison {
			count := integrity.SignatureCount{Token: m.Serial, Key: k.SPKIHash(), Count: f.ctl[m.Name].Signatures(id[:]), To: time.Now()}
			return tally.Compare(count, noJournals{}, 0)
		}
		await.Until(t, "late attempts have ended too", func() bool { c := compare(); return c.Count+4 >= c.Most })
		if c := compare(); c.Surplus || c.Note != "" {
			t.Errorf("the counts of %s compare as %+v, want no surplus and no note", m.Name, c)
		}

		for range 3 {
			_, err := hsmstore.ForTest(f.Store).SignOn(t.Context(), k, m.Name, 7, sealMessage)
			must(err)
		}

		if c := compare(); !c.Surplus {
			t.Errorf("after uses without an intent: %v", c)
		}
	}
}

type noJournals struct{}

func (noJournals) Exempt(string, [32]byte) (uint64, int)         { return 0, 0 }
func (noJournals) Under(string, [32]byte, uint64) (uint64, bool) { return 0, false }
