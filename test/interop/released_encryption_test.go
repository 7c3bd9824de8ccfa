package interop

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"chancery/test/kit/site"
)

// What a release has encrypted with the key orders, in the folder of its CA. Release 0.1.0 had no encryption.
const (
	oldCiphertexts = "ciphertexts.json"
	oldReport      = "report.txt.sealed" // made with version 1
	reportText     = "the figures of the year"
)

// ciphertexts are those of kmsSecret, one for each version of the key.
type ciphertexts struct {
	AWS   [][]byte // with kmsContext
	Vault []string

	// From 0.3.0 on there are tenant keys.
	Tenant         []string // of each version of tenant-kept
	DisabledTenant string   // of tenant-stopped
}

// encryptsInTwoVersions generates an encryption key, rotates it, and leaves what both versions encrypted in the folder.
func encryptsInTwoVersions(s *site.KMS) {
	s.T.Helper()

	s.Generate("orders", "sealing", "HMAC-256")
	app := s.Machine("app", "sealer", "opener")
	var made ciphertexts
	encrypt := func(version uint16) {
		made.AWS = append(made.AWS, app.Seals(version))
		answer := app.Do("transit/encrypt/orders", members{"plaintext": site.Plaintext})
		made.Vault = append(made.Vault, answer.Data["ciphertext"].(string))
	}

	encrypt(1)
	s.Command(0, "encrypt", s.TempFile("report.txt", reportText), "--key", "orders", "--encryption-context", "year=2026",
		"--token-file", s.TempFile("app.token", app.Token), "--out", filepath.Join(s.Dir, oldReport))
	s.Decided("key", "rotate", "orders")
	encrypt(2)
	encryptsForTenants(s, app, &made)
	s.Check(os.WriteFile(filepath.Join(s.Dir, oldCiphertexts), must1(json.Marshal(made)), 0o600))
}

// encryptsForTenants approves a family with two tenant keys, of which it rotates one and disables the other.
func encryptsForTenants(s *site.KMS, app site.KMSClient, made *ciphertexts) {
	s.T.Helper()
	s.Generate("customers", "sealing", "HMAC-256")
	s.PutInForce(map[string]string{"sealing/customers": `{"vendor_backup": true, "family": {"names": ["tenant-*"], "creators": ["*"]}}`})
	encrypt := func(tenant string) string {
		return app.Do("transit/encrypt/"+tenant, members{"plaintext": site.Plaintext}).Data["ciphertext"].(string)
	}

	made.Tenant = append(made.Tenant, encrypt("tenant-kept"))
	s.Command(0, "encryption", "tenant", "rotate", "tenant-kept")
	made.Tenant = append(made.Tenant, encrypt("tenant-kept"))

	made.DisabledTenant = encrypt("tenant-stopped")
	s.Command(0, "encryption", "tenant", "disable", "tenant-stopped", "--reason", "unpaid")
}

// decryptsOld decrypts what a release left in a folder, with a new credential: that of the release has expired.
func decryptsOld(s *site.KMS, dir string) {
	s.T.Helper()

	text, err := os.ReadFile(filepath.Join(dir, oldCiphertexts))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	s.Check(err)

	var old ciphertexts
	s.Check(json.Unmarshal(text, &old))
	if len(old.AWS) != 2 || len(old.Vault) != 2 {
		s.T.Fatalf("want a ciphertext of each version and API: %s", text)
	}

	reader := s.Machine("reader-"+strings.ToLower(rand.Text()), "opener")
	for _, ciphertext := range old.AWS {
		reader.Opens(ciphertext)
	}

	for key, versions := range map[string][]string{"orders": old.Vault, "tenant-kept": old.Tenant} {
		for _, ciphertext := range versions {
			got := reader.Do("transit/decrypt/"+key, members{"ciphertext": ciphertext})
			if got.Data["plaintext"] != base64.StdEncoding.EncodeToString(site.Plaintext) {
				s.T.Errorf("%s decrypts as %s", ciphertext, got.Raw)
			}
		}
	}

	if old.DisabledTenant != "" {
		got, err := reader.Send("transit/decrypt/tenant-stopped", members{"ciphertext": old.DisabledTenant})
		if err == nil || !strings.Contains(got.Raw, "disabled") {
			s.T.Errorf("the disabled tenant key answers %s, want a refusal with \"disabled\"", got.Raw)
		}
	}

	report := filepath.Join(s.T.TempDir(), "report.txt")
	s.Command(0, "decrypt", filepath.Join(dir, oldReport), "--token-file", s.TempFile("reader.token", reader.Token), "--out", report)
	if got := string(must1(os.ReadFile(report))); got != reportText {
		s.T.Errorf("the file decrypts as %q", got)
	}
}
