package site

import (
	"os"
	"path/filepath"
	"strings"

	"chancery/test/kit/program"
)

// DatabaseSecret is what all nodes on PostgreSQL get. A server on SQLite makes its own.
const DatabaseSecret = "4f1d6c0b9a8e7d3c2b1a0f9e8d7c6b5a"

// SecretFile is where the node has its database secret.
func (s *Site) SecretFile() string { return filepath.Join(s.Dir, "journal", "intents.secret") }

// giveDatabaseSecret uses the file, because earlier releases would refuse the setting.
func (s *Site) giveDatabaseSecret() {
	s.T.Helper()

	_, err := os.Stat(s.SecretFile())
	if err == nil || s.WithoutSecret || strings.HasPrefix(s.DatabaseURL, "sqlite:") {
		return
	}

	folder := filepath.Dir(s.SecretFile())
	if err := os.MkdirAll(folder, 0o700); err != nil {
		s.T.Fatal(err)
	}
	if err := os.WriteFile(s.SecretFile(), []byte(DatabaseSecret+"\n"), 0o600); err != nil {
		s.T.Fatal(err)
	}
	program.Must(s.T, nil, "chown", "--reference", folder, s.SecretFile())
	program.Must(s.T, nil, "sync", s.SecretFile(), folder) // the test may cut the power
}

// AdoptRows has a stopped server believe what the test has written to its database.
func (s *Site) AdoptRows() {
	s.T.Helper()
	program.Must(s.T, nil, program.Chancery, "audit", "adopt", "--dir", s.Dir, "--config", s.OverlayFile,
		"--reason", "a test has changed rows")
}
