package keys_test

import (
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/ops/keys"
	"chancery/test/kit/expect"
)

func TestFirstSigningKeyBringsTheTimestampKey(t *testing.T) {
	tsa := func(state hsmstore.KeyState) hsmstore.KeyInfo {
		return hsmstore.KeyInfo{Name: "tsa", Purpose: audit.PurposeTimestamp, State: state}
	}
	for _, c := range []struct {
		name, purpose string
		existing      hsmstore.KeyInfo
		want          bool
	}{
		{"the first", "code", hsmstore.KeyInfo{Name: "root", State: hsmstore.KeyUsable}, true},
		{"after the destruction of the last timestamp key", "document", tsa(hsmstore.KeyDestroyed), true},
		{"beside a timestamp key", "code", tsa(hsmstore.KeyUsable), false},
		{"the name is taken", "code", hsmstore.KeyInfo{Name: "timestamp", State: hsmstore.KeyUsable}, false},
		{"its formats have no timestamps", "openpgp", hsmstore.KeyInfo{}, false},
	} {
		got := keys.BringsTimestampKey("release", c.purpose, []hsmstore.KeyInfo{c.existing})
		expect.Equal(t, "BringsTimestampKey: "+c.name, got, c.want)
	}
}
