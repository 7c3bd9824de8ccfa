package features_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"chancery/feature/request"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

func TestWitnessesFollowTheirPolicyAndPassToSuccessors(t *testing.T) {
	witness := fakewitness.New("one.example").Key()
	stock := emptyStock().After(request.Effect{Issuers: []request.Issuer{{Name: "root", Key: "root", Root: true}}})

	demand := withPolicy("server", "witnessed", fmt.Sprintf(`{"keys": {"root": {"witnesses": [" %s\n"]}}}`, witness))
	expect.Equal(t, "the change for a new rule", changeOf(t, stock, demand), map[string][]string{"witnessed root": {
		"key root signs only what is in the audit log and cosigned by 1 of these witnesses: " + witness +
			"; while too few of them answer, it signs nothing",
	}})
	stock = stock.After(demand)

	rotation := withPolicy("issuer", "root", `{"successor": "root-2"}`)
	rotation.Issuers = []request.Issuer{{Name: "root-2", Key: "root-2", Root: true}}
	changed := slices.Sorted(maps.Keys(changeOf(t, stock, rotation)))
	expect.Equal(t, "the entries that a rotation changes", changed, []string{"issuer root-2", "witnessed root-2"})

	lift := withPolicy("server", "witnessed", `{}`)
	expect.Equal(t, "the change that ends the rule", changeOf(t, stock.After(rotation), lift), map[string][]string{
		"witnessed root":   {"key root signs WITHOUT witnesses"},
		"witnessed root-2": {"key root-2 signs WITHOUT witnesses"},
	})
}
