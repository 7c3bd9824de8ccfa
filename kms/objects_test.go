package kms_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/internal/p11object"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/tenant"
	"chancery/test/kit/expect"
	"chancery/test/kit/kmstest"
)

const tokenPolicy = `{"vendor_backup": true, "openers": ["machine:*"], %s "family": {"names": ["customers/*"],
	"creators": ["machine:maker", "machine:shop"], "only": {"machine:shop": ["customers/shop-*"]}}}`

func newToken(t *testing.T) family {
	f := newFamily(t)
	f.SetPolicies(kmstest.Policy("customers", fmt.Sprintf(tokenPolicy, "")))
	return f
}

func secretKey(kind p11object.Kind, label string) p11object.New {
	return p11object.New{Family: "customers", Kind: kind, Label: label, Size: 32}
}

func dataObject(label, value string) p11object.New {
	a := p11object.Attributes{Kind: p11object.Data, Label: label, Size: len(value)}
	return p11object.New{Family: "customers", Attributes: a, Value: []byte(value)}
}

func cbc(key string) p11object.Use {
	return p11object.Use{Key: key, Action: p11object.Encrypt, Mode: p11object.CBC, IV: make([]byte, 16), Data: make([]byte, 32)}
}

func (f family) keep(in p11object.New) string {
	f.t.Helper()
	o, err := f.Objects.Create(f.t.Context(), maker, in)
	f.succeeds(err)
	return o.Key
}

func (f family) compute(c kms.Caller, in p11object.Use) []byte {
	f.t.Helper()
	r, err := f.Objects.Use(f.t.Context(), c, in)
	f.succeeds(err)
	return r.Data
}

func (f family) labels(c kms.Caller, label string) (labels []string) {
	f.t.Helper()
	list, err := f.Objects.List(f.t.Context(), c.Principal, "customers", label)
	f.succeeds(err)
	for _, o := range list.Objects {
		labels = append(labels, o.Label)
	}
	slices.Sort(labels)
	return labels
}

func TestObjectsDetectChangedData(t *testing.T) {
	f, ctx := newToken(t), t.Context()
	gcm := p11object.Use{Key: f.keep(secretKey(p11object.AES, "a")), Action: p11object.Encrypt, Mode: p11object.GCM,
		IV: []byte("twelve bytes"), AAD: []byte("header"), TagSize: 12, Data: []byte("hello")}
	gcm.Data = f.compute(user, gcm)
	gcm.Action = p11object.Decrypt
	if got := f.compute(user, gcm); string(got) != "hello" || len(gcm.Data) != 17 {
		t.Errorf("%q from %d bytes", got, len(gcm.Data))
	}
	gcm.AAD = nil
	f.refuses(refusal.BadCiphertext, errOf(f.Objects.Use(ctx, user, gcm)))

	mac := p11object.Use{Key: f.keep(secretKey(p11object.HMAC, "h")), Action: p11object.Sign, Mode: "SHA-384", Data: []byte("hello")}
	mac.MAC = f.compute(user, mac)
	mac.Action = p11object.Verify
	f.compute(user, mac)
	mac.MAC = mac.MAC[:47]
	f.refuses(refusal.BadCiphertext, errOf(f.Objects.Use(ctx, user, mac)))
	mac.DryRun = true
	f.refuses(refusal.Invalid, errOf(f.Objects.Use(ctx, user, mac)))
}

func TestWhoMayUseAnObject(t *testing.T) {
	f, ctx := newToken(t), t.Context()
	key := f.keep(secretKey(p11object.AES, "a"))
	note := f.keep(dataObject("note", "hello"))
	for i := range 2 { // one role is not enough for AES
		half := program("maker", "customers")
		half.Assignments = half.Assignments[i : i+1]
		f.refuses(refusal.Denied, errOf(f.Objects.Use(ctx, half, cbc(key))))
		if half.Assignments[0].Role == rbac.Encrypter {
			f.refuses(refusal.Denied, errOf(f.Objects.Read(ctx, half, p11object.Read{Key: note})))
		}
	}
	f.refuses(refusal.NoSuchItem, errOf(f.Objects.Use(ctx, confined, cbc(key))))
	f.refuses(refusal.NoSuchItem, errOf(f.Objects.Read(ctx, confined, p11object.Read{Key: note})))
	f.refuses(refusal.NoSuchItem, errOf(f.Objects.Use(ctx, program("maker", "other"), cbc(key))))
	f.refuses(refusal.Denied, errOf(f.Objects.Create(ctx, confined, secretKey(p11object.AES, "b"))))
	f.refuses(refusal.Denied, errOf(f.Objects.Create(ctx, user, dataObject("note", "changed"))))
	if seen := f.labels(confined, ""); seen != nil {
		t.Errorf("a confined program lists %v", seen)
	}

	oneWay := secretKey(p11object.AES, "one-way")
	oneWay.Flags = map[p11object.Flag]bool{p11object.Encrypt: false}
	f.refuses(refusal.Denied, errOf(f.Objects.Use(ctx, maker, cbc(f.keep(oneWay)))))

	f.succeeds(errOf(f.Tenants.Disable(ctx, cryptoOfficer, key, "")))
	dry := cbc(key)
	dry.DryRun = true
	f.refuses(refusal.KeyDisabled, errOf(f.Objects.Use(ctx, maker, dry)))
	f.refuses(refusal.NameTaken, errOf(f.Objects.Create(ctx, maker, secretKey(p11object.AES, "a"))))
	if seen := f.labels(maker, "a"); len(seen) != 1 {
		t.Errorf("a disabled key is listed as %v", seen)
	}
}

func TestEachUseOfAnObjectIsRecordedButNoDryRun(t *testing.T) {
	f := newToken(t)
	use := cbc(f.keep(secretKey(p11object.AES, "a")))
	f.compute(user, use)
	f.compute(user, use)
	use.DryRun = true
	if got := f.compute(user, use); len(got) > 0 || f.EncryptIntents(t) != 2 {
		t.Errorf("a dry run gave %x; %d intents, want 2", got, f.EncryptIntents(t))
	}
}

func TestOtherAPIsLeaveObjectsAlone(t *testing.T) {
	f, ctx := newToken(t), t.Context()
	key := f.keep(secretKey(p11object.AES, "a"))
	f.refuses(refusal.WrongUsage, errOf(f.Encrypt(ctx, maker, key, []byte("x"), blob.Binding{})))
	_, _, err := f.MACs.Generate(ctx, maker, kms.MAC{Key: key})
	f.refuses(refusal.WrongUsage, err)
	f.refuses(refusal.WrongUsage, errOf(f.Tenants.Rotate(ctx, maker, key)))
	f.refuses(refusal.WrongUsage, errOf(f.Tenants.Configure(ctx, maker, key, func(*tenant.Settings, *int) {})))
	f.refuses(refusal.WrongUsage, f.Tenants.AddName(ctx, maker, key, "customers/b"))
	f.refuses(refusal.WrongUsage, f.Tenants.RemoveName(ctx, maker, "customers/a"))

	f.succeeds(errOf(f.Tenants.Create(ctx, maker, kms.NewTenant{Name: "customers/plain"})))
	f.refuses(refusal.WrongUsage, errOf(f.Objects.Use(ctx, maker, cbc("customers/plain"))))
	f.refuses(refusal.WrongUsage, errOf(f.Objects.Use(ctx, maker, cbc("customers"))))
	f.refuses(refusal.WrongUsage, errOf(f.Objects.Use(ctx, maker, cbc(f.keep(secretKey(p11object.HMAC, "h"))))))
	f.refuses(refusal.NameTaken, errOf(f.Objects.Create(ctx, maker, dataObject("plain", ""))))
}

func TestAKeyFollowsFromItsLabelButNeverRepeats(t *testing.T) {
	f, ctx := newToken(t), t.Context()
	first := f.keep(secretKey(p11object.AES, "a"))
	want := f.compute(user, cbc(first))

	kmstest.Exec(t, f.Fixture, "DELETE FROM tenant_name", "DELETE FROM tenant_key") // as after a restore
	mistake := secretKey(p11object.AES, "a")
	mistake.Size = 16
	f.succeeds(errOf(f.Tenants.Destroy(ctx, maker, f.keep(mistake), kms.Destruction{})))
	if got := f.compute(user, cbc(f.keep(secretKey(p11object.AES, "a")))); !bytes.Equal(got, want) {
		t.Error("the key did not come back with its label")
	}

	f.succeeds(errOf(f.Tenants.Destroy(ctx, maker, first, kms.Destruction{})))
	f.refuses(refusal.WrongState, errOf(f.Objects.Use(ctx, user, cbc(first))))
	second := f.keep(secretKey(p11object.AES, "a"))
	if got := f.compute(user, cbc(second)); bytes.Equal(got, want) {
		t.Error("a destroyed key came back with its label")
	}

	f.succeeds(errOf(f.Tenants.Destroy(ctx, maker, second, kms.Destruction{})))
	f.succeeds(errOf(f.Tenants.Enable(ctx, cryptoOfficer, first, "", true)))
	if got := f.compute(user, cbc("customers/a")); !bytes.Equal(got, want) {
		t.Error("the officer did not bring the first key back")
	}
}

func TestDataObjectsAreStoredEncryptedAndReplaced(t *testing.T) {
	f, ctx := newToken(t), t.Context()
	const label = "my note: ü"
	key := f.keep(dataObject(label, "first value"))
	if again := f.keep(dataObject(label, "second value")); again != key {
		t.Errorf("the object %s became %s, want it to keep its name", key, again)
	}
	r, err := f.Objects.Read(ctx, user, p11object.Read{Key: key})
	f.succeeds(err)
	k, err := f.Key(ctx, user.Principal, key)
	f.succeeds(err)
	if string(r.Data) != "second value" || bytes.Contains(k.Tenant.Object.Encrypted, r.Data) {
		t.Errorf("read %q, stored %q", r.Data, k.Tenant.Object.Encrypted)
	}
	f.keep(dataObject("my_note: ü", ""))
	if seen := f.labels(user, label); !slices.Equal(seen, []string{label}) {
		t.Errorf("found the labels %q, want %q", seen, label)
	}

	fixed := dataObject("fixed", "x")
	fixed.Flags = map[p11object.Flag]bool{p11object.Modifiable: false}
	f.keep(fixed)
	f.refuses(refusal.Denied, errOf(f.Objects.Create(ctx, maker, fixed)))
	f.refuses(refusal.NameTaken, errOf(f.Objects.Create(ctx, maker, secretKey(p11object.AES, label))))
	f.refuses(refusal.Invalid, errOf(f.Objects.Create(ctx, maker, dataObject("large", strings.Repeat("x", p11object.MaxValue+1)))))
	f.refuses(refusal.Invalid, errOf(f.Objects.Create(ctx, maker, dataObject("", "x"))))
}

func TestSessionKeysBelongToTheirRequesterAndVersion(t *testing.T) {
	f := newToken(t)
	use := cbc("customers")
	use.Session = &p11object.SessionKey{Seed: make([]byte, p11object.SeedSize), Kind: p11object.AES, Size: 16}
	first, err := f.Objects.Use(t.Context(), maker, use)
	f.succeeds(err)
	if bytes.Equal(first.Data, f.compute(confined, use)) {
		t.Error("two programs have one key")
	}
	f.refuses(refusal.Denied, errOf(f.Objects.Use(t.Context(), user, use)))

	for version, same := range map[int]bool{first.Version: true, first.Version - 1: false} {
		use.Session.Version = version
		if bytes.Equal(first.Data, f.compute(maker, use)) != same {
			t.Errorf("version %d: same key is not %v", version, same)
		}
	}
}

func TestRetiringAVersionWarnsOfItsObjects(t *testing.T) {
	f := newToken(t)
	key := f.keep(secretKey(p11object.AES, "a"))
	kmstest.Exec(t, f.Fixture, `UPDATE tenant_key SET record = replace(record, '"family_version":2', '"family_version":1')`)
	f.succeeds(errOf(f.Tenants.Disable(t.Context(), maker, key, ""))) // it could be enabled again

	retiring := fmt.Sprintf(tokenPolicy, `"oldest_version": 2,`)
	change := policy.Change{Kind: kms.PolicyKind, Name: "customers", Document: []byte(retiring)}
	warnings, err := f.Warnings(t.Context(), cryptoOfficer.Principal, change)
	f.succeeds(err)
	expect.Contains(t, "the change: its warnings", strings.Join(phrase.Strings(warnings), "\n"), "objects such as customers/a would stop")
	f.succeeds(errOf(f.Tenants.Enable(t.Context(), maker, key, "", false)))

	f.compute(user, cbc(key))
	f.SetPolicies(kmstest.Policy("customers", retiring))
	f.refuses(refusal.WrongState, errOf(f.Objects.Use(t.Context(), user, cbc(key))))
	if shown, _, err := f.Tenants.List(t.Context(), user.Principal, kms.TenantQuery{Limit: 1}); err != nil || !shown[0].Stopped {
		t.Errorf("it is listed as %+v: %v", shown, err)
	}
}

func TestAPolicyThatStopsObjectsSaysSo(t *testing.T) {
	f := newToken(t)
	f.keep(secretKey(p11object.AES, "a"))
	withContext := fmt.Sprintf(tokenPolicy, `"context": {"customer": ["*"]},`)
	change := policy.Change{Kind: kms.PolicyKind, Name: "customers", Document: []byte(withContext)}
	warnings, err := f.Warnings(t.Context(), cryptoOfficer.Principal, change)
	f.succeeds(err)
	expect.Contains(t, "the change: its warnings", strings.Join(phrase.Strings(warnings), "\n"), "PKCS #11 objects such as customers/a")

	for _, x := range []struct {
		policy string
		caller kms.Caller
		want   string
	}{
		{fmt.Sprintf(tokenPolicy, ""), confined, ""},
		{fmt.Sprintf(tokenPolicy, ""), user, "among the creators"},
		{withContext, maker, "AES will fail"},
		{fmt.Sprintf(familyPolicy, ""), maker, `needs the names ["customers/*"]`},
	} {
		f.SetPolicies(kmstest.Policy("customers", x.policy))
		list, err := f.Objects.List(t.Context(), x.caller.Principal, "customers", "")
		f.succeeds(err)
		if got := strings.Join(list.Warnings, "\n"); !strings.Contains(got, x.want) || (got == "") != (x.want == "") {
			t.Errorf("the agent of %s is told %q, want %q", x.caller.Name, got, x.want)
		}
	}
}
