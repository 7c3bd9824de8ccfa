package health_test

import (
	"testing"

	"chancery/ops/health"
	"chancery/test/kit/expect"
)

func TestSigningLimitsToApproveAreNoted(t *testing.T) {
	for check, signingLimits := range map[string]health.SigningLimits{
		"no-ceilings":     {Lacking: true, Differing: 20},
		"ceilings-differ": {Differing: 2},
	} {
		f := sound(year)
		f.SigningLimits = signingLimits

		status := f.report().Status()
		if len(status.Notes) != 1 {
			t.Fatalf("the notes are %+v, want %s alone", status.Notes, check)
		}
		expect.Equal(t, "the check", status.Notes[0].Check, check)
		expect.Contains(t, "the remedy", status.Notes[0].Remedy, "hsm ceilings propose")
		expect.Equal(t, "the state", status.State, "ok")
	}
}
