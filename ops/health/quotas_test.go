package health_test

import (
	"slices"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/ops/health"
	"chancery/test/kit/expect"
)

func TestSpentRateIsReportedOnlyForAKeyInUse(t *testing.T) {
	replaceRoot := func(f *facts) { f.Issuers[root].Successor = "root-2" }
	closeRoot := func(f *facts) { f.Issuers[root].Closed = true }
	rotate := func(name string, oldest int) func(*facts) {
		return func(f *facts) {
			f.Rotated = []health.Rotated{{Name: name, Versions: 2, Oldest: oldest}}
		}
	}

	for _, c := range []struct {
		name, counter string
		change        func(*facts)
		reported      bool
	}{
		{"a replaced issuer that is still open", "root", replaceRoot, true},
		{"a closed issuer", "root", closeRoot, false},
		{"the CRLs of a closed issuer", "root (CRLs)", closeRoot, true},
		{"a disabled key", "release", func(f *facts) { f.Keys[release].State = hsmstore.KeyDisabled }, false},
		{"an earlier version that signed", "release", rotate("release", 1), false},
		{"the current version", "release.v2", rotate("release", 1), true},
		{"an earlier version that still decrypts", "orders", rotate("orders", 1), true},
		{"an earlier version of an RSA key that still decrypts", "inbox", rotate("inbox", 1), true},
		{"a retired version", "orders", rotate("orders", 2), false},
	} {
		f := sound(year)
		f.Keys = append(f.Keys, key("release.v2", audit.PurposeCode))
		f.Keys = append(f.Keys, key("inbox", audit.PurposeDecrypt), key("inbox.v2", audit.PurposeDecrypt))
		f.SpentRates = []string{c.counter}
		c.change(f)

		reported := slices.ContainsFunc(f.report().Findings, func(found healthcheck.Finding) bool {
			return found.Kind == health.QuotaSpent
		})
		expect.Equal(t, "whether there is a finding for "+c.name, reported, c.reported)
	}
}

func TestRemedyOfASpentRateNamesOnlyASettingThatRaisesIt(t *testing.T) {
	for counter, raises := range map[string]bool{"release": true, "root": true, "root (CRLs)": false, "responder": false} {
		f := sound(year)
		f.SpentRates = []string{counter}

		namesSetting := slices.ContainsFunc(f.report().Findings, func(found healthcheck.Finding) bool {
			return strings.Contains(found.Remedy.String(), "per_hour")
		})
		expect.Equal(t, "whether the cure for "+counter+" names per_hour", namesSetting, raises)
	}
}
