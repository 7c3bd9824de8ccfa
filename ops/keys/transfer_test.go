package keys_test

import (
	"testing"

	"chancery/kms"
	"chancery/ops/keys"
	"chancery/test/kit/expect"
)

func TestWhatMayNotBeExported(t *testing.T) {
	for why, c := range map[string]struct {
		key     keys.Key
		version keys.State
		reason  string // "": it may be exported
	}{
		"an earlier version":        {keys.Key{Name: "orders", Purpose: "sealing", State: keys.Usable}, keys.Previous, ""},
		"of a disabled key":         {keys.Key{Name: "orders", Purpose: "sealing", State: keys.Disabled}, keys.Retired, "is disabled"},
		"whose newest is destroyed": {keys.Key{Name: "orders", Purpose: "sealing", State: keys.Destroyed}, keys.Disabled, "is disabled"},
		"the secret of access keys": {keys.Key{Name: kms.PepperKey, Purpose: "secret", State: keys.Usable}, keys.Current, "server's own"},
	} {
		t.Run(why, func(t *testing.T) {
			expect.Outcome(t, "MayExport", c.key.MayExport(keys.Version{State: c.version}), c.reason)
		})
	}
}
