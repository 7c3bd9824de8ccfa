package key

import (
	"fmt"
	"testing"

	"chancery/ops/keys"
	"chancery/test/kit/expect"
)

func TestWhichVersionABareNameDestroys(t *testing.T) {
	for _, c := range []struct {
		purpose      string
		key, first   keys.State
		number, want int // want 0: refused
	}{
		{"code", keys.Usable, keys.Previous, 0, 0},
		{"code", keys.Usable, keys.Retired, 0, 1},
		{"code", keys.Usable, keys.Destroyed, 0, 0},
		{"code", keys.Disabled, keys.Disabled, 0, 0},
		{"code", keys.Disabled, keys.Retired, 0, 0},
		{"code", keys.Disabled, keys.Disabled, 2, 2},
		{"code", keys.Disabled, keys.Disabled, 3, 0},
		{"sealing", keys.Disabled, keys.Disabled, 0, 1},
		{"sealing", keys.Usable, keys.Retired, 0, 1},
		{"sealing", keys.Disabled, keys.Destroyed, 0, 0},
	} {
		k := keys.Key{Name: "k", Purpose: c.purpose, State: c.key, Current: 2}
		k.Versions = []keys.Version{{Number: 1, State: c.first}, {Number: 2}}
		got, err := target{key: k, version: k.InUse(), bare: true}.toDestroy(c.number)
		switch what := fmt.Sprintf("toDestroy of %+v", c); {
		case c.want == 0 && c.number == 0:
			expect.Error(t, what, err, "give --version N")
		case c.want == 0:
			expect.Error(t, what, err, "has no version")
		case err != nil || got.Number != c.want:
			t.Errorf("%s = version %d, %v; want version %d", what, got.Number, err, c.want)
		}
	}
}
