package key

import (
	"testing"

	"chancery/ops/keylife"
)

func TestWhichVersionABareNameDestroys(t *testing.T) {
	for _, c := range []struct {
		purpose      string
		key, first   keylife.State
		number, want int // want 0: refused
	}{
		{"code", keylife.Usable, keylife.Previous, 0, 0},
		{"code", keylife.Usable, keylife.Retired, 0, 1},
		{"code", keylife.Usable, keylife.Destroyed, 0, 0},
		{"code", keylife.Disabled, keylife.Disabled, 0, 0},
		{"code", keylife.Disabled, keylife.Retired, 0, 0},
		{"code", keylife.Disabled, keylife.Disabled, 2, 2},
		{"code", keylife.Disabled, keylife.Disabled, 3, 0},
		{"sealing", keylife.Disabled, keylife.Disabled, 0, 1},
		{"sealing", keylife.Usable, keylife.Retired, 0, 1},
		{"sealing", keylife.Disabled, keylife.Destroyed, 0, 0},
	} {
		k := keylife.Key{Name: "k", Purpose: c.purpose, State: c.key, Current: 2}
		k.Versions = []keylife.Version{{Number: 1, State: c.first}, {Number: 2}}
		got, err := target{key: k, version: k.InUse(), bare: true}.toDestroy(c.number)
		if (err != nil) != (c.want == 0) || err == nil && got.Number != c.want {
			t.Errorf("%+v: version %d, %v", c, got.Number, err)
		}
	}
}
