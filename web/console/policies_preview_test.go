package console_test

import (
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestAProfileWithoutDNSNamesOpensWithAHint(t *testing.T) {
	v := Filled(t).SignedIn(t)
	Lacks(t, Has(t, v.Get("/console/policies/profile/attested-device/edit"), 200, `id="needs-test"`), `id="refused"`, `id="until"`)
	Lacks(t, Has(t, v.Get("/console/policies/profile/mtls/edit"), 200, "www.example.internal", `id="until"`), `id="needs-test"`)
}
