package kit_test

import (
	"testing"

	"chancery/web/console/kit"
)

// WEB-19: an invisible letter makes a second "ada".
func TestAttack_WEB_19_Blank(t *testing.T) {
	for in, want := range map[string]string{
		"ada\u3164": `ada\u{3164}`, "ada\u115f": `ada\u{115f}`, "\u1160ada": `\u{1160}ada`, "ada\uffa0": `ada\u{ffa0}`,
		"ada\u2800": `ada\u{2800}`,
	} {
		if got := kit.Sanitize(in, 100); got != want {
			t.Errorf("ATTACK WORKED: %q is shown as %q", in, got)
		}
	}
}
