package policy_test

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// faulty is a memory in which each read and write can fail.
type faulty struct{ *memory }

func (f faulty) Write(context.Context, ...audit.RowChange) error {
	return inject.Point("writing a draft")
}

func (f faulty) Leaf(_ context.Context, index uint64) (audit.Leaf, error) {
	return f.entries[index], inject.Point("reading an entry")
}

func (f faulty) ActivePolicies(context.Context) ([]policy.Document, error) {
	return f.active, inject.Point("reading the active policies")
}

func (f faulty) PolicyVersions(context.Context, string, string) ([]policy.Document, error) {
	return nil, inject.Point("reading the versions")
}

func (f faulty) Append(ctx context.Context, e audit.Entry, changes ...audit.RowChange) (audit.Appended, error) {
	if err := inject.Point("appending"); err != nil {
		return audit.Appended{}, err
	}
	return f.memory.Append(ctx, e, changes...)
}

// profiles may be any document without the word wrong.
var profiles = map[string]policy.Check{"profile": func(_ string, text []byte) error {
	if strings.Contains(string(text), "wrong") {
		return errors.New("it is wrong")
	}
	return nil
}}

func TestBookReportsEachFault(t *testing.T) {
	store := faulty{&memory{}}
	var book *policy.Book
	eachFault := func(what string, operation func() error) {
		t.Helper()
		expect.ErrorIs(t, what, inject.EachFault(t, what, operation), nil)
	}
	open := func() (err error) {
		book, err = policy.NewBook(t.Context(), store, store, profiles)
		return err
	}
	eachFault("NewBook", open)

	grant := func(c policy.Change) *admin.Grant {
		g, err := admin.Genesis(audit.Head{}, []string{c.Act()})
		expect.ErrorIs(t, "Genesis", err, nil)
		return g
	}
	for _, change := range []policy.Change{webProfile, vpnProfile} {
		eachFault("Activate", func() error { return book.Activate(t.Context(), grant(change), []policy.Change{change}, "test") })
	}
	eachFault("NewBook with policies", open)

	var want audit.Fields
	want.Hash(audit.TagSubject, policy.Digest("profile", "vpn", vpnProfile.Document))
	want.Hash(audit.TagGrant, grant(vpnProfile).Hash())
	want.Text(audit.TagState, "active")
	want.Text(audit.TagPolicyKind, "profile")
	want.Text(audit.TagPolicyName, "vpn")
	expect.Equal(t, "the fields of the last entry", store.entries[1].Fields, want.Sorted())

	eachFault("Since", func() error {
		_, err := book.Since(t.Context(), inject.Name("profile"), "web")
		return err
	})
	eachFault("Write", func() error {
		_, err := book.Write(t.Context(), inject.Name("profile"), inject.Name("web"), inject.DER(webProfile.Document), "test")
		return err
	})
	eachFault("Check", func() error {
		return book.Check([]policy.Change{
			{Kind: "profile", Name: "web", Document: inject.Input([]byte(`{}`), []byte(`{"wrong": 1}`))},
			{Kind: inject.Name("profile"), Name: "vpn"},
		})
	})
}

func TestLimitsOfChanges(t *testing.T) {
	expect.Boundary(t, "the number of changes", 50, 51, func(n int) error {
		var p policy.Parameters
		for i := range n {
			p.Changes = append(p.Changes, policy.Change{Kind: "profile", Name: fmt.Sprint(i)})
		}
		text, err := json.Marshal(p)
		expect.ErrorIs(t, "Marshal", err, nil)

		_, err = policy.ReadParameters(text)
		return err
	})

	book, err := policy.NewBook(t.Context(), &memory{}, &memory{}, profiles)
	expect.ErrorIs(t, "NewBook", err, nil)
	expect.Boundary(t, "the size of a document", quorum.MaxParameters/2, quorum.MaxParameters/2+1, func(size int) error {
		_, err := book.Canonical("profile", "web", []byte(`"`+strings.Repeat("a", size-2)+`"`))
		return err
	})
}
