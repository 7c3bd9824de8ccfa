package hsmconfig_test

import (
	"testing"

	"chancery/hsmstore/hsmconfig"
	"chancery/test/kit/expect"
)

func TestSlotInAURIIsRefused(t *testing.T) {
	for attribute, refusal := range map[string]string{
		";serial=1":           "",
		";slot-id=0":          "uri has slot-id",
		"?slot-id=3":          "uri has slot-id",
		";slot-description=a": "uri has slot-description",
	} {
		settings := hsmconfig.Settings{Name: "a", PIN: "env:PIN", URI: "pkcs11:module-path=/a.so;token=a" + attribute}
		_, err := settings.HSM(hsmconfig.ServerCredentials)
		expect.Outcome(t, settings.URI, err, refusal)
	}
}
