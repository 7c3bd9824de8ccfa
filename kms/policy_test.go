package kms_test

import (
	"cmp"
	"testing"

	"chancery/kms"
)

func FuzzPolicies(f *testing.F) {
	for _, seed := range []string{
		`{"aliases": ["a/B"], "family": {"names": ["t-*"], "creators": ["*"], "only": {"machine:a/*": ["t-a*"]}}}`,
		`{"wait_days": 1}`, `{"openers": []}`, `{"keys": ["a"], "machines": ["a", "b", "c"]}`, `{}`,
	} {
		f.Add([]byte(seed))
	}

	f.Fuzz(func(t *testing.T, text []byte) {
		if p, err := kms.ReadPolicy(text); err == nil && (cmp.Or(p.WaitDays, 7) < 7 || p.Openers != nil && len(p.Openers) == 0) {
			t.Errorf("ReadPolicy accepted %+v, want at least 7 days of waiting and no empty list of openers", p)
		}
		if s, err := kms.ReadStore("aws", text); err == nil && (len(s.ServiceAccounts) > 2 || len(s.Keys) == 0) {
			t.Errorf("ReadStore accepted %+v, want some keys and at most two machines", s)
		}
	})
}
