package hsmstore_test

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/hsmconfig"
	"chancery/test/kit/expect"
)

// A PIN file that others can read or replace is refused; one that systemd made for this process is accepted, although its
// mode shows group permissions.
func TestSecretFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pin")
	if err := os.WriteFile(path, []byte("1234\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if pin, err := hsmconfig.FileSecret(path)(); pin != "1234" || err != nil {
		t.Errorf("FileSecret = %q, %v; want 1234", pin, err)
	}

	if err := os.Chmod(path, 0o440); err != nil {
		t.Fatal(err)
	}
	_, err := hsmconfig.FileSecret(path)()
	expect.Error(t, "a file that the group can read", err, "mode 0440")

	if pin, err := hsmconfig.CredentialSecret(path)(); pin != "1234" || err != nil {
		t.Errorf("a credential with mode 0440: got %q, %v", pin, err)
	}
	if os.Geteuid() != 0 {
		return // only root can read the files of others
	}

	if err := os.Chmod(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(path, 65534, 65534); err != nil {
		t.Fatal(err)
	}
	_, err = hsmconfig.FileSecret(path)()
	expect.Error(t, "a file of another user", err, "belongs to nobody")
}
