// Package fakeencryption gives fixed answers in place of the sealing service, to the tests that go through every route and page
// without an HSM.
package fakeencryption

import (
	"bytes"
	"context"
	"crypto/rsa"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
)

// Service knows every key and ciphertext. Text appears wherever callers could have put something.
type Service struct{ Text string }

var (
	result = kms.Result{Plaintext: []byte("a"), Ciphertext: []byte("b"), Key: "orders", Version: 2, Done: 7}
	when   = time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)
)

// ID is that of a ciphertext.
const ID = "6b2e0c1d445566778899aabbccddeeff"

// Encrypt succeeds.
func (Service) Encrypt(context.Context, kms.Caller, string, []byte, blob.Binding) (kms.Result, error) {
	return result, nil
}

// DataKey succeeds.
func (Service) DataKey(context.Context, kms.Caller, string, kms.Generator, bool, blob.Binding) (kms.Result, error) {
	return result, nil
}

// Open refuses an empty ciphertext.
func (Service) Open(_ context.Context, _ kms.Caller, in kms.Ciphertext) (kms.Result, error) {
	if len(in.Blob) == 0 {
		return kms.Result{}, kms.Refuse(refusal.BadCiphertext, "this is not a ciphertext")
	}
	return result, nil
}

// Reencrypt succeeds.
func (Service) Reencrypt(context.Context, kms.Caller, kms.Ciphertext, string, blob.Binding) (kms.Result, error) {
	return result, nil
}

// Decrypt succeeds.
func (Service) Decrypt(context.Context, kms.Caller, string, []byte, *rsa.OAEPOptions) (kms.Result, error) {
	return result, nil
}

// ContentKeys returns empty keys.
func (Service) ContentKeys(_ context.Context, _ kms.Caller, _ string, asked []kms.ContentKey) ([][]byte, error) {
	return make([][]byte, len(asked)), nil
}

// List has one key.
func (s Service) List(ctx context.Context, p admin.Principal) (out []kms.Description, _ error) {
	if d, err := s.Show(ctx, p, "orders"); err == nil {
		out = append(out, d)
	}
	return out, nil
}

// Show describes a key with two versions.
func (s Service) Show(ctx context.Context, p admin.Principal, name string) (kms.Description, error) {
	if err := p.Require(rbac.ReadKeys, rbac.Resource{Key: name}); err != nil {
		return kms.Description{}, err
	}
	return s.Describe(ctx, name)
}

// Describe stands in for [kms.Inventory.Show].
func (s Service) Describe(context.Context, string) (kms.Description, error) {
	return kms.Description{Name: "orders", ID: blob.IDOf("orders").String(), Purpose: "sealing", Algorithm: "HMAC-256", Enabled: true,
		Current: 2, Versions: []kms.VersionDescription{
			{Number: 1, ClusterKey: "orders", State: "retired", Retired: true, Created: when, Destroyable: when.AddDate(0, 2, 0),
				Usage: []kms.Usage{{Action: kms.ActionOpen, Requester: "machine:app" + s.Text, Count: 4711, Last: when}}},
			{Number: 2, ClusterKey: "orders.v2", State: "usable", Created: when},
		}}, nil
}

// History has a use of each outcome.
func (s Service) History(context.Context, string, uint64) (kms.Page, error) {
	page := kms.Page{Before: 3}
	for i, outcome := range []string{"pending", "failed", "refused", "done"} {
		page.Events = append(page.Events,
			kms.Event{
				Ciphertext: ID,
				ClusterKey: "orders",
				Action:     kms.ActionOpen,
				Time:       when,
				Intent:     1,
				Requester:  "machine:app" + s.Text,
				Outcome:    outcome,
				Note:       []string{"context.customer=42" + s.Text},
				Erased:     i == 0,
				Done:       uint64(i / 2),
			})
	}

	return page, nil
}

// Copies finds one.
func (Service) Copies(context.Context, string, kms.Page) ([]string, error) {
	return []string{ID[:30] + "00"}, nil
}

// Pending is History.
func (s Service) Pending(ctx context.Context, _ admin.Principal, _ string, _ int, _ uint64) (kms.Page, error) {
	return s.History(ctx, ID, 0)
}

// Plan warns of every sealing policy, and of a profile that is for nobody.
func (Service) Plan(_ context.Context, _ admin.Principal, changes []policy.Change) (warnings []phrase.Phrase, _ error) {
	for _, c := range changes {
		if c.Kind == kms.PolicyKind {
			warnings = append(warnings, phrase.Of("there is no key %s yet; check the name", c.Name))
		}
		if c.Kind == "profile" && bytes.Contains(c.Document, []byte(`"requesters":["nobody"]`)) {
			warnings = append(warnings, phrase.Literal("provisioner default would refuse every order with profile "+c.Name))
		}
	}
	return warnings, nil
}

// Stores has one key store.
func (Service) Stores(context.Context) ([]*kms.Store, error) {
	return []*kms.Store{{Name: "aws", Keys: []string{"orders"}, ServiceAccounts: []string{"aws-1", "aws-2"}}}, nil
}

// Pepper succeeds.
func (Service) Pepper(context.Context) ([]byte, error) { return []byte("pepper"), nil }

// AccessKey is the same for every token.
func (Service) AccessKey(context.Context, string) (kms.AccessKey, error) {
	return kms.AccessKey{ID: "CHANCERYAAAAAAAAAAAAA", Secret: "secret"}, nil
}
