package e2e

import (
	"database/sql"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// newOfficer makes a CLI key beside those of the officers of dev.
func newOfficer(s *site.Site, name string) (public string) {
	s.T.Helper()
	file := filepath.Join(s.Dir, "officers", name+".pem")
	if out, code := program.Run(s.T, nil, program.Chancery, "people", "new-key", name, "--out", file); code != 0 {
		s.T.Fatalf("people new-key: %d\n%s", code, out)
	}
	return file + ".pub"
}

// userLists returns the lines "roster …" of the signer's account.
func userLists(s *site.Site) (out []string) {
	s.T.Helper()

	files, err := filepath.Glob(filepath.Join(s.Dir, "journal", "hsm-signer.mandates"))
	if err != nil || len(files) == 0 {
		s.T.Fatalf("no accounts of ceremonies: %v", err)
	}

	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			s.T.Fatal(err)
		}

		known := ""
		for line := range strings.Lines(string(b)) {
			if r, ok := strings.CutPrefix(line, "roster "); ok {
				known += r
			}
		}

		out = append(out, known)
	}

	return out
}

// TestHSM11OfficersChange has an officer join and another leave. Every HSM member knows it at once, the one who left decides
// nothing any more, and no older database brings him back: neither one from which the change was taken, nor an old backup.
func TestHSM11OfficersChange(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	c := site.CommandLine{T: t, S: s}
	ask := func(args ...string) (id string) {
		t.Helper()
		var asked struct{ ID string }
		if err := json.Unmarshal([]byte(site.LastObject(c.Run(5, append(args, "--json")...))), &asked); err != nil || asked.ID == "" {
			t.Fatalf("%s: no proposal: %v", strings.Join(args, " "), err)
		}
		return asked.ID
	}
	sign := func(want int, id, officer string) string {
		t.Helper()
		return c.Run(want, append([]string{"approve", "sign", id}, c.Officer(officer)...)...)
	}
	becomes := func(id, want string) (reason string) {
		t.Helper()

		var shown struct{ State, Reason string }
		await.Until(t, "the proposal is in the state that was asked for", func() bool {
			if _, err := s.API(s.Client(), s.Token(), "GET", "/api/v1/approvals/"+id, nil, &shown); err != nil {
				t.Fatal(err)
			}
			return shown.State == want || shown.State == "failed"
		})

		if shown.State != want {
			t.Fatalf("the request is %s, want %s: %s", shown.State, want, shown.Reason)
		}

		return shown.Reason
	}
	decided := func(id string, officers ...string) {
		t.Helper()
		for _, o := range officers {
			sign(0, id, o)
		}
		becomes(id, "done")
	}
	count := func(want int) {
		t.Helper()
		for _, known := range userLists(s) {
			if n := strings.Count(known, "\n"); n != want {
				t.Errorf("a member knows %d rosters, want %d", n, want)
			}
		}
	}

	var old string
	t.Step("an officer joins", func() {
		count(1)
		decided(ask("people", "add", "officer-3", "--public-key", newOfficer(s, "officer-3"), "--role", "crypto-officer"), "officer-1",
			"officer-2")
		count(2)
		old = filepath.Join(t.TempDir(), "old.db")
		s.Stop()
		site.CopyDatabase(t, filepath.Join(s.Dir, "chancery.db"), old)
		s.Start()
	})

	t.Step("the votes of an officer who left are void", func() {
		// officer-2 leaves; what he signed before is worth nothing after.
		waits := ask("key", "create", "one", "--purpose", "document", "--algorithm", "P-256")
		sign(0, waits, "officer-2")
		decided(ask("people", "remove", "officer-2"), "officer-1", "officer-3")
		count(3)
		becomes(waits, "cancelled")

		next := ask("key", "create", "two", "--purpose", "document", "--algorithm", "P-256")
		if out, code := program.Run(t, nil, program.Chancery,
			append([]string{"approve", "sign", next, "--dir", s.Dir}, c.Officer("officer-2")...)...); code == 0 {
			t.Errorf("ATTACK WORKED: who left approves: %s", out)
		}

		decided(next, "officer-3", "officer-1")
		s.AuditVerify()
		s.ExportVerify()
		s.Stop()
		s.AuditVerify()
	})

	var good string
	t.Step("tokens notice a roster that was put back", func() {
		// The newest change is taken from the database, and the server is made to believe that: the tokens know better.
		exec := func(statements ...string) {
			t.Helper()

			db, err := sql.Open("sqlite3", filepath.Join(s.Dir, "chancery.db"))
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()

			db.SetMaxOpenConns(1)
			for _, q := range statements {
				if _, err := db.Exec(q); err != nil {
					t.Fatal(err)
				}
			}
		}

		exec("CREATE TABLE kept AS SELECT * FROM roster_change WHERE version = 2", "DELETE FROM roster_change WHERE version = 2")
		adopted, code := program.Run(t, nil, program.Chancery, s.AdoptArgs()...)
		expect.Equal(t, "the exit code of audit adopt", code, 7)
		expect.Contains(t, "audit adopt", adopted, "the database does not contain the list of users")
		fail(s, 7, "older than those recorded for this token")
		c.Run(7, "audit", "verify")
		exec("INSERT INTO roster_change SELECT * FROM kept", "DROP TABLE kept", "PRAGMA wal_checkpoint(TRUNCATE)")
		s.AdoptRows()
		good = filepath.Join(t.TempDir(), "good.db")
		site.CopyDatabase(t, filepath.Join(s.Dir, "chancery.db"), good)
	})

	t.Step("earlier officers cannot recover an older database", func() {
		site.CopyDatabase(t, old, filepath.Join(s.Dir, "chancery.db"))
		request := filepath.Join(t.TempDir(), "request.json")
		c.Run(0, "recover", "audit-log-only", "--request", request, "--reason", "an old backup")
		if out, code := program.Run(t, nil, program.Chancery,
			append([]string{"approve", "sign", "--file", request}, c.Officer("officer-2")...)...); code != 4 {
			t.Errorf("ATTACK WORKED: who left signs the recovery: %s", out)
		}

		// Nor when the change is taken from the journal.
		if err := os.Remove(filepath.Join(s.Dir, "journal", "intents.decisions")); err != nil {
			t.Fatal(err)
		}
		if out := c.Run(7, "recover", "audit-log-only", "--request", request, "--reason", "an old backup"); !strings.Contains(out,
			"the officers changed in the lost entries") {
			t.Errorf("a recovery that loses a change of the officers does not say so:\n%s", out)
		}
		fail(s, 7, "it was rolled back")
	})

	t.Step("the right database continues", func() {
		site.CopyDatabase(t, good, filepath.Join(s.Dir, "chancery.db"))
		s.Start()
		decided(ask("key", "create", "three", "--purpose", "document", "--algorithm", "P-256"), "officer-1", "officer-3")
		count(3)
		s.AuditVerify()
	})
}
