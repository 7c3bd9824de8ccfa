package cmdline

import (
	"testing"
	"time"
)

func TestTablesFitTheTerminal(t *testing.T) {
	const table = "title\nNAMES\tEXPIRES\tSERIAL\nwww.example.org api.example.org\t2030-05-06T07:08:09Z\t0123456789abcdef\n" +
		"db\t2030-01-02T15:04:05Z\t01\nnote\n"
	now := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	for width, want := range map[int]string{
		71: table,
		70: "title\nNAMES\tEXPIRES\tSERIAL\nwww.example.org api.example.org\t2030-05-06\t0123456789abcdef\ndb\t15:04 UTC\t01\nnote\n",
		46: "title\nNAMES\tEXPIRES\tSERIAL\nwww.example.org…\t2030-05-06\t0123456789abcdef\ndb\t15:04 UTC\t01\nnote\n",
		10: "title\nNAMES\tEXPIRES\tSERIAL\nwww.example…\t2030-05-06\t0123456789abcdef\ndb\t15:04 UTC\t01\nnote\n",
	} {
		if got := fit(table, width, now); got != want {
			t.Errorf("in %d columns:\n%s", width, got)
		}
	}
}
