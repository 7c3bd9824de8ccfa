package hsmstore_test

import (
	"fmt"
	"testing"

	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/expect"
)

func assessed(object hsmstore.TokenObject) *hsmstore.AdoptReport {
	object.Attributes = append(object.Attributes, storetest.Attributes...)
	r := &hsmstore.AdoptReport{Object: object}
	r.Assess()
	return r
}

func TestAssessmentOfAKeyToAdopt(t *testing.T) {
	spki := storetest.NewKey("P-256")

	weak := assessed(hsmstore.TokenObject{SPKI: spki, Attributes: []string{"MODIFIABLE=true", "DERIVE=true"}})
	expect.Equal(t, "the weaknesses, in the order of the act", weak.Weak, []string{"DERIVE=true", "MODIFIABLE=true"})

	expect.Contains(t, "why a damaged key is never adopted",
		fmt.Sprint(assessed(hsmstore.TokenObject{SPKI: spki[1:]}).Never), "its public key is not readable")

	withoutID := assessed(hsmstore.TokenObject{SPKI: spki, Label: "theirs"})
	expect.Equal(t, "how a key without a CKA_ID is found", withoutID.Locator(false), &hsmstore.Adopted{Label: "theirs"})

	expect.Boundary(t, "the bytes of an attestation", 32<<10, 32<<10+1, func(n int) error {
		return withoutID.Check(hsmstore.AdoptSpec{Algorithm: "P-256", Attestation: make([]byte, n)})
	})
}

func TestSearchThatFindsNoKeyNamesWhatItAskedFor(t *testing.T) {
	t.Parallel()
	keys := newSimulated(t).Store.Lifecycle

	expect.Error(t, "by label", errorOf(keys.InspectKey(t.Context(), "m1", nil, "none")), `has no private key with label "none"`)
	expect.Error(t, "by both", errorOf(keys.InspectKey(t.Context(), "m1", []byte{7}, "none")), `with CKA_ID 07, label "none"`)
}

func TestAttributesNameAnHSMThatCannotBeAsked(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.Fail("m2: objects")

	all, err := s.Store.Lifecycle.Attributes(s.ctx, "papers")

	expect.ErrorIs(t, "Attributes", err, nil)
	expect.Equal(t, "the objects on m1", len(all[0].Objects), 1)
	expect.Contains(t, "the error of m2", all[1].Err, injected)
}
