package namerules_test

import (
	"slices"
	"testing"

	"chancery/enrol/namerules"
)

func TestNameRulesAsPeopleTypeThem(t *testing.T) {
	for typed, want := range map[string][]string{
		"Net.Example.":                     {"dns:**.net.example"},
		"*":                                {"*"},
		"sw-*.net.example, dns:a.example":  {"dns:sw-*.net.example", "dns:a.example"},
		"10.0.0.0/8 fd00::/8\r\n10.1.2.3":  {"ip:10.0.0.0/8", "ip:fd00::/8", "ip:10.1.2.3/32"},
		"*@corp.example\nsubject:O=A, Inc": {"email:*@corp.example", "subject:O=A, Inc"},
		" ,\n":                             nil,
	} {
		if got := namerules.Typed(typed); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", typed, got, want)
		}
	}
}
