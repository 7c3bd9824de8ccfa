package keylife_test

import (
	"testing"

	"chancery/kms"
	"chancery/ops/keylife"
)

func TestWhatMayNotBeExported(t *testing.T) {
	for why, c := range map[string]struct {
		key     keylife.Key
		version keylife.State
		refused bool
	}{
		"an earlier version":        {keylife.Key{Name: "orders", Purpose: "sealing", State: keylife.Usable}, keylife.Previous, false},
		"of a disabled key":         {keylife.Key{Name: "orders", Purpose: "sealing", State: keylife.Disabled}, keylife.Retired, true},
		"whose newest is destroyed": {keylife.Key{Name: "orders", Purpose: "sealing", State: keylife.Destroyed}, keylife.Disabled, true},
		"the secret of access keys": {keylife.Key{Name: kms.PepperKey, Purpose: "secret", State: keylife.Usable}, keylife.Current, true},
	} {
		if err := c.key.MayExport(keylife.Version{State: c.version}); (err != nil) != c.refused {
			t.Errorf("%s: %v", why, err)
		}
	}
}
