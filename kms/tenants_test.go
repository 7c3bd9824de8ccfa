package kms_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/tenant"
	"chancery/test/kit/kmstest"
)

const (
	familyPolicy = `{"vendor_backup": true, "openers": ["machine:*"], "wait_days": 7, "aliases": ["t-all"], %s
		"family": {"names": ["t-*"], "creators": ["machine:maker", "machine:shop"], "only": {"machine:shop": ["t-shop-*"]}, "max_keys": 3}}`
	week = 7 * 24 * time.Hour
)

func program(name, key string) kms.Caller {
	roles := []rbac.Assignment{{Role: rbac.Encrypter, Key: key}, {Role: rbac.Decrypter, Key: key}}
	return kms.Caller{Kind: admin.ByServiceAccount, Name: name, Assignments: roles}
}

var (
	maker, confined, user = program("maker", "customers"), program("shop", "customers"), program("user", "customers")

	cryptoOfficer = kms.Caller{
		Kind: admin.ByOfficer, Name: "ada", Assignments: []rbac.Assignment{{Role: rbac.CryptoOfficer}},
	}
)

type family struct {
	*kmstest.Fixture
	t *testing.T
}

func newFamily(t *testing.T) family {
	t.Parallel()
	f := family{
		kmstest.New(t, kmstest.EncryptionKey("customers"), kmstest.EncryptionKey("customers.v2"), kmstest.EncryptionKey("t-officers")), t,
	}
	f.SetPolicies(kmstest.Policy("customers", fmt.Sprintf(familyPolicy, "")))
	return f
}

// succeeds ends the test if there is an error.
func (f family) succeeds(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatalf("got %v, want no error", err)
	}
}

// refuses ends the test unless the error is the refusal with that code.
func (f family) refuses(code refusal.Code, err error) {
	f.t.Helper()
	if !refusal.Is(err, code) {
		f.t.Fatalf("got %v, want the refusal %q", err, code)
	}
}

func errOf[T any](_ T, err error) error { return err }

func (f family) create(c kms.Caller, name string) *kms.Key {
	f.t.Helper()
	k, err := f.Tenants.Create(f.t.Context(), c, kms.NewTenant{Name: name})
	f.succeeds(err)
	return k
}

func (f family) encrypt(c kms.Caller, key string) []byte {
	f.t.Helper()
	r, err := f.Encrypt(f.t.Context(), c, key, []byte("hi"), blob.Binding{})
	f.succeeds(err)
	return r.Ciphertext
}

func (f family) open(c kms.Caller, key string, encrypted []byte) error {
	r, err := f.Open(f.t.Context(), c, kms.Ciphertext{Key: key, Blob: encrypted})
	if err == nil && string(r.Plaintext) != "hi" {
		return fmt.Errorf("it opens as %q", r.Plaintext)
	}
	return err
}

func TestAFamilyBoundsWhoCreatesWhat(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	for _, row := range []struct {
		who  kms.Caller
		name string
		code refusal.Code
	}{
		{user, "t-1", refusal.Denied}, {program("maker", "other"), "t-1", refusal.Denied}, {cryptoOfficer, "t-1", refusal.Denied},
		{maker, "other", refusal.Denied}, {confined, "t-1", refusal.Denied}, {maker, "t-a:b", refusal.Invalid},
		{maker, "t-officers", refusal.NameTaken}, {maker, "t-all", refusal.NameTaken},
		{maker, "t-officers.v1", refusal.NameTaken}, {maker, "t-officers.v2", refusal.NameTaken},
		{maker, "t-1", ""}, {maker, "t-1", refusal.NameTaken}, {confined, "t-shop-1", ""}, {maker, "t-EU/2", ""},
		{maker, "t-3", refusal.Denied},
	} {
		_, err := f.Tenants.Create(ctx, row.who, kms.NewTenant{Name: row.name})
		want(t, row.who.Requester()+" creates "+row.name, row.code, err)
	}

	f.refuses(refusal.Denied, errOf(f.Tenants.Rotate(ctx, user, "t-1")))
	f.refuses(refusal.Denied, errOf(f.Tenants.Rotate(ctx, maker, "customers")))
	f.refuses(refusal.WrongUsage, errOf(f.DeriveKey(ctx, maker, "t-1", 0, "1")))
}

func TestAProgramThatIsKeptToSomeNamesReachesNoOtherKey(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	other, nameless, own := f.create(maker, "t-1"), f.create(maker, ""), f.create(confined, "")
	for _, k := range []*kms.Key{other, nameless} {
		encrypted := f.encrypt(user, k.Reference())
		f.refuses(refusal.Denied, f.open(confined, "", encrypted))
		f.refuses(refusal.Denied, f.open(confined, own.Reference(), encrypted))
		f.refuses(refusal.NoSuchItem, f.open(confined, k.Name, encrypted))
		f.refuses(refusal.NoSuchItem, f.Tenants.AddName(ctx, confined, k.Reference(), "t-shop-1"))
		f.refuses(refusal.Denied, errOf(f.Reencrypt(ctx, confined, kms.Ciphertext{Blob: encrypted}, own.Reference(), blob.Binding{})))
		copy(encrypted[4:], own.ID[:])
		f.refuses(refusal.BadCiphertext, f.open(confined, "", encrypted))
	}

	f.refuses(refusal.Denied, f.Tenants.AddName(ctx, confined, own.Reference(), "t-2"))
	f.refuses(refusal.NoSuchItem, f.Tenants.MoveName(ctx, confined, "t-1", own.Reference()))
	if keys, err := f.Tenants.Keys(ctx, confined.Principal, ""); err != nil || len(keys) != 1 {
		t.Errorf("it lists %d keys: %v", len(keys), err)
	}
}

func TestATenantKeyHasItsOwnVersionsStateAndActivity(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	f.create(maker, "t-1")
	f.create(maker, "t-2")
	first, beside := f.encrypt(user, "t-1"), f.encrypt(user, "t-2")
	f.refuses(refusal.WrongKey, f.open(user, "t-2", first))
	f.refuses(refusal.WrongKey, f.open(user, "t-all", first))
	f.succeeds(errOf(f.Tenants.Rotate(ctx, maker, "t-1")))
	second := f.encrypt(user, "t-1")
	if h, _ := blob.Parse(first); h.Version != 1 || h.HSMVersion() != 2 || !strings.HasPrefix(blob.VaultText(second), "vault:v2:") {
		t.Errorf("the first header is %+v, the second ciphertext %s", h, blob.VaultText(second))
	}
	f.succeeds(f.open(user, "t-1", first))
	f.succeeds(errOf(f.Tenants.Configure(ctx, maker, "t-1", func(_ *tenant.Settings, oldest *int) { *oldest = 2 })))
	f.refuses(refusal.WrongState, f.open(user, "t-1", first))

	f.succeeds(errOf(f.Tenants.Disable(ctx, cryptoOfficer, "t-1", "misused")))
	f.refuses(refusal.KeyDisabled, f.open(user, "t-1", second))
	f.refuses(refusal.Denied, errOf(f.Tenants.Enable(ctx, maker, "t-1", "", true)))
	f.refuses(refusal.Denied, f.Tenants.RemoveName(ctx, maker, "t-1"))
	f.refuses(refusal.Denied, f.Tenants.AddName(ctx, maker, "t-1", "t-shop-1"))
	f.refuses(refusal.Denied, f.Tenants.MoveName(ctx, maker, "t-2", "t-1"))
	f.succeeds(f.open(user, "t-2", beside))
	f.succeeds(errOf(f.Tenants.Enable(ctx, cryptoOfficer, "t-1", "", true)))
	f.succeeds(f.open(user, "", second))

	shown, err := f.Tenants.Show(ctx, cryptoOfficer.Principal, "t-1", activity.Period{To: activity.DayOf(time.Now()) + 1})
	f.succeeds(err)
	if len(shown.Uses) != 2 || shown.Uses[0].Action != "decrypt" || shown.Uses[0].Count != 2 || shown.Uses[1].Count != 2 {
		t.Errorf("its uses are %+v", shown.Uses)
	}
	history, err := f.History(ctx, blob.Find(second)[0], 0)
	if err != nil || len(history.Events) != 2 {
		t.Errorf("the trace of a ciphertext has %d events: %v", len(history.Events), err)
	}

	without := policy.Change{Kind: kms.PolicyKind, Name: "customers", Document: []byte(kmstest.OpenPolicy)}
	if warnings, _ := f.Warnings(ctx, cryptoOfficer.Principal, without); !strings.Contains(fmt.Sprint(warnings), "would stop: 2") {
		t.Errorf("the officers read %q", warnings)
	}
	f.SetPolicies(kmstest.Policy("customers", kmstest.OpenPolicy))
	f.refuses(refusal.Denied, f.open(maker, "t-2", beside))
	f.refuses(refusal.NoSuchItem, f.open(confined, "t-2", beside))
	if keys, err := f.Tenants.Keys(ctx, confined.Principal, ""); err != nil || len(keys) > 0 {
		t.Errorf("without the family, a confined program lists %d keys: %v", len(keys), err)
	}
	f.succeeds(errOf(f.Tenants.Show(ctx, cryptoOfficer.Principal, "t-2", activity.Period{})))
}

func TestDestructionWaitsAndThenIsFinal(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	k := f.create(maker, "t-1")
	encrypted := f.encrypt(user, "t-1")
	destroy := func() { f.succeeds(errOf(f.Tenants.Destroy(ctx, maker, "t-1", kms.Destruction{}))) }
	destroy()
	f.refuses(refusal.WrongState, f.open(user, "t-1", encrypted))
	f.refuses(refusal.NameTaken, errOf(f.Tenants.Create(ctx, maker, kms.NewTenant{Name: "t-1"})))
	f.Ahead = week - time.Minute
	f.succeeds(errOf(f.Tenants.Enable(ctx, cryptoOfficer, "t-1", "", true)))
	f.succeeds(f.open(user, "t-1", encrypted))

	destroy()
	f.Ahead += week + time.Minute
	f.refuses(refusal.WrongState, errOf(f.Tenants.Enable(ctx, cryptoOfficer, k.Reference(), "", true)))
	f.refuses(refusal.WrongState, errOf(f.Tenants.Recover(ctx, cryptoOfficer, kms.LostTenant{Family: "customers", Ciphertext: encrypted})))
	f.create(maker, "t-1")
	f.refuses(refusal.WrongKey, f.open(user, "t-1", encrypted))
	f.refuses(refusal.WrongState, f.open(user, "", encrypted))

	f.Ahead = 0 // the clock had jumped: nothing is lost, although the name is taken
	f.succeeds(errOf(f.Tenants.Enable(ctx, cryptoOfficer, k.Reference(), "", true)))
	f.succeeds(f.open(user, "t-1", encrypted))
}

func TestAKeyWithoutARecordComesBackFromACiphertext(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	f.create(maker, "t-1")
	encrypted := f.encrypt(user, "t-1")
	f.succeeds(errOf(f.Tenants.Rotate(ctx, maker, "t-1")))
	newer := f.encrypt(user, "t-1")
	kmstest.Exec(t, f.Fixture, "DELETE FROM tenant_name", "DELETE FROM tenant_key")
	f.refuses(refusal.Denied, f.open(user, "", encrypted))
	f.create(maker, "t-1") // as its program does at its next start
	meanwhile := f.encrypt(user, "t-1")

	lost := kms.LostTenant{Family: "customers", Name: "t-1", Ciphertext: encrypted[:blob.HeaderSize]}
	f.refuses(refusal.Denied, errOf(f.Tenants.Recover(ctx, maker, lost)))
	f.succeeds(errOf(f.Tenants.Recover(ctx, cryptoOfficer, lost)))
	for _, one := range [][]byte{encrypted, newer, meanwhile} {
		f.succeeds(f.open(user, "t-1", one))
	}
}

func TestAFormerNameHoldsOnlyWithinItsFamily(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	f.SetPolicies(kmstest.Policy("customers", fmt.Sprintf(familyPolicy, "")), kmstest.Policy("t-officers",
		`{"vendor_backup": true, "openers": ["machine:*"], "family": {"names": ["t-*"], "creators": ["machine:other"]}}`))
	other, reader := program("other", "t-officers"), program("reader", "")
	k, err := f.Tenants.Create(ctx, other, kms.NewTenant{Name: "t-1", DeletionAllowed: true})
	f.succeeds(err)
	foreign := f.encrypt(other, "t-1")
	f.succeeds(errOf(f.Tenants.Destroy(ctx, other, "t-1", kms.Destruction{AsVault: true})))

	f.create(maker, "t-1")
	f.succeeds(errOf(f.Tenants.Enable(ctx, other, k.Reference(), "", true)))
	f.succeeds(f.open(reader, "", foreign))
	f.refuses(refusal.WrongKey, f.open(reader, "t-1", foreign))
}

func TestConcurrentRotationsAreAllKeptAndAPeriodRotatesOnce(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	_, err := f.Tenants.Create(ctx, maker, kms.NewTenant{Name: "t-1", RotateAfter: int64(week / time.Second)})
	f.succeeds(err)

	together := func(do func() error) {
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				if err := do(); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	}

	together(func() error { return errOf(f.Tenants.Rotate(ctx, maker, "t-1")) })
	f.Ahead = week + time.Minute
	together(func() error { return errOf(f.Encrypt(ctx, user, "t-1", nil, blob.Binding{})) })
	if h, _ := blob.Parse(f.encrypt(user, "t-1")); h.Version != 10 {
		t.Errorf("version %d encrypts", h.Version)
	}
}

func TestEachVersionOfEachKeyHasItsOwnHMAC(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	f.create(maker, "t-1")
	f.create(maker, "t-2")
	f.succeeds(errOf(f.Tenants.Rotate(ctx, maker, "t-1")))

	seen := map[string]bool{}
	for _, in := range []kms.MAC{{Key: "customers", Version: 1}, {Key: "customers"}, {Key: "t-1", Version: 1}, {Key: "t-1"}, {Key: "t-2"}} {
		in.Hash = sha256.New
		mac, _, err := f.MACs.Generate(ctx, user, in)
		f.succeeds(err)
		valid, err := f.MACs.Verify(ctx, user, in, mac)
		if err != nil || !valid || seen[string(mac)] {
			t.Errorf("%s, version %d: valid %v, repeated %v, %v", in.Key, in.Version, valid, seen[string(mac)], err)
		}
		seen[string(mac)] = true
	}
}

// deleted creates a key, and deletes it as Vault does. It returns its ID and a ciphertext.
func (f family) deleted(name string) (id string, encrypted []byte) {
	f.t.Helper()
	k, err := f.Tenants.Create(f.t.Context(), maker, kms.NewTenant{Name: name, DeletionAllowed: true})
	f.succeeds(err)
	encrypted = f.encrypt(user, name)
	f.succeeds(errOf(f.Tenants.Destroy(f.t.Context(), maker, name, kms.Destruction{AsVault: true})))
	return k.Reference(), encrypted
}

func TestDisablingANameStopsAllThatOpensUnderIt(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	old, encrypted := f.deleted("t-1")
	if err := f.open(user, "t-1", encrypted); !strings.Contains(fmt.Sprint(err), "tenant enable "+old) {
		t.Errorf("a deleted key says %v", err)
	}
	if err := f.open(confined, "t-1", encrypted); strings.Contains(fmt.Sprint(err), "deleted") {
		t.Errorf("a confined program learns %v", err)
	}

	f.create(maker, "t-1")
	f.succeeds(errOf(f.Tenants.Enable(ctx, cryptoOfficer, old, "", true)))
	f.succeeds(f.open(user, "t-1", encrypted))
	f.succeeds(errOf(f.Tenants.Do(ctx, cryptoOfficer, kms.DisableAct, kms.TenantRequest{Key: "alias/t-1"})))
	f.refuses(refusal.KeyDisabled, f.open(user, "t-1", encrypted))
	f.succeeds(f.open(user, old, encrypted))
	f.succeeds(errOf(f.Tenants.Show(ctx, cryptoOfficer.Principal, "alias/t-1", activity.Period{})))
}

func TestBringingAKeyBackCanLoseItsNameToANewOne(t *testing.T) {
	f, ctx := newFamily(t), t.Context()
	f.SetPolicies(kmstest.Policy("customers", `{"vendor_backup": true, "family": {"names": ["t-*"], "creators": ["machine:maker"]}}`))

	for i := range 10 {
		name := fmt.Sprint("t-", i)
		old, encrypted := f.deleted(name)
		unknown := blob.NewTenantID()
		copy(encrypted[4:], unknown[:])

		lost := kms.LostTenant{Family: "customers", Name: name, Ciphertext: encrypted}
		var errs [3]error
		var racing sync.WaitGroup
		racing.Go(func() { _, errs[0] = f.Tenants.Create(ctx, maker, kms.NewTenant{Name: name}) })
		racing.Go(func() { _, errs[1] = f.Tenants.Enable(ctx, cryptoOfficer, old, "", true) })
		racing.Go(func() { _, errs[2] = f.Tenants.Recover(ctx, cryptoOfficer, lost) })
		racing.Wait()

		for _, err := range errs {
			if err != nil {
				f.refuses(refusal.NameTaken, err)
			}
		}
	}
}

func TestTheWarningOfOnlyCountsWhatRealRequestersLose(t *testing.T) {
	f := newFamily(t)
	f.create(maker, "t-1")
	f.create(maker, "t-2")
	f.encrypt(user, "t-1")

	for only, want := range map[string]string{
		`"machine:us*": ["t-1"]`:  "tenant keys that machine:user could no longer use: 1",
		`"machine:mak*": ["t-9"]`: "tenant keys that machine:maker could no longer use: 2",
		`"machine:usr*": ["t-1"]`: "only: machine:usr* matches none of the family's recent users",
	} {
		document := strings.Replace(fmt.Sprintf(familyPolicy, ""), `"only": {`, `"only": {`+only+`, `, 1)
		got := must(f.Warnings(t.Context(), cryptoOfficer.Principal, change(kms.PolicyKind, "customers", document)))
		if len(got) != 1 || !strings.HasPrefix(got[0].String(), want) {
			t.Errorf("only %s: got the warnings %q, want %q", only, got, want)
		}
	}
}
