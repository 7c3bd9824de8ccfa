package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"chancery/test/released"
)

// Verifications that run on a schedule keep working with a newer program.
func TestReleasedFlags(t *testing.T) {
	var usage strings.Builder
	if code := run([]string{"-h"}, io.Discard, &usage); code != exitOK {
		t.Fatalf("-h ends with %d", code)
	}

	now := map[string][]string{"chancery-verify": {}}
	for _, f := range regexp.MustCompile(`(?m)^  -(\S+)( \S+)?`).FindAllStringSubmatch(usage.String(), -1) {
		kind := "bool" // package flag names the value of all other kinds
		if f[2] != "" {
			kind = "value"
		}
		now["chancery-verify"] = append(now["chancery-verify"], "--"+f[1]+"="+kind)
	}

	released.Flags("commands-verify.txt").Check(t, now)
}
