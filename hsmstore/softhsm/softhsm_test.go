package softhsm_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/internal/scripttest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/softhsm"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestMain(m *testing.M) { scripttest.Main(m) }

func TestWriteConfigKeepsThePINsAndReportsEachFault(t *testing.T) {
	tier.Real(t)

	_, err := softhsm.WriteConfig(t.TempDir(), "../alpha")
	expect.Error(t, "a name with a path", err, "HSM name")

	dir := t.TempDir()
	readPIN := func() string {
		m, err := softhsm.WriteConfig(dir, "alpha")
		expect.ErrorIs(t, "WriteConfig", err, nil)
		pin, err := m.PIN()
		expect.ErrorIs(t, "reading the PIN", err, nil)
		return pin
	}
	expect.Equal(t, "the PIN after a second call", readPIN(), readPIN())

	for file, reason := range map[string]string{"tokens": "creating the token directory", "pin": "setting up HSM alpha"} {
		path := filepath.Join(dir, "hsm", "alpha", file)
		expect.ErrorIs(t, "making a loop", errors.Join(os.Remove(path), os.Symlink(file, path)), nil)

		_, err = softhsm.WriteConfig(dir, "alpha")
		expect.Error(t, "WriteConfig without "+file, err, reason)

		expect.ErrorIs(t, "removing the loop", os.Remove(path), nil)
		readPIN()
	}
}

func TestInitTokenReportsAModuleThatDoesNotOpen(t *testing.T) {
	m := scripttest.Script{}.HSM(t)
	m.SOPIN = m.PIN

	expect.Error(t, "InitToken", softhsm.InitToken(t.Context(), m, "label"), scripttest.FailureOf(protocol.CmdOpen))
}
