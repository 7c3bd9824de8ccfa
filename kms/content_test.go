package kms_test

import (
	"bytes"
	"testing"
	"uuid"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore/batching"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/test/kit/kmstest"
)

var film = []kms.ContentKey{{Content: "film", ID: uuid.UUID{1}}}

func contentKeys(t *testing.T, f *kmstest.Fixture, c kms.Caller, key string, asked []kms.ContentKey) ([][]byte, error) {
	return kms.Media{Service: f.Service}.ContentKeys(t.Context(), c, key, asked)
}

func TestContentKeysDifferAndShareOneIntent(t *testing.T) {
	f := withOrders(t, backedUp)
	asked := []kms.ContentKey{film[0], {Content: "Film", ID: uuid.UUID{1}}, {Content: "film", ID: uuid.UUID{2}}}
	for len(asked) < batching.MaxTogether {
		asked = append(asked, kms.ContentKey{Content: "film", ID: uuid.UUID{1}, Period: uint32(len(asked))})
	}

	before := f.EncryptIntents(t)
	distinct := map[[16]byte]bool{}
	for _, key := range must(contentKeys(t, f, administrator, "orders", asked)) {
		distinct[[16]byte(key)] = true
	}

	if intents := f.EncryptIntents(t) - before; len(distinct) != len(asked) || intents != 1 {
		t.Errorf("%d different keys of %d, under %d intents", len(distinct), len(asked), intents)
	}
	if pending := must(f.Pending(t.Context(), administrator.Principal, "orders", 1, 0)); len(pending.Events) != len(asked) {
		t.Errorf("%d keys are known to depend on the version", len(pending.Events))
	}
}

func TestARotationChangesNoContentKey(t *testing.T) {
	t.Parallel()

	f := kmstest.New(t, kmstest.EncryptionKey("videos"), kmstest.EncryptionKey("videos.v2"))
	f.SetPolicies(kmstest.Policy("videos", backedUp))
	of := func(key string) []byte { return must(contentKeys(t, f, administrator, key, film))[0] }
	if !bytes.Equal(of("videos"), of("videos.v1")) || bytes.Equal(of("videos"), of("videos.v2")) {
		t.Error("the name of the key does not stand for version 1")
	}

	for _, key := range []string{"videos.v0", "videos.v3", "videos.v2.v1"} {
		_, err := contentKeys(t, f, administrator, key, film)
		want(t, "content keys of "+key, refusal.NoSuchItem, err)
	}

	f.SetPolicies(kmstest.Policy("videos", `{"vendor_backup": true, "oldest_version": 2}`))
	_, err := contentKeys(t, f, administrator, "videos", film)
	want(t, "a retired version", refusal.WrongState, err)
}

func TestWhoGetsAContentKey(t *testing.T) {
	f := withOrders(t, backedUp)
	with := func(roles ...rbac.Role) kms.Caller {
		p := admin.Principal{Kind: admin.ByServiceAccount, Name: "packager"}
		for _, role := range roles {
			p.Assignments = append(p.Assignments, rbac.Assignment{Role: role})
		}
		return kms.Caller{Principal: p}
	}
	fetch := func(c kms.Caller, contents ...string) error {
		var asked []kms.ContentKey
		for _, content := range contents {
			asked = append(asked, kms.ContentKey{Content: content})
		}
		return errOf(contentKeys(t, f, c, "orders", asked))
	}
	packager := with(rbac.Encrypter, rbac.Decrypter)
	want(t, "before a vote", refusal.Denied, fetch(packager, "news/1"))

	f.SetPolicies(kmstest.Policy("orders",
		`{"vendor_backup": true, "openers": ["machine:*"], "context": {"content": ["news/*"]}, "per_hour": 2}`))
	want(t, "with the role to encrypt", refusal.Denied, fetch(with(rbac.Encrypter), "news/1"))
	want(t, "with the role to decrypt", refusal.Denied, fetch(with(rbac.Decrypter), "news/1"))
	want(t, "other content among the allowed", refusal.Denied, fetch(packager, "news/1", "film", "news/2"))
	want(t, "allowed content", "", fetch(packager, "news/1"))
	want(t, "more than is left of the quota", refusal.QuotaSpent, fetch(packager, "news/2", "news/3"))
}
