package test

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// What a release has encrypted with the key orders, in the folder of its CA. Release f5f3348 had no encryption.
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
func (s *kmsSite) encryptsInTwoVersions() {
	s.t.Helper()
	s.generate("orders", "sealing", "HMAC-256")
	app := s.machine("app", "sealer", "opener")
	var made ciphertexts
	encrypt := func(version uint16) {
		made.AWS = append(made.AWS, app.seals(version))
		answer := app.do("transit/encrypt/orders", members{"plaintext": kmsSecret})
		made.Vault = append(made.Vault, answer.Data["ciphertext"].(string))
	}
	encrypt(1)
	s.command(0, "seal", s.file("report.txt", reportText), "--key", "orders", "--context", "year=2026",
		"--token-file", s.file("app.token", app.token), "--out", filepath.Join(s.dir, oldReport))
	s.decided("sealing", "rotate", "orders")
	encrypt(2)
	s.check(os.WriteFile(filepath.Join(s.dir, oldCiphertexts), must1(json.Marshal(made)), 0o600))
}

// decryptsOld decrypts what a release left in a folder, with a new credential: that of the release has expired.
func (s *kmsSite) decryptsOld(dir string) {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, oldCiphertexts))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	s.check(err)
	var old ciphertexts
	s.check(json.Unmarshal(text, &old))
	if len(old.AWS) != 2 || len(old.Vault) != 2 {
		s.t.Fatalf("want a ciphertext of each version and API: %s", text)
	}
	reader := s.machine("later-reader", "opener")
	for _, ciphertext := range old.AWS {
		reader.opens(ciphertext)
	}
	for _, ciphertext := range old.Vault {
		got := reader.do("transit/decrypt/orders", members{"ciphertext": ciphertext})
		if got.Data["plaintext"] != base64.StdEncoding.EncodeToString(kmsSecret) {
			s.t.Errorf("%s decrypts as %s", ciphertext, got.raw)
		}
	}
	report := filepath.Join(s.t.TempDir(), "report.txt")
	s.command(0, "open", filepath.Join(dir, oldReport), "--token-file", s.file("reader.token", reader.token), "--out", report)
	if got := string(must1(os.ReadFile(report))); got != reportText {
		s.t.Errorf("the file decrypts as %q", got)
	}
}
