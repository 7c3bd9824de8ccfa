package console_test

import (
	"testing"

	"chancery/hsmstore"
	. "chancery/test/kit/consoletest"
)

func TestDisablingNamesWhatStops(t *testing.T) {
	f := Busy(t)
	Has(t, f.As(t, "bob").Get("/console/keys/issuing/disable"), 200,
		"The issuer issuing signs no certificates", "profile tls-server", "No new CRL issuing.crl is signed")
}

func TestDestroyedKeyNamesItsBackups(t *testing.T) {
	f := Busy(t)
	for i := range f.Keys {
		f.Keys[i].State = hsmstore.KeyDestroyed
	}
	Has(t, f.As(t, "bob").Get("/console/keys/issuing"), 200, "can still be restored from:", "far")
}
