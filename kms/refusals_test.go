package kms_test

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/hsmstore"
	"chancery/internal/p11object"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/tenant"
	"chancery/test/kit/expect"
	"chancery/test/kit/kmstest"
)

const refusalPolicy = `{"vendor_backup": true, "openers": ["*"], "family": {"names": ["t-*", "customers/*"],
		"creators": ["machine:maker", "machine:shop"], "only": {"machine:shop": ["t-shop-*"]}}}`

// TestServiceRefuses shares one HSM among independent cases. Each uses tenant keys of its own.
func TestServiceRefuses(t *testing.T) {
	t.Parallel()
	pepper := hsmstore.KeySpec{Name: kms.PepperKey, Purpose: audit.PurposeSecret, Algorithm: "HMAC-256"}
	shared := kmstest.New(t, kmstest.EncryptionKey("customers"), kmstest.EncryptionKey("plain"), kmstest.DecryptionKey("mail"), pepper)

	for name, test := range map[string]func(*testing.T, family){
		"encryption with an HMAC key": refusesEncryptionWithHMACKey,
		"re-encryption by a sealer":   refusesReencryptWithoutDecryptRole,
		"ciphertexts of another key":  refusesCiphertextOfAnotherKey,
		"a disabled pepper key":       refusesDisabledPepperKey,
		"HMACs":                       refusesHMACs,
		"unknown ciphertexts":         refusesUnknownCiphertexts,
		"changes of a held key":       refusesChangesOfHeldKey,
		"removal of another's name":   refusesRemovalOfForeignName,
		"a change by an auditor":      refusesChangeByAuditor,
		"details for a mere user":     refusesDetailsWithoutReadPermission,
		"recovery":                    refusesRecovery,
		"objects":                     refusesObjects,
		"disabled keys":               refusesDisabledKeys,
		"lost and destroyed keys":     refusesLostAndDestroyedKeys,
		"damaged events":              refusesDamagedEvents,
	} {
		t.Run(name, func(t *testing.T) {
			shared.SetPolicies(kmstest.Policy("customers", refusalPolicy), kmstest.Policy("plain", backedUp))
			test(t, family{shared, t})
		})
	}
}

func refusesEncryptionWithHMACKey(t *testing.T, f family) {
	must(f.Tenants.Create(t.Context(), maker, kms.NewTenant{Name: "t-hmac-only", MACOnly: true}))
	expect.Error(t, "Seal", errOf(f.Encrypt(t.Context(), maker, "t-hmac-only", nil, unbound)), "is for HMACs")
}

func refusesHMACs(t *testing.T, f family) {
	key := f.create(maker, "t-hmac").Name
	generate := func(c kms.Caller) error {
		_, _, err := f.MACs.Generate(t.Context(), c, kms.MAC{Key: key, Hash: sha256.New})
		return err
	}
	f.succeeds(generate(user))

	reader := user
	reader.Assignments = []rbac.Assignment{{Role: rbac.Decrypter}}
	expect.Error(t, "a caller who may only decrypt", generate(reader), "lacks the permission")

	must(f.Tenants.Disable(t.Context(), maker, key, ""))
	expect.Error(t, "a disabled key", generate(user), "is disabled")
}

func refusesUnknownCiphertexts(t *testing.T, f family) {
	encrypted := f.encrypt(user, "customers")
	f.succeeds(f.open(user, "", encrypted))

	expect.Error(t, "no header", f.open(user, "", make([]byte, len(encrypted))), "not a ciphertext of Chancery")
	expect.Error(t, "no tag", f.open(user, "", encrypted[:blob.HeaderSize]), "not a ciphertext of Chancery")
	expect.Error(t, "a role for another key", f.open(program("user", "plain"), "", encrypted), "for which you have no role")
}

// Another key or binding changes who can read the plaintext.
func refusesReencryptWithoutDecryptRole(t *testing.T, f family) {
	encrypter := user
	encrypter.Assignments = []rbac.Assignment{{Role: rbac.Encrypter}}
	encrypted := kms.Ciphertext{Blob: f.encrypt(encrypter, "customers")}

	for _, c := range []struct {
		name, key string
		binding   blob.Binding
		reason    string
	}{
		{"unchanged", "customers", unbound, ""},
		{"another key", "plain", unbound, "lacks the permission"},
		{"another context", "customers", blob.Binding{Context: map[string]string{"a": "b"}}, "lacks the permission"},
		{"other associated data", "customers", blob.Binding{AAD: []byte("a")}, "lacks the permission"},
	} {
		expect.Outcome(t, c.name, errOf(f.Reencrypt(t.Context(), encrypter, encrypted, c.key, c.binding)), c.reason)
	}
}

func refusesCiphertextOfAnotherKey(t *testing.T, f family) {
	encrypted := f.encrypt(administrator, "plain")
	f.succeeds(f.open(administrator, "plain", encrypted))

	want(t, "a caller who may use both keys", refusal.WrongKey, f.open(administrator, "customers", encrypted))
	want(t, "a caller who may use only the named key", refusal.WrongKey, f.open(user, "customers", encrypted))
}

func refusesDisabledPepperKey(t *testing.T, f family) {
	ctx := t.Context()
	must(f.Pepper(ctx))
	expect.Equal(t, "HasPepper with an enabled key", f.HasPepper(ctx), true)

	f.succeeds(f.HSM.Lifecycle.Disable(ctx, kms.PepperKey, "test"))
	expect.Error(t, "Pepper, although it is cached", errOf(f.Pepper(ctx)), "need the usable key")
	expect.Equal(t, "HasPepper with a disabled key", f.HasPepper(ctx), false)
}

func refusesChangeByAuditor(t *testing.T, f family) {
	key := f.create(maker, "t-audited").Name
	auditor := cryptoOfficer
	auditor.Assignments = []rbac.Assignment{{Role: rbac.Auditor}}

	expect.Error(t, "Disable", errOf(f.Tenants.Disable(t.Context(), auditor, key, "")), "creators")

	// In the API and the console, not even a creator who may read the key disables it.
	creator := maker
	creator.Assignments = append(auditor.Assignments, maker.Assignments...)
	expect.Error(t, "Do", errOf(f.Tenants.Do(t.Context(), creator, kms.DisableAct, kms.TenantRequest{Key: key})), string(rbac.ManageKeys))

	f.succeeds(errOf(f.Tenants.Disable(t.Context(), cryptoOfficer, key, "")))
}

func refusesDetailsWithoutReadPermission(t *testing.T, f family) {
	key := f.create(maker, "t-shown").Name
	show := func(c kms.Caller) error {
		return errOf(f.Tenants.Show(t.Context(), c.Principal, key, activity.Period{}))
	}

	f.succeeds(show(cryptoOfficer))
	expect.Error(t, "Show", show(user), "that you may read")
	expect.Error(t, "Show of the family", errOf(f.Show(t.Context(), user.Principal, "customers")), string(rbac.ReadKeys))
}

func TestMissingPermissionIsReportedBeforeAnInvalidRequest(t *testing.T) {
	invalid := kms.Refuse(refusal.Invalid, "too long")
	disabled := kms.Refuse(refusal.KeyDisabled, "disabled")
	choose := func(key string, err error) error {
		return kms.PreferForbidden(user.Principal, rbac.EncryptData, key, err)
	}

	expect.Error(t, "an invalid request for another key", choose("plain", invalid), string(rbac.EncryptData))
	expect.Error(t, "an invalid request for the caller's key", choose("customers", invalid), "too long")
	expect.Error(t, "a refusal about the key", choose("plain", disabled), "disabled")
}

func refusesChangesOfHeldKey(t *testing.T, f family) {
	ctx := t.Context()
	key := f.create(maker, "t-held").Name
	must(f.Tenants.Rotate(ctx, maker, key))
	must(f.Tenants.Disable(ctx, cryptoOfficer, key, ""))

	expect.Error(t, "Rotate", errOf(f.Tenants.Rotate(ctx, maker, key)), "is disabled")
	expect.Error(t, "Destroy", errOf(f.Tenants.Destroy(ctx, maker, key, kms.Destruction{})), "only a crypto officer")
	expect.Error(t, "CancelDestruction", errOf(f.Tenants.CancelDestruction(ctx, maker, key)), "is not scheduled")

	// Disabling the key again must not lift the officer's hold.
	must(f.Tenants.Disable(ctx, maker, key, ""))
	expect.Error(t, "Enable", errOf(f.Tenants.Enable(ctx, maker, key, "", false)), "only a crypto officer")
}

func refusesRemovalOfForeignName(t *testing.T, f family) {
	f.succeeds(f.Tenants.AddName(t.Context(), maker, f.create(maker, "t-shared").Name, "t-shop-shared"))

	expect.Error(t, "RemoveName", f.Tenants.RemoveName(t.Context(), confined, "t-shared"), "does not have the name")
	f.succeeds(f.Tenants.RemoveName(t.Context(), confined, "t-shop-shared"))
}

func refusesRecovery(t *testing.T, f family) {
	ctx := t.Context()
	ciphertext := func(version, familyVersion int) []byte {
		header := blob.NewTenantHeader(blob.NewTenantID(), version, familyVersion, time.Now())
		return must(blob.Encrypt(make([]byte, 32), header, unbound, nil))
	}
	must(f.Tenants.Recover(ctx, cryptoOfficer, kms.LostTenant{Family: "customers", Name: "t-found", Ciphertext: ciphertext(1000, 1)}))
	expect.Error(t, "rotating beyond the last version", errOf(f.Tenants.Rotate(ctx, maker, "t-found")), "cannot have more")
	expect.Error(t, "Pending", errOf(f.Pending(ctx, cryptoOfficer.Principal, "t-found", 1, 0)), "is a tenant key")

	for _, c := range []struct {
		name, reason string
		change       func(*kms.LostTenant)
	}{
		{"tenant key as the family", "is a tenant key", func(l *kms.LostTenant) { l.Family = "t-found" }},
		{"key without a family", "has no family", func(l *kms.LostTenant) { l.Family = "plain" }},
		{"ciphertext of the family's key", "not a ciphertext of a", func(l *kms.LostTenant) { l.Ciphertext = f.encrypt(user, l.Family) }},
		{"version 0", "not a ciphertext of a", func(l *kms.LostTenant) { l.Ciphertext = ciphertext(0, 1) }},
		{"version above the limit", "not a ciphertext of a", func(l *kms.LostTenant) { l.Ciphertext = ciphertext(1001, 1) }},
		{"unknown version of the family", "not a ciphertext of a", func(l *kms.LostTenant) { l.Ciphertext = ciphertext(1, 2) }},
		{"name outside the family", "does not have the name", func(l *kms.LostTenant) { l.Name = "other" }},
		{"malformed name", "does not have the name", func(l *kms.LostTenant) { l.Name = "t-a:b" }},
	} {
		lost := kms.LostTenant{Family: "customers", Name: "t-lost", Ciphertext: ciphertext(1, 1)}
		c.change(&lost)
		expect.Error(t, c.name, errOf(f.Tenants.Recover(ctx, cryptoOfficer, lost)), c.reason)
	}
}

func refusesObjects(t *testing.T, f family) {
	ctx := t.Context()
	f.keep(dataObject("accepted", "hello"))
	note := dataObject("refused", "hello")

	expect.Error(t, "not a creator", errOf(f.Objects.Create(ctx, user, note)), "among the creators")
	expect.Error(t, "a confined creator", errOf(f.Objects.Create(ctx, confined, note)), "does not have the name")
	for key, reason := range map[string]string{"customers/accepted": "is a tenant key", "plain": "not an encryption key with a family"} {
		expect.Error(t, "listing "+key, errOf(f.Objects.List(ctx, administrator.Principal, key, "")), reason)
	}

	session := cbc("customers")
	session.Session = &p11object.SessionKey{Seed: make([]byte, p11object.SeedSize), Kind: p11object.AES, Size: 32}
	f.compute(maker, session)
	session.Session.Size = 8
	want(t, "a short session key", refusal.Invalid, errOf(f.Objects.Use(ctx, maker, session)))

	for _, key := range []string{"customers", f.create(maker, "t-no-object").Name, "customers/accepted"} {
		expect.Error(t, "AES with "+key, errOf(f.Objects.Use(ctx, maker, cbc(key))), "not a PKCS #11 object of the kind")
	}

	f.SetPolicies(kmstest.Policy("customers", strings.Replace(refusalPolicy, "{", `{"sealers": ["nobody"],`, 1)))
	expect.Error(t, "a creator who may not encrypt", errOf(f.Objects.Create(ctx, maker, note)), "among its sealers")

	f.SetPolicies(kmstest.Policy("mail", refusalPolicy))
	expect.Error(t, "an RSA key with a family", errOf(f.Objects.List(ctx, administrator.Principal, "mail", "")), "not an encryption key")
}

func refusesDisabledKeys(t *testing.T, f family) {
	ctx := t.Context()
	public := must(f.HSM.Key("mail")).Public().(*rsa.PublicKey)
	ciphertext := must(rsa.EncryptOAEP(sha256.New(), rand.Reader, public, []byte("hi"), nil))

	// A dry run never reaches the HSM, which would refuse a disabled key too.
	dryRun := administrator
	dryRun.DryRun = true
	decrypt := func() error {
		return errOf(f.Decrypt(ctx, dryRun, "mail", ciphertext, &rsa.OAEPOptions{Hash: crypto.SHA256}))
	}
	expect.ErrorIs(t, "Decrypt with an enabled key", decrypt(), kms.ErrDryRun)

	for _, key := range []string{"mail", "customers"} {
		f.succeeds(f.HSM.Lifecycle.Disable(ctx, key, "test"))
		defer func() { f.succeeds(f.HSM.Lifecycle.Enable(ctx, key, "test")) }()
	}
	want(t, "Decrypt", refusal.KeyDisabled, decrypt())
	want(t, "creating a tenant key", refusal.KeyDisabled, errOf(f.Tenants.Create(ctx, maker, kms.NewTenant{})))
}

func refusesLostAndDestroyedKeys(t *testing.T, f family) {
	service := f.WithKeyRecords(t, func(k *hsmstore.KeyRecord) {
		k.Members = nil
		if k.Name == "plain" {
			k.State = hsmstore.KeyDestroyed
		}
	})

	for key, reason := range map[string]string{"plain": "was destroyed", "customers": "was lost"} {
		dryRun := administrator
		dryRun.DryRun = true
		expect.Error(t, key, errOf(service.Open(t.Context(), dryRun, kms.Ciphertext{Blob: f.encrypt(administrator, key)})), reason)
	}
}

// repeatedEvents is a database that returns each event twice.
type repeatedEvents struct{ audit.FindStorage }

func (s repeatedEvents) Events(ctx context.Context, below uint64, limit int) ([]audit.StoredLeaf, error) {
	page, err := s.FindStorage.Events(ctx, below, limit)
	return slices.Repeat(page, 2), err
}

func refusesDamagedEvents(t *testing.T, f family) {
	config := f.Config
	config.Entries = repeatedEvents{config.Entries}
	key := must(f.Key(t.Context(), administrator.Principal, "mail"))
	expect.Error(t, "searching for a backup", errOf(kms.New(config).Current(t.Context(), key)), "out of order")

	var events []audit.StoredLeaf
	index := tenant.NewIndex(config.Storage, func(context.Context, uint64, int) ([]audit.StoredLeaf, error) { return events, nil })
	scan := func() error {
		all := func(string, *tenant.Key) bool { return true }
		return errOf(index.Scan(t.Context(), []tenant.Span{{Family: "customers"}}, tenant.Position{}, 0, all))
	}
	f.succeeds(scan())

	events = []audit.StoredLeaf{{Index: 1, Bytes: []byte("damaged")}}
	expect.ErrorIs(t, "listing tenant keys", scan(), audit.ErrTampered)
}
