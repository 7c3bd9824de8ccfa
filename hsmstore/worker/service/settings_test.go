package service

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/expect"
)

const someSettings = `public_url: https://ca.example
archive: {after: 1d, folder: /archive}
hsm:
  signer: /run/signer/socket
  members:
    - {name: alpha, uri: "pkcs11:token=ca%20alpha;serial=17?module-path=/lib/module.so", pin: "env:PIN"}
  backups:
    - {name: far, module: /lib/module.so, token: ca-far, pin: "env:PIN"}
`

func load(t testing.TB, text string) (*Settings, error) {
	t.Helper()

	folder := t.TempDir()
	file := filepath.Join(folder, "chancery.yaml")
	if err := errors.Join(os.Chmod(folder, 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	return Load(file)
}

func TestTokensComeFromTheSettings(t *testing.T) {
	for name, text := range map[string]string{
		"plain":                  someSettings,
		"with a BOM and CRLF":    "\ufeff" + strings.ReplaceAll(someSettings, "\n", "\r\n"),
		"with more for a server": someSettings + "listen: {https: \":443\"}\n",
	} {
		t.Run(name, func(t *testing.T) {
			s, err := load(t, text)
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "how long the parts of a journal stay", s.keepParts, 30*24*time.Hour)

			alpha, err := s.token("alpha", false)
			expect.ErrorIs(t, "the member", err, nil)
			address := []string{alpha.Module, alpha.TokenLabel, alpha.TokenSerial}
			expect.Equal(t, "where it is", address, []string{"/lib/module.so", "ca alpha", "17"})

			far, err := s.token("far", true)
			expect.ErrorIs(t, "the backup token", err, nil)
			expect.Equal(t, "its journal", far.JournalPath, "/var/lib/chancery-hsm/journals/hsm-backup-far.journal")

			_, err = s.token("far", false)
			expect.Error(t, "the backup token as a member", err, "has no HSM")
		})
	}
}

func TestSettingsOfAChildStartNoSeparateSigner(t *testing.T) {
	for _, line := range []string{"", "  signer: child\n"} {
		s, err := load(t, strings.Replace(someSettings, "  signer: /run/signer/socket\n", line, 1))
		check(t, err)
		expect.Equal(t, "the socket", s.Socket, "/var/lib/chancery-journal/signer.socket")
		expect.Error(t, "Check", s.Check(), "the server starts the signer itself")
	}
}

func TestAnOverlayReplacesTheHSMs(t *testing.T) {
	base := filepath.Join(t.TempDir(), "base.yaml")
	overlay := filepath.Join(t.TempDir(), "overlay.yaml")
	check(t, os.WriteFile(base, []byte("hsm: {export_ca_keys: true, members: [{name: alpha}, {name: beta}]}"), 0o600))
	check(t, os.WriteFile(overlay, []byte("hsm: {members: [{name: gamma}]}"), 0o600))

	s, err := Load(base, overlay)
	check(t, err)
	expect.Equal(t, "the number of HSMs", len(s.listed.HSM.Members), 1)
	expect.Equal(t, "export_ca_keys", s.exportCAKeys, true)
}

// Whatever the file says, a token's files are in the signer's folder.
func FuzzSettings(f *testing.F) {
	f.Add(someSettings)
	f.Add(strings.Replace(someSettings, "name: alpha", "name: ../alpha", 1))
	f.Fuzz(func(t *testing.T, text string) {
		s, err := load(t, text)
		if err != nil {
			return
		}

		for _, listed := range s.listed.HSM.Members {
			listed.Profile = "" // it would be any file of this machine
			if m, err := s.typed(listed, false); err == nil {
				expect.Equal(t, "the folder of the journal", filepath.Dir(m.JournalPath), s.Folder.Journals())
			}
		}
	})
}

func TestEachWrongSettingIsNamed(t *testing.T) {
	folder := t.TempDir()
	check(t, os.Chmod(folder, 0o700))
	good := strings.Replace(someSettings, "hsm:\n", "hsm:\n  signer_folder: "+folder+"\n", 1)

	for _, c := range []struct{ old, new, reason string }{
		{"", "", ""},
		{"hsm:", "hsm: [", "chancery.yaml: "},
		{"after: 1d", "after: soon", "archive.after: "},
		{folder, folder + "/missing", "hsm.signer_folder: "},
		{"token: ca-far", "token: ca-far, profile: " + folder + "/missing", "HSM far: profile: stat"},
		{"token: ca-far", "token: ca-far, role: other", `HSM far: role "other" is unknown`},
	} {
		s, err := load(t, strings.Replace(good, c.old, c.new, 1))
		if err == nil {
			err = s.Check()
		}
		expect.Outcome(t, c.new, err, c.reason)
		if err != nil {
			expect.Lacks(t, c.new, err.Error(), "has no hsm.signer")
		}
	}
}

func TestConfigurationMustBeAProtectedFile(t *testing.T) {
	s, err := load(t, someSettings)
	check(t, err)

	_, err = Load(filepath.Dir(s.files[0]))
	expect.Error(t, "Load of a folder", err, "is a directory")

	check(t, os.Chmod(s.files[0], 0o666))
	_, err = Load(s.files[0])
	expect.Error(t, "Load of a file that anyone can write", err, "can be written by others")
}
