package versions_test

import (
	"fmt"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/versions"
	"chancery/test/kit/expect"
)

func TestFindUsesTheNewestVersionUnlessOneIsDisabled(t *testing.T) {
	var specs []hsmstore.KeySpec
	for version := 1; version <= 3; version++ {
		specs = append(specs, hsmstore.KeySpec{Name: versions.Name("release", version), Purpose: audit.PurposeCode, Algorithm: "P-256"})
	}
	c, _ := storetest.SimulatedCA(t, specs...)

	// find returns the names of the earlier versions, and then that of the current version.
	find := func(oldest int) (names []string, err error) {
		schedule := fmt.Appendf(nil, `{"purpose": "code", "algorithm": "P-256", "versions": 3, "oldest_version": %d}`, oldest)
		set := policy.NewSet(policy.Document{Kind: versions.PolicyKind, Name: "release", JSON: schedule})
		found, err := versions.Find(c.Store, set, "release", time.Now())
		if err != nil {
			return nil, err
		}

		for _, k := range append(found.Earlier, found.Current) {
			names = append(names, k.Name())
		}
		return names, nil
	}

	for oldest, want := range map[int][]string{2: {"release.v2", "release.v3"}, 3: {"release.v3"}} {
		got, err := find(oldest)
		expect.ErrorIs(t, "Find", err, nil)
		expect.Equal(t, fmt.Sprint("the versions from ", oldest), got, want)
	}

	expect.ErrorIs(t, "Disable", c.Store.Lifecycle.Disable(t.Context(), "release.v2", "a test"), nil)
	_, err := find(2)
	expect.Error(t, "Find with a disabled version", err, "disabled")
	_, err = find(3)
	expect.ErrorIs(t, "Find after its retirement", err, nil)
}

func TestScheduleWithAnUnknownMemberIsRefused(t *testing.T) {
	_, err := versions.Read([]byte(`{"versions": 1, "colour": 1}`))
	expect.Error(t, "Read", err, "colour")
}
