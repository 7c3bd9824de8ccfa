package versions_test

import (
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore/versions"
)

const quarterly = `{"purpose": "code", "algorithm": "P-256", "versions": 3, "next_version": 2, "next_at": "2030-01-01T00:00:00Z",
	"every_days": 90}`

func TestPreparedVersionsStartInTurn(t *testing.T) {
	s, err := versions.Read([]byte(quarterly))
	if err != nil {
		t.Fatal(err)
	}

	for days, want := range map[int][3]bool{-1: {false, true, true}, 0: {false, false, true}, 89: {false, false, true}, 90: {}} {
		now := s.NextAt.Add(time.Duration(days) * 24 * time.Hour)
		if got := [3]bool{s.Waits(1, now), s.Waits(2, now), s.Waits(3, now)}; got != want {
			t.Errorf("day %d: waiting %v", days, got)
		}
	}

	s.Oldest = 2
	if s.Waits(2, s.NextAt.AddDate(-1, 0, 0)) {
		t.Error("a clock that went back leaves no version in use")
	}
}

func TestOnlyListedKeysAreVersions(t *testing.T) {
	set := policy.NewSet(policy.Document{Kind: versions.PolicyKind, Name: "release", JSON: []byte(quarterly)})
	for _, c := range []struct {
		name    string
		purpose audit.Purpose
		want    string
	}{
		{"release.v3", audit.PurposeCode, "release"}, {"release.v4", audit.PurposeCode, "release.v4"},
		{"release.v2", audit.PurposeDocument, "release.v2"}, {"other.v2", audit.PurposeCode, "other.v2"},
		{"orders.v2", audit.PurposeEncryption, "orders"},
	} {
		if got, _ := versions.Owner(set, c.name, c.purpose, "P-256"); got != c.want {
			t.Errorf("%s for %s belongs to %s", c.name, c.purpose, got)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte(quarterly))
	f.Fuzz(func(t *testing.T, text []byte) {
		if s, err := versions.Read(text); err == nil && s.Waits(1, time.Time{}) {
			t.Error("the first version waits")
		}
	})
}
