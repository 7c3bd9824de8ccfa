package kms

import (
	"errors"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/kms/blob"
	"chancery/kms/tenant"
	"chancery/test/kit/expect"
)

// These tests need no HSM, so the quick tier covers the rules of access.

func TestAccessRefuses(t *testing.T) {
	type request struct {
		key     *Key
		caller  Caller
		context map[string]string
	}

	for _, c := range []struct {
		name             string
		encrypt, decrypt string // the reasons of the refusals
		change           func(*request)
	}{
		{"unchanged", "", "", func(*request) {}},
		{"signing key", "has the purpose", "has the purpose", func(r *request) { r.key.Purpose = audit.PurposeDigest }},
		{"may encrypt with another key", "lacks the permission", "", func(r *request) { r.caller.Assignments[0].Key = "other" }},
		{"may decrypt with another key", "", "lacks the permission", func(r *request) { r.caller.Assignments[1].Key = "other" }},
		{"not among the sealers", "does not list", "", func(r *request) { r.key.Policy.Sealers = Patterns{"machine:sho"} }},
		{"not among the openers", "", "does not list", func(r *request) { r.key.Policy.Openers = Patterns{"machine:blog*"} }},
		{"no list of openers", "", "only after a vote", func(r *request) { r.key.Policy.Openers = nil }},
		{"unreadable policy", "cannot read", "cannot read", func(r *request) { r.key.policyErr = errors.New("unknown member") }},
		{"wrong context", `for "region"`, `for "region"`, func(r *request) { r.context["region"] = "us" }},
		{"missing context", `for "order"`, `for "order"`, func(r *request) { delete(r.context, "order") }},
		{"large context", "is larger", "is larger", func(r *request) { r.context["order"] = strings.Repeat("1", maxContext) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := request{key: ordersKey(), caller: shopCaller(), context: map[string]string{"region": "eu", "order": "1"}}
			r.key.Policy.Context = map[string]Patterns{"region": {"eu"}, "order": {"*"}}
			c.change(&r)

			expect.Outcome(t, "encrypting", r.key.checkAccess(r.caller, audit.PurposeEncryption, rbac.EncryptData, r.context), c.encrypt)
			expect.Outcome(t, "decrypting", r.key.checkAccess(r.caller, audit.PurposeEncryption, rbac.DecryptData, r.context), c.decrypt)
		})
	}
}

func ordersKey() *Key {
	return &Key{Name: "orders", Purpose: audit.PurposeEncryption, Policy: Policy{Openers: Patterns{"machine:shop"}}}
}

func shopCaller() Caller {
	roles := []rbac.Assignment{{Role: rbac.Encrypter, Key: "orders"}, {Role: rbac.Decrypter, Key: "orders"}}
	return Caller{Kind: admin.ByServiceAccount, Name: "shop", Assignments: roles}
}

func TestKeyExportRefusesOneSidedAccess(t *testing.T) {
	for reason, change := range map[string]func(*Key, *Caller){
		"":                  func(*Key, *Caller) {},
		"needs both roles":  func(_ *Key, c *Caller) { c.Assignments = c.Assignments[:1] },
		"among its sealers": func(k *Key, _ *Caller) { k.Policy.Sealers = Patterns{"nobody"} },
		"among its openers": func(k *Key, _ *Caller) { k.Policy.Openers = Patterns{"nobody"} },
	} {
		key := ordersKey()
		caller := shopCaller()
		change(key, &caller)
		expect.Outcome(t, "checkBoth", key.checkBoth(caller, nil), reason)
	}
}

func TestFamilyRefusesNamesOutsideAnyMatchingRule(t *testing.T) {
	f := Family{Only: map[string]Patterns{"machine:*": {"a", "b"}, "machine:shop": {"b", "c"}}}
	for name, want := range map[string]bool{"a": false, "b": true, "c": false} {
		expect.Equal(t, "access to the name "+name, f.reachesKey("machine:shop", &tenant.Key{Names: []string{name}}), want)
		expect.Equal(t, "access to the former name "+name, f.reachesKey("machine:shop", &tenant.Key{Former: name}), want)
	}
}

// An empty list of patterns would match everything.
func TestReadPolicyRefusesEmptyLists(t *testing.T) {
	for text, reason := range map[string]string{
		`{"family": {"names": ["*"], "creators": ["*"]}}`:                    "",
		`{"family": {"names": ["*"]}}`:                                       "needs names and creators",
		`{"family": {"creators": ["*"]}}`:                                    "needs names and creators",
		`{"family": {"names": ["*"], "creators": ["*"], "only": {"*": []}}}`: "at least one name",
		`{"sealers": []}`: "cannot be empty",
		`{"openers": []}`: "cannot be empty",
	} {
		_, err := ReadPolicy([]byte(text))
		expect.Outcome(t, text, err, reason)
	}
}

func TestCreatorNeedsRoleAndListing(t *testing.T) {
	for name, change := range map[string]func(*Key, *Caller){
		"no family":            func(k *Key, _ *Caller) { k.Policy.Family = nil },
		"signing key":          func(k *Key, _ *Caller) { k.Purpose = audit.PurposeDigest },
		"unreadable policy":    func(k *Key, _ *Caller) { k.policyErr = errors.New("unknown member") },
		"may only decrypt":     func(_ *Key, c *Caller) { c.Assignments = c.Assignments[1:] },
		"role for another key": func(_ *Key, c *Caller) { c.Assignments[0].Key = "other" },
		"not listed":           func(_ *Key, c *Caller) { c.Name = "shop2" },
	} {
		key := ordersKey()
		key.Policy.Family = &Family{Creators: Patterns{"machine:shop"}}
		caller := shopCaller()
		expect.Equal(t, "a listed creator", key.creates(caller.Principal), true)

		change(key, &caller)
		expect.Equal(t, name, key.creates(caller.Principal), false)
	}
}

func TestConfinedCallerReachesOnlyItsOwnUnnamedKeys(t *testing.T) {
	f := Family{Only: map[string]Patterns{"machine:shop": {"a"}}}
	for _, c := range []struct {
		name string
		key  tenant.Key
		want bool
	}{
		{"its own", tenant.Key{Creator: "machine:shop"}, true},
		{"another creator's", tenant.Key{Creator: "machine:blog"}, false},
		{"its own, with a foreign name", tenant.Key{Creator: "machine:shop", Names: []string{"b"}}, false},
		{"its own, with a foreign former name", tenant.Key{Creator: "machine:shop", Former: "b"}, false},
		{"renamed to a foreign name", tenant.Key{Former: "a", Names: []string{"b"}}, false},
	} {
		expect.Equal(t, c.name, f.reachesKey("machine:shop", &c.key), c.want)
	}
}

func TestFormerNameCountsOnlyWithinItsFamily(t *testing.T) {
	own := &Key{ID: blob.KeyID{1}}
	other := &Key{ID: blob.KeyID{2}}
	old := &Key{family: own, Tenant: &tenant.Key{Former: "a"}}

	expect.Equal(t, "its successor", old.precedes(&Key{family: own}, "a"), true)
	expect.Equal(t, "another name", old.precedes(&Key{family: own}, "b"), false)
	expect.Equal(t, "another family", old.precedes(&Key{family: other}, "a"), false)
}

func TestAdminTokenIsListedOnlyByItsOwnName(t *testing.T) {
	expect.Equal(t, "the admin token", Patterns{"api:admin-token"}.matchRequester("admin-token"), true)
	expect.Equal(t, "another caller", Patterns{"api:admin-token"}.matchRequester("machine:shop"), false)
	expect.Equal(t, "another list", Patterns{"machine:shop"}.matchRequester("admin-token"), false)
}

func TestPatternsCoverAListOnlyIfTheyCoverEveryEntry(t *testing.T) {
	list := Patterns{"machine:*"}
	expect.Equal(t, "two service accounts", list.covers(Patterns{"machine:a", "machine:b*"}), true)
	expect.Equal(t, "an officer too", list.covers(Patterns{"machine:a", "officer:ada"}), false)
	expect.Equal(t, "an empty list, which matches everyone", list.covers(nil), false)
}
