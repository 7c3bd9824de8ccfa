package main

import (
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/verifier/check"
)

func TestRecoveryNamesExactlyTheLostEntries(t *testing.T) {
	for known, want := range map[uint64]string{110: "no known entry was lost", 136: "entries 110 to 135 were lost"} {
		var out strings.Builder
		show(&out, result{Recoveries: []check.Recovery{{Entry: 110, Kept: 110, Known: known}}})
		expect.Contains(t, "the output", out.String(), want)
	}
}
