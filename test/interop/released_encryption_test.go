package interop

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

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
	s.Command(0, "seal", s.TempFile("report.txt", reportText), "--key", "orders", "--context", "year=2026",
		"--token-file", s.TempFile("app.token", app.Token), "--out", filepath.Join(s.Dir, oldReport))
	s.Decided("sealing", "rotate", "orders")
	encrypt(2)
	s.Check(os.WriteFile(filepath.Join(s.Dir, oldCiphertexts), must1(json.Marshal(made)), 0o600))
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
	reader := s.Machine("later-reader", "opener")
	for _, ciphertext := range old.AWS {
		reader.Opens(ciphertext)
	}
	for _, ciphertext := range old.Vault {
		got := reader.Do("transit/decrypt/orders", members{"ciphertext": ciphertext})
		if got.Data["plaintext"] != base64.StdEncoding.EncodeToString(site.Plaintext) {
			s.T.Errorf("%s decrypts as %s", ciphertext, got.Raw)
		}
	}
	report := filepath.Join(s.T.TempDir(), "report.txt")
	s.Command(0, "open", filepath.Join(dir, oldReport), "--token-file", s.TempFile("reader.token", reader.Token), "--out", report)
	if got := string(must1(os.ReadFile(report))); got != reportText {
		s.T.Errorf("the file decrypts as %q", got)
	}
}
