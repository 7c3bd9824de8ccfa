package keys_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/cmd/features"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/keys"
	"chancery/test/kit/expect"
)

var purposes = keys.Purposes(features.All())

func TestOfficersAreToldAllThatARotationDoes(t *testing.T) {
	k := keys.Key{Name: "release", Purpose: "code", Algorithm: "P-256", Current: 2, Versions: []keys.Version{
		{Number: 1, State: keys.Previous}, {Number: 2, State: keys.Current},
	}}
	if _, err := k.Plan(purposes, keys.Options{Retire: 1}); err != nil {
		t.Fatal(err)
	}

	one := 1
	for _, w := range []keys.Options{{Now: true}, {EveryDays: &one}, {Ahead: &one}, {HSMs: []string{"alpha"}}} {
		w.Retire = 1
		if p, err := k.Plan(purposes, w); !refusal.Is(err, refusal.BadProposal) {
			t.Errorf("%+v is described as %q: %v", w, p.Describe(purposes), err)
		}
	}

	p, err := k.Plan(purposes, keys.Options{Now: true, HSMs: []string{"alpha"}})
	if told := strings.Join(phrase.Strings(p.Describe(purposes)), "\n"); err != nil ||
		!strings.Contains(told, "only on these HSMs: alpha") {
		t.Errorf("the plan is described as %q, %v; want it to say that the key is only on alpha", told, err)
	}
}

func TestBackdatedPlanIsRefused(t *testing.T) {
	k := keys.Key{Name: "release", Purpose: "code", Algorithm: "P-256", Current: 1, At: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	k.Versions = []keys.Version{{Number: 1, State: keys.Current}}
	p, err := k.Plan(purposes, keys.Options{EveryDays: new(90)})
	if err != nil {
		t.Fatal(err)
	}

	for days, reason := range map[int]string{7: "", 8: "has changed since the rotation was planned"} {
		later := k
		later.At = k.At.AddDate(0, 0, days)
		expect.Outcome(t, fmt.Sprintf("Check after %d days", days), later.Check(purposes, p), reason)
	}
}

func TestNamedHSMsCarryOverUntilAllAreAskedFor(t *testing.T) {
	k := keys.Key{Name: "release", Purpose: "code", Algorithm: "P-256", Current: 1}
	k.Versions = []keys.Version{{Number: 1, State: keys.Current, Confined: []string{"alpha"}}}

	for all, want := range map[bool]string{false: "Later rotations keep these HSMs", true: "copied to all HSMs"} {
		p, err := k.Plan(purposes, keys.Options{Now: true, AllHSMs: all})
		if err != nil {
			t.Fatalf("Plan with AllHSMs %t: %v", all, err)
		}
		expect.Contains(t, "the description of the plan", strings.Join(phrase.Strings(p.Describe(purposes)), "\n"), want)
		if (len(p.HSMs) == 0) != all {
			t.Errorf("with AllHSMs %t the plan names the HSMs %q, want them named only without it", all, p.HSMs)
		}
	}

	if _, err := k.Plan(purposes, keys.Options{EveryDays: new(0)}); !keys.IsUnchanged(err) || !refusal.Is(err, refusal.BadProposal) {
		t.Errorf("ending a schedule that it does not have: %v", err)
	}
}

func TestRetiringNamesTheMissingBackup(t *testing.T) {
	k := keys.Key{Name: "orders", Purpose: "sealing", Current: 1, Versions: []keys.Version{
		{Number: 1, State: keys.Current}, {Number: 2, State: keys.NeedsBackup},
	}}
	_, _, err := k.Retire(purposes, 1, nil)
	expect.Error(t, "Retire", err, "chancery hsm backup")
}
