package versions_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/test/kit/expect"
)

func TestScheduleIsValidUpToEachLimit(t *testing.T) {
	const dated = `"versions": 3, "next_at": "2030-01-01T00:00:00Z", `

	for members, valid := range map[string]bool{
		`"versions": 0`:     false,
		`"versions": 1`:     true,
		`"versions": 9999`:  true,
		`"versions": 10000`: false,
		`"versions": "1"`:   false,

		`"versions": 3, "oldest_version": -1`: false,
		`"versions": 3, "oldest_version": 3`:  true,
		`"versions": 3, "oldest_version": 4`:  false,

		`"versions": 3, "next_version": 1`: false,
		`"versions": 3, "next_version": 2`: true,
		`"versions": 3, "next_version": 4`: true,
		`"versions": 3, "next_version": 5`: false,

		dated + `"every_days": 0`:    false,
		dated + `"every_days": 1`:    true,
		dated + `"every_days": 3650`: true,
		dated + `"every_days": 3651`: false,
	} {
		set := policy.NewSet(policy.Document{Kind: versions.PolicyKind, Name: "release", JSON: []byte("{" + members + "}")})
		if _, err := versions.InForce(set, "release"); (err == nil) != valid {
			t.Errorf("InForce of {%s} = %v, want valid: %t", members, err, valid)
		}
	}
}

func TestEachPreparedVersionHasItsStart(t *testing.T) {
	s, err := versions.Read([]byte(quarterly))
	if err != nil {
		t.Fatal(err)
	}

	for version, want := range map[int]time.Time{1: {}, 2: s.NextAt, 3: s.NextAt.AddDate(0, 0, 90)} {
		if got := s.Start(version); !got.Equal(want) {
			t.Errorf("Start(%d) = %v, want %v", version, got, want)
		}
	}
}

// emptyCluster has no key, and notes for which it was asked.
type emptyCluster struct{ asked []string }

func (c *emptyCluster) Key(string) (*hsmstore.Key, error) { return nil, hsmstore.ErrNoKey }

func (c *emptyCluster) KeyInAnyState(name string) (*hsmstore.Key, error) {
	c.asked = append(c.asked, name)
	return nil, hsmstore.ErrNoKey
}

func TestFindSaysWhyNoVersionSigns(t *testing.T) {
	for schedule, c := range map[string]struct {
		reason string
		asked  []string
	}{
		`{"versions": 0}`:                      {"cannot read the versions", nil},
		`{"versions": 2, "oldest_version": 1}`: {hsmstore.ErrNoKey.Error(), []string{"release", "release.v2"}},
		`{"versions": 2, "oldest_version": 2}`: {"is retired", []string{"release", "release.v2"}},
	} {
		var cluster emptyCluster
		set := policy.NewSet(policy.Document{Kind: versions.PolicyKind, Name: "release", JSON: []byte(schedule)})
		_, err := versions.Find(&cluster, set, "release", time.Time{})

		expect.Error(t, schedule, err, c.reason)
		expect.Equal(t, "whether "+schedule+" is retired", strings.Contains(fmt.Sprint(err), "is retired"), c.reason == "is retired")
		expect.Equal(t, "the keys that were looked for", cluster.asked, c.asked)
	}
}

func TestNameWithAnUnreadableScheduleStaysAVersion(t *testing.T) {
	set := policy.NewSet(policy.Document{Kind: versions.PolicyKind, Name: "release", JSON: []byte(`{"versions": 0}`)})
	owner, _ := versions.Owner(set, "release.v2", audit.PurposeCode, "P-256")
	expect.Equal(t, "the owner", owner, "release")
}
