package admin_test

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"chancery/admin"
	"chancery/test/kit/expect"
)

func TestUnusableKeyFileIsRefusedWithItsCause(t *testing.T) {
	folder := t.TempDir()
	expect.ErrorIs(t, "Chmod", os.Chmod(folder, 0o700), nil)
	expect.Error(t, "a folder", errorOf(admin.LoadOfficerKey("ada", folder)), "reading the key of officer ada")

	path := filepath.Join(folder, "ada.key")
	for blockType, reason := range map[string]string{"CERTIFICATE": "is not an officer's key", "PRIVATE KEY": "asn1"} {
		expect.ErrorIs(t, "WriteFile", os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: []byte{1}}), 0o600), nil)
		expect.Error(t, "a damaged "+blockType, errorOf(admin.LoadOfficerKey("ada", path)), reason)
	}

	err := must(admin.NewOfficerKey("bob")).Save(filepath.Join(path, "bob.key"))
	expect.Error(t, "Save below a file", err, "creating the officers' folder")
}
