package policy_test

import (
	"testing"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/test/kit/expect"
)

func TestMistakesInADocumentAreNamed(t *testing.T) {
	check := profiles["profile"]
	book, err := policy.NewBook(t.Context(), &memory{}, &memory{}, map[string]policy.Check{"d": check, "c": check, "b": check, "a": check})
	expect.ErrorIs(t, "NewBook", err, nil)

	_, err = book.Canonical("e", "web", []byte("{}"))
	expect.Error(t, "an unknown kind", err, "allowed: a, b, c, d")

	_, err = book.Canonical("a", "web", []byte("{\u00a0}"))
	expect.Error(t, "a no-break space", err, "U+00A0")

	_, err = policy.ReadParameters([]byte(`{"changes":[{"kind":"a","name":"web"}],"other":1}`))
	expect.Error(t, "an unknown member", err, "changes must be a list of objects")
}

func TestChangeWithoutADocumentRemovesAPolicyFromACopy(t *testing.T) {
	book, err := policy.NewBook(t.Context(), &memory{}, &memory{}, profiles)
	expect.ErrorIs(t, "NewBook", err, nil)
	empty, err := book.InForce(t.Context())
	expect.ErrorIs(t, "InForce", err, nil)

	before := empty.With(webProfile)
	after := before.With(policy.Change{Kind: webProfile.Kind, Name: webProfile.Name})
	expect.Equal(t, "the profiles before", len(before.Kind("profile")), 1)
	expect.Equal(t, "the profiles after", len(after.Kind("profile")), 0)
}

func TestPoliciesAreReadOnceAfterAChange(t *testing.T) {
	var node otherNode
	book, err := policy.NewBook(t.Context(), &node, &memory{}, profiles)
	expect.ErrorIs(t, "NewBook", err, nil)
	inForce := func() *policy.Set {
		set, err := book.InForce(t.Context())
		expect.ErrorIs(t, "InForce", err, nil)
		return set
	}
	before := inForce()

	node.wrote(1, audit.Leaf{Op: audit.OpPolicy})
	after := inForce()
	expect.Equal(t, "whether the set is new after the change", after != before, true)
	expect.Equal(t, "whether that set is kept", inForce() == after, true)
}
