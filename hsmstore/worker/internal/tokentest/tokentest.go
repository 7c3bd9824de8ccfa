// Package tokentest opens a SoftHSM token in the test's own process, for tests of the code that runs inside a worker.
package tokentest

import (
	"strings"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/softhsm"
)

// The token's label, and the PIN of both its user and its security officer.
const (
	Label = "test"
	PIN   = "12345678"
)

// New creates an empty token, and returns a session in which its user is logged in. The test must not be parallel, because
// SoftHSM is configured through the environment.
func New(t *testing.T) (*pkcs11.Ctx, pkcs11.SessionHandle) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	cfg, err := softhsm.WriteConfig(t.TempDir(), Label)
	check(err)
	variable, value, _ := strings.Cut(cfg.Env[0], "=")
	t.Setenv(variable, value)

	module := pkcs11.New(cfg.Module)
	check(module.Initialize())
	t.Cleanup(func() {
		check(module.Finalize())
		module.Destroy()
	})

	slots, err := module.GetSlotList(true)
	check(err)
	check(module.InitToken(slots[0], PIN, Label))

	session, err := module.OpenSession(slots[0], pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
	check(err)
	check(module.Login(session, pkcs11.CKU_SO, PIN))
	check(module.InitPIN(session, PIN))
	check(module.Logout(session))
	check(module.Login(session, pkcs11.CKU_USER, PIN))
	return module, session
}
