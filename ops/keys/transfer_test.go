package keys_test

import (
	"testing"

	"chancery/kms"
	"chancery/ops/keys"
)

func TestWhatMayNotBeExported(t *testing.T) {
	for why, c := range map[string]struct {
		key     keys.Key
		version keys.State
		refused bool
	}{
		"an earlier version":        {keys.Key{Name: "orders", Purpose: "sealing", State: keys.Usable}, keys.Previous, false},
		"of a disabled key":         {keys.Key{Name: "orders", Purpose: "sealing", State: keys.Disabled}, keys.Retired, true},
		"whose newest is destroyed": {keys.Key{Name: "orders", Purpose: "sealing", State: keys.Destroyed}, keys.Disabled, true},
		"the secret of access keys": {keys.Key{Name: kms.PepperKey, Purpose: "secret", State: keys.Usable}, keys.Current, true},
	} {
		if err := c.key.MayExport(keys.Version{State: c.version}); (err != nil) != c.refused {
			t.Errorf("%s: %v", why, err)
		}
	}
}
