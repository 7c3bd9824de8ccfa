package patterns_test

import (
	"testing"

	"chancery/admin/patterns"
)

func TestMatchHost(t *testing.T) {
	for _, c := range []struct {
		rule, host string
		want       bool
	}{
		{"corp.example", "corp.example", true},
		{"corp.example", "mail.corp.example", false},
		{".corp.example", "mail.corp.example", true},
		{".corp.example", "corp.example", false},
		{".corp.example", "evilcorp.example", false},
	} {
		if got := patterns.MatchHost(c.rule, c.host); got != c.want {
			t.Errorf("MatchHost(%q, %q) = %v, want %v", c.rule, c.host, got, c.want)
		}
	}
}
