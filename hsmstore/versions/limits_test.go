package versions_test

import (
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/hsmstore/versions"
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
