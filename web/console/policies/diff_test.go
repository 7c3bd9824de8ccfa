package policies

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestOfficersSeeTheFewChangesInALongList(t *testing.T) {
	var before []string
	for i := range 8000 {
		before = append(before, fmt.Sprint("device-", i))
	}
	after := slices.Concat([]string{"first"}, before[:4000], before[4001:], []string{"last"})

	var got []string
	for _, line := range diffLines(strings.Join(before, "\n"), strings.Join(after, "\n")) {
		if line.Class != "" {
			got = append(got, line.Mark+string(line.Text))
		}
	}

	if want := []string{"+first", "−device-4000", "+last"}; !slices.Equal(got, want) {
		t.Errorf("%d lines are marked, beginning with %q; want %q", len(got), got[:min(len(got), 5)], want)
	}
}
