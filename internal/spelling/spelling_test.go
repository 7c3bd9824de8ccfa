package spelling

import "testing"

func TestIsTypoOf(t *testing.T) {
	for _, c := range []struct {
		typed, name string
		want        bool
	}{
		{"rotate", "rotate", true},
		{"rotaet", "rotate", true},
		{"rotte", "rotate", true},
		{"rotatte", "rotate", true},
		{"remote", "rotate", false},
		{"certifcat", "certificate", true},
		{"certif", "certificate", false},
		{"", "key", false},
	} {
		if got := IsTypoOf(c.typed, c.name); got != c.want {
			t.Errorf("IsTypoOf(%q, %q) = %v, want %v", c.typed, c.name, got, c.want)
		}
	}
}
