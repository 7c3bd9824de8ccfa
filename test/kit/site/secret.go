package site

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	"chancery/test/kit/program"
)

// DatabaseSecret is what all nodes on PostgreSQL get, so that none needs a copy from the first.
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
	program.Must(s.T, nil, program.Chancery, s.AdoptArgs()...)
}

// AdoptArgs returns the command line of [Site.AdoptRows].
func (s *Site) AdoptArgs() []string {
	return []string{"audit", "adopt", "--dir", s.Dir, "--config", s.OverlayFile, "--reason", "a test has changed rows", "--accept-loss"}
}

// OpenAsNode opens a database with its secret, so that what the test writes counts. The caller closes it.
func OpenAsNode(t testing.TB, database, secretFile string) *tables.Store {
	t.Helper()

	db := must1(tables.Open(context.Background(), database))
	secret := bytes.TrimSpace(must1(os.ReadFile(secretFile)))
	if err := db.Protect(context.Background(), dbstore.Protection{Secret: secret}); err != nil {
		t.Fatal(err)
	}
	return db
}

// OpenAsNode is [OpenAsNode] for the site's database.
func (s *Site) OpenAsNode() *tables.Store { return OpenAsNode(s.T, s.DatabaseURL, s.SecretFile()) }

// SQLAsNode changes a protected table as a node would. While the server runs, the table must be one that it has no cache of.
func (s *Site) SQLAsNode(statement string, args ...any) {
	s.T.Helper()

	db := s.OpenAsNode()
	defer db.Close()
	err := db.Update(context.Background(), func(tx audit.Tx) error {
		if _, err := tx.Head(); err != nil {
			return err
		}
		return tx.(*dbstore.Tx).Put(statement, args...)
	})
	if err != nil {
		s.T.Fatal(err)
	}
	if s.Cmd == nil || db.Shared() {
		return
	}

	// A server on SQLite expects no other node. It sees the change when it writes, and loads it when it reads.
	client := s.Client()
	defer client.CloseIdleConnections()
	await.Until(s.T, "the server has loaded the change", func() bool {
		s.Get(client, "/readyz")
		_, _ = s.API(client, s.Token(), "GET", "/api/v1/machines", nil, nil) // only its read matters
		marked := must1(protection.ReadMark(filepath.Join(s.Dir, "journal", "intents.mark")))
		return marked.MayFollow(db.Protection().Position)
	})
}
