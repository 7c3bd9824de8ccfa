package keylife_test

import (
	"strings"
	"testing"

	"chancery/internal/ops/keylife"
	"chancery/internal/refusal"
)

func TestOfficersAreToldAllThatARotationDoes(t *testing.T) {
	k := keylife.Key{Name: "release", Purpose: "code", Algorithm: "P-256", Current: 2, Versions: []keylife.Version{
		{Number: 1, State: keylife.Previous}, {Number: 2, State: keylife.Current},
	}}
	if _, err := k.Plan(keylife.Wish{Retire: 1}); err != nil {
		t.Fatal(err)
	}
	one := 1
	for _, w := range []keylife.Wish{{Now: true}, {EveryDays: &one}, {Ahead: &one}, {Members: []string{"alpha"}}} {
		w.Retire = 1
		if p, err := k.Plan(w); !refusal.Is(err, refusal.BadProposal) {
			t.Errorf("%+v is described as %q: %v", w, p.Describe(), err)
		}
	}
	p, err := k.Plan(keylife.Wish{Now: true, Members: []string{"alpha"}})
	if told := strings.Join(p.Describe(), "\n"); err != nil || !strings.Contains(told, "only on these HSMs: alpha") {
		t.Errorf("%s: %v", told, err)
	}
}
