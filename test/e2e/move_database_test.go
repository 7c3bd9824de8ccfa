package e2e

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/internal/certfile"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// A CA that has used every feature moves from SQLite to PostgreSQL, in spite of two crashes.
func TestMoveDatabase(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	c := newExposedCA(newFullCA(t, site.NewOnDevices(whole), ""))
	cluster := pgcluster.New(whole)
	target := cluster.Database()

	move := func(want int, failpoint, to string) string {
		t.Helper()
		out, code := program.Run(t, []string{"CHANCERY_FAILPOINT=" + failpoint}, c.Bin, "config", "move-database", to, "--config", c.Config)
		if code != want {
			t.Fatalf("config move-database exits with %d, want %d:\n%s", code, want, out)
		}
		return out
	}
	backups := func() int { return len(must1(filepath.Glob(filepath.Join(c.Dir, "backups", "*", "set.json")))) }

	t.Step("a running or damaged CA is not moved", func() {
		c.expectStart()
		expect.Contains(t, "beside a server", move(1, "", target), "stop the server first")
		c.front.Stop()

		c.tamper(deleting, "revocation")
		move(7, "", target)
		c.reset()
	})

	t.Step("after a crash, the old file is not served", func() {
		move(-1, "move-database-marked:1", target)
		move(-1, "move-database-copied:1", target)

		out, code := program.Run(t, nil, c.Bin, "serve", "--config", c.Config)
		expect.Equal(t, "the exit code of serve", code, 3)
		expect.Contains(t, "serve", out, "was moved to PostgreSQL")
	})

	t.Step("the repeated command finishes, and every row has arrived", func() {
		old := c.S.ReadFile(c.Config)
		expect.Contains(t, "the move", move(0, "", target), "names the new database")
		expect.Contains(t, "another repetition", move(0, "", target), "already uses this database")
		expectSameRows(t, rawdb.Read(t, target), c.after)

		// Without the marker, the copy is no longer known to be current.
		marker := strings.TrimPrefix(c.Database, "sqlite:") + ".moved"
		c.check(os.Remove(marker))
		out, _ := program.Run(t, nil, c.Bin, "config", "move-database", target, "--config", c.Write("old.yaml", old))
		expect.Contains(t, "a move into a used database", out, "is not empty")
	})

	t.Step("the CA serves as before, and writes a new backup", func() {
		before := backups()
		c.Database = target
		c.expectStart()
		c.expectRefusals()
		c.expectService()
		await.Until(t, "there is a new backup", func() bool { return backups() > before })

		c.front.Stop()
		program.Must(t, nil, c.Bin, "audit", "verify", "--config", c.Config)
	})
}

// expectSameRows compares the tables of a SQLite database with their copies, apart from what each database keeps for itself.
func expectSameRows(t testing.TB, got, want rawdb.Dump) {
	rowsOf := func(table rawdb.Table, like rawdb.Table) (rows []string) {
		for _, row := range table.Rows {
			var text string
			for _, column := range like.Columns {
				text += fmt.Sprintf("%v|", row[table.Index(column.Name())])
			}
			rows = append(rows, text)
		}
		slices.Sort(rows)
		return rows
	}

	for name, table := range want {
		isOwn := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		if slices.ContainsFunc([]string{"goose_", "sqlite_", "inventory_text", "inventory_mark", "redo_"}, isOwn) {
			continue
		}
		if copied, ok := got[name]; !ok || !slices.Equal(rowsOf(copied, table), rowsOf(table, table)) {
			t.Errorf("table %s differs: it has %d rows, want %d", name, len(copied.Rows), len(table.Rows))
		}
	}
}

func TestMovedDatabaseKeepsItsArchiveAndTakesASecondNode(t *testing.T) {
	t.Parallel()
	a := newArchiving(t, "")
	chain := must1(a.http01.Chain(a.AcmeClient(), "jane.localhost", &x509.CertificateRequest{DNSNames: []string{"jane.localhost"}}))
	ordered := a.TempFile("ordered.pem", string(certfile.PEM(chain[0])))
	issued := must1(a.Issue(a.Client(), a.Token(), "before.example.lab"))
	a.archiveAll(a.app())
	a.Stop()

	a.DatabaseURL = pgcluster.New(t).Database()
	a.local(0, "config", "move-database", a.DatabaseURL)
	a.Start()
	expect.Contains(t, "an archived order", a.local(0, "audit", "why", ordered), "jane.localhost")
	a.archiveAll(a.app())

	second := a.AnotherNode("second")
	a.configure(second)
	a.Check(os.Mkdir(filepath.Dir(second.SecretFile()), 0o700))
	site.CopyFile(t, a.SecretFile(), second.SecretFile())
	second.Start()

	expect.Contains(t, "a search on the second node", second.Command(0, "cert", "list", "before.example"), issued.Serial)
	second.Command(0, "cert", "revoke", issued.Serial)
	a.AwaitRevoked(issued.Serial)
	a.local(0, "audit", "verify")
}

func TestSQLiteBackupIsRecoveredIntoPostgres(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	b := newBackedUp(t, "", 1, toFolder(t.TempDir()))
	b.happen(b.responder, b.listedAndGood)
	b.Command(0, "backup")
	b.awaitFollowed()
	b.Kill()
	b.remove(b.KMS, "chancery.db*")

	b.DatabaseURL = pgcluster.New(t).Database()
	b.Check(os.WriteFile(b.OverlayFile, []byte(b.ReadFile(b.OverlayFile)+"database: "+b.DatabaseURL+"\n"), 0o600))
	b.plan()
	b.signFile(b.request)
	b.carryOut(0)
	b.Start()
	b.holds(b.KMS)
	b.ExpectProtected()
}
