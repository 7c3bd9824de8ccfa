package keys_test

import (
	"strings"
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	. "chancery/test/kit/consoletest"
)

func TestVersionsOfAnEncryptionKey(t *testing.T) {
	f := Filled(t)
	for _, name := range []string{"orders", "orders.v2"} {
		k := f.Keys[0]
		k.Name, k.Purpose, k.State = name, audit.PurposeSealing, hsmstore.KeyUsable
		f.Keys = append(f.Keys, k)
	}
	v := f.SignedIn(t)
	if page := Has(t, v.Get("/console/keys/orders"), 200, "Retired", "/console/sealing/orders"); strings.Contains(page, "/disable") {
		t.Error("the page of a retired version offers to stop the key")
	}
	Has(t, v.Get("/console/keys/orders.v2"), 200, "/console/keys/orders.v2/disable")
	Has(t, v.Get("/console/policies/sealing/orders/edit?oldest_version=2"), 200, `name="f.oldest_version" value="2"`, "there is no key")
}
