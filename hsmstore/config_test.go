package hsmstore_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/hsmstore/hsmconfig"
)

// A PIN file that others can read or replace is refused; one that systemd made for this process is accepted, although its
// mode shows group permissions.
func TestSecretFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pin")
	if err := os.WriteFile(path, []byte("1234\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if pin, err := hsmconfig.FileSecret(path)(); pin != "1234" || err != nil {
		t.Errorf("got %q, %v", pin, err)
	}

	if err := os.Chmod(path, 0o440); err != nil {
		t.Fatal(err)
	}
	if _, err := hsmconfig.FileSecret(path)(); err == nil || !strings.Contains(err.Error(), "mode 0440") {
		t.Errorf("a file that the group can read: %v", err)
	}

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
	if _, err := hsmconfig.FileSecret(path)(); err == nil || !strings.Contains(err.Error(), "belongs to nobody") {
		t.Errorf("a file of another user: %v", err)
	}
}
