package config

import (
	"testing"

	"chancery/hsmstore/device"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

// A mistake in the numbers is one of the settings, after which systemd does not start the server again.
func TestIncompleteNumbersForMLDSAAreRefused(t *testing.T) {
	for reason, numbers := range map[string]device.MLDSA{
		"are all needed":              {},
		"one value twice":             {Generate: 1, Sign: 2, ParameterSet: 3, Sets: []uint{1, 1, 2}},
		"sets needs the three values": {Generate: 1, Sign: 2, ParameterSet: 3, Sets: []uint{1, 2}},
	} {
		var c Config
		c.HSM.Members = []HSMConfig{{Name: "alpha", Replication: "native", MLDSA: &numbers}}

		_, err := c.HSMs()
		expect.Error(t, "Members", err, reason)
		expect.Equal(t, "the exit code", exit.Code(err), exit.Config)
	}
}
