package certprofile_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/ca/certprofile"
)

func TestWiderLimits(t *testing.T) {
	limits := func(text string) certprofile.Limits {
		permit, deny, _ := strings.Cut(text, "!")
		return certprofile.Limits{PathLen: strings.Count(text, "!!"), Permit: strings.Fields(permit), Deny: strings.Fields(deny)}
	}
	const same = "{false false []}"
	for _, c := range [][3]string{
		{"dns:a.test", "dns:a.test", same},
		{"dns:a.test", "dns:.a.test dns:x.A.test", same},
		{"", "dns:a.test", same},
		{"email:.a.test ip:10.0.0.0/8", "email:jo@x.a.test ip:10.1.0.0/16", same},
		{"! dns:x.a.test", "! dns:a.test", same},
		{"! dns:x.a.test", "dns:b.test", same},
		{"", "!!", "{true false []}"},
		{"dns:a.test", "", "{false true []}"},
		{"dns:.a.test", "dns:a.test", "{false false [dns:a.test]}"},
		{"uri:a.test", "uri:x.a.test dns:a.test", "{false false [uri:x.a.test dns:a.test]}"},
		{"ip:10.0.0.0/16", "ip:10.0.0.0/8", "{false false [ip:10.0.0.0/8]}"},
		{"dns:a.test ! dns:x.a.test", "dns:a.test ! dns:y.x.a.test", "{false false [dns:x.a.test]}"},
	} {
		if got := fmt.Sprint(limits(c[1]).Beyond(limits(c[0]))); got != c[2] {
			t.Errorf("from %q to %q: %s, want %s", c[0], c[1], got, c[2])
		}
	}
}
