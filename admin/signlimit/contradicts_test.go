package signlimit_test

import (
	"testing"

	"chancery/admin/signlimit"
	"chancery/test/kit/expect"
)

func TestContradicts(t *testing.T) {
	some := make([]signlimit.Allowance, 1)
	inForce := signlimit.Entries{"release": {Version: 2, Allowances: some}}

	for name, c := range map[string]struct {
		entry signlimit.Entry
		want  bool
	}{
		"the entry in force":              {signlimit.Entry{Version: 2, Allowances: some}, false},
		"another entry with that version": {signlimit.Entry{Version: 2}, true},
		"an entry that was succeeded":     {signlimit.Entry{Version: 1}, false},
	} {
		expect.Equal(t, name, inForce.Contradicts(signlimit.Entries{"release": c.entry}), c.want)
	}
}
