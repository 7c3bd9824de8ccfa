package console_test

import (
	"strings"
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestUnusualPurposesAreFolded(t *testing.T) {
	v := Filled(t).SignedIn(t)
	usual, folded, found := strings.Cut(Has(t, v.Get("/console/keys/new"), 200), `<details id="more-purposes">`)
	if n := strings.Count(usual, `name="purpose"`); !found || n != 4 || !strings.Contains(folded, `value="timestamp"`) {
		t.Errorf("%d purposes are shown, want 4, and the others folded", n)
	}

	Has(t, v.Get("/console/keys/new?purpose=timestamp"), 200, `<details id="more-purposes" open>`, `value="timestamp" checked`)
}
