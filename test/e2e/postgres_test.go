package e2e

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// A PostgreSQL that may lose a commit, or a role that may change the ledger, ends the start.
func TestPostgresRefused(t *testing.T) {
	t.Parallel()

	for setting, says := range map[string]string{"fsync=off": "fsync", "full_page_writes=off": "full_page_writes"} {
		t.Run(setting, func(t *testing.T) {
			s := site.NewOn(t, pgcluster.New(t, setting).Database())
			fail(s, 1, says, "reload")
		})
	}

	c := pgcluster.New(t)
	t.Run("superuser", func(t *testing.T) {
		s, url := site.New(t), c.Database()
		_, rest, _ := strings.Cut(url, "@")
		s.Overlay("database: postgres://postgres@" + rest + "\n")
		fail(s, 1, "superuser", "CREATE ROLE")
	})

	t.Run("encoding", func(t *testing.T) {
		url := c.Database()
		c.SQL("postgres", "CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0 LOCALE 'C'")
		fail(site.NewOn(t, url+"&dbname=latin"), 1, "its encoding is LATIN1", "ENCODING 'UTF8'")
	})

	t.Run("only a standby", func(t *testing.T) {
		url := c.Database()
		standby := c.Standby(t, false)
		url = strings.Replace(url, filepath.Dir(c.Socket()), filepath.Dir(standby.Socket()), 1)

		_, err := tables.Open(t.Context(), url)
		expect.Error(t, "Open", err, "no host in the URL accepts writes")
		expect.Equal(t, "whether a server waits", dbstore.IsTransient(err), true)
	})

	t.Run("no server", func(t *testing.T) {
		s := site.New(t)
		s.Overlay("database: postgres://nobody:s3cret@/chancery?host=/nonexistent\n")
		fail(s, 1, "database", "connect")
		out, _ := program.Run(t, nil, program.Chancery, "dev", "--dir", s.Dir, "--config", s.Args[1])
		if strings.Contains(out, "s3cret") {
			t.Errorf("the error shows the password: %s", out)
		}
	})

	t.Run("the role can only add", func(t *testing.T) {
		url := c.Database()
		db, err := tables.Open(context.Background(), url)
		if err != nil {
			t.Fatal(err)
		}

		db.Close()
		name, _, _ := strings.Cut(strings.TrimPrefix(url, "postgres://"), "@")
		for _, table := range []string{"ledger_leaf", "ledger_tile"} {
			if got := c.SQL(name, "SELECT has_table_privilege('"+name+"', '"+table+"', 'INSERT'), has_table_privilege('"+name+"', '"+table+
				"', 'UPDATE'), has_table_privilege('"+name+"', '"+table+"', 'DELETE')"); strings.TrimSpace(got) != "t|f|f" {
				t.Errorf("rights on %s: %s, want INSERT alone", table, got)
			}
		}

		// Taken back by the owner, the next start refuses.
		c.SQL(name, "GRANT DELETE ON ledger_leaf TO "+name)
		if _, err := tables.Open(context.Background(), url); err == nil || !strings.Contains(err.Error(), "REVOKE") {
			t.Errorf("opening with the right to delete: %v", err)
		}
	})
}
