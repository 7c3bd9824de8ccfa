package hsmconfig_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/device"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestValidateChecksTheNameAndTheSessions(t *testing.T) {
	m := hsmconfig.HSM{Name: "a", Module: "/a.so", TokenLabel: "a", PIN: hsmconfig.FileSecret("/pin"), JournalPath: "/journal"}
	withSessions := func(n int) error {
		m.Sessions = n
		return m.Validate()
	}
	expect.Boundary(t, "the fewest sessions", 0, -1, withSessions)
	expect.Boundary(t, "the most sessions", 1024, 1025, withSessions)

	m.Name = "../a"
	expect.Error(t, "Validate", withSessions(0), "must be 1 to 63")
}

func TestEachWrongSettingIsNamed(t *testing.T) {
	type settings = hsmconfig.Settings
	folder := t.TempDir()
	malformed := filepath.Join(folder, "malformed")
	expect.ErrorIs(t, "writing a profile", os.WriteFile(malformed, []byte("{"), 0o600), nil)

	for name, c := range map[string]struct {
		change func(*settings)
		reason string
	}{
		"unchanged":          {func(*settings) {}, ""},
		"missing profile":    {func(s *settings) { s.Profile = filepath.Join(folder, "missing") }, "no such file"},
		"malformed profile":  {func(s *settings) { s.Profile = malformed }, "profile: " + malformed},
		"ML-DSA with copies": {func(s *settings) { s.MLDSA = &device.MLDSA{} }, "mldsa needs replication: native"},
		"ML-DSA without numbers": {func(s *settings) {
			s.MLDSA = &device.MLDSA{}
			s.Replication = "native"
		}, "HSM a: mldsa: "},
		"URI with a control character": {func(s *settings) { s.URI = "pkcs11:token=\n" }, "not a PKCS#11 URI"},
		"URI with a wrong escape":      {func(s *settings) { s.URI = "pkcs11:token=%zz" }, "not a PKCS#11 URI"},
		"PIN in the file":              {func(s *settings) { s.PIN = "1234" }, "pin: it must say where"},
		"SO PIN in the file":           {func(s *settings) { s.SOPIN = "1234" }, "so_pin: it must say where"},
	} {
		s := settings{Name: "a", Module: "/a.so", Token: "a", PIN: "env:PIN"}
		c.change(&s)
		_, err := s.HSM(hsmconfig.ServerCredentials)
		expect.Outcome(t, name, err, c.reason)
	}
}

func TestPINFileCountsOnceItExists(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pin")
	source := "file:" + path
	m := hsmconfig.HSM{PIN: hsmconfig.FileSecret(path)}

	_, _, err := m.ReadPIN(protocol.PINOfUser)
	expect.ErrorIs(t, "ReadPIN of a missing file", err, fs.ErrNotExist)
	expect.Equal(t, "Readable of a missing file", hsmconfig.ServerCredentials.Readable(source), false)
	expect.Equal(t, "whether its time is unknown", hsmconfig.ServerCredentials.Written(source).IsZero(), true)

	expect.ErrorIs(t, "writing the PIN", os.WriteFile(path, []byte("1234\r\n"), 0o600), nil)
	pin, _, err := m.ReadPIN(protocol.PINOfUser)
	expect.ErrorIs(t, "ReadPIN", err, nil)
	expect.Equal(t, "the PIN", pin, "1234")
	expect.Equal(t, "Readable", hsmconfig.ServerCredentials.Readable(source), true)
}
