package cmdline

import (
	"testing"
	"time"
)

func TestTablesFitTheTerminal(t *testing.T) {
	const (
		heading = "title\nNAMES\tEXPIRES\tPROFILE\tSERIAL\n"
		table   = heading + "www.example.org api.example.org\t2030-05-06T07:08:09Z\tweb\t0123456789abcdef\n" +
			"db\t2030-01-02T15:04:05Z\tweb\t01\nnote\n"
		rest = "\t2030-05-06\tweb\t0123456789abcdef\ndb\t15:04 UTC\tweb\t01\nnote\n"
	)

	now := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	for width, want := range map[int]string{
		80: table,
		79: heading + "www.example.org api.example.org" + rest,
		63: heading + "www.example.org api.exa…" + rest,
		10: "title\nNAMES\tEXPIRES\tSERIAL\nwww.example.org api.exa…\t2030-05-06\t0123456789abcdef\ndb\t15:04 UTC\t01\n" +
			"(no room for profile)\nnote\n",
	} {
		if got := fit(table, width, now); got != want {
			t.Errorf("in %d columns:\n%s", width, got)
		}
	}
}
