package console_test

import (
	"errors"
	"strings"
	"testing"

	"chancery/hsmstore"
	"chancery/internal/phrase"
	. "chancery/test/kit/consoletest"
)

// A member whose key set differs, or that the check found something about, is flagged.
func TestKeySets(t *testing.T) {
	f := Filled(t)
	a := f.HSMs[0]
	n, same := a.KeySet(f.Keys)
	b := f.HSMs[1]
	if m, other := b.KeySet(f.Keys); m != n || other != same {
		t.Error("two members with the same keys differ")
	}

	b.Bad = map[hsmstore.KeyID]string{f.Keys[1].ID: "not there"}
	if _, other := b.KeySet(f.Keys); other == same {
		t.Error("a member that lacks a key looks the same")
	}
	if page := f.SignedIn(t).Get("/console/hsm").Body.String(); !strings.Contains(page, "1 difference") ||
		!strings.Contains(page, "repair the key on this HSM") {
		t.Errorf("the check of keys is not shown:\n%s", page)
	}
}

func TestHSMDown(t *testing.T) {
	f := Filled(t)
	f.HSMs = []hsmstore.HSMStatus{
		{Name: "hsm-c", State: hsmstore.Down, Err: errors.New("token not present"), Remedy: phrase.Plain("plug it in")},
		{Name: "blank", State: hsmstore.Up},
	}
	page := Has(t, f.As(t, "bob").Get("/console/hsm"), 200, `data-member="hsm-c" data-state="bad"`, "token not present",
		"plug it in", "No keys")
	Lacks(t, page, "In sync")
	Lacks(t, Has(t, f.As(t, "cyd").Get("/console/hsm"), 200, "token not present", "one of these roles: Crypto officer"), "plug it in")
}
