// Package cloudhsm builds a PKCS#11 module that refuses what AWS CloudHSM refuses, over SoftHSM. module.c says
// from which documents.
package cloudhsm

import (
	_ "embed"
	"testing"

	"chancery/test/fake/hsmfault"
)

//go:embed module.c
var source []byte

// Build compiles the module and returns its path. Its tokens are SoftHSM's (SOFTHSM2_CONF); a PIN is
// written NAME:PIN. Tests are skipped where there is no gcc.
func Build(t testing.TB) string {
	t.Helper()
	return hsmfault.Compile(t, "cloudhsm", source)
}
