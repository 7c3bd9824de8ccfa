package site

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	"chancery/test/kit/program"
)

// DatabaseFile returns the path of the SQLite database.
func (s *Site) DatabaseFile() string {
	if s.Signer != nil {
		return filepath.Join(s.Dir, "database", "chancery.db")
	}
	return filepath.Join(s.Dir, "chancery.db")
}

// SQL writes directly to the database of a stopped server.
func (s *Site) SQL(query string, args ...any) {
	s.T.Helper()
	db, err := sql.Open("sqlite3", s.DatabaseFile()+"?_busy_timeout=300000")
	if err != nil {
		s.T.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(query, args...); err != nil {
		s.T.Fatal(err)
	}
}

// ExportVerify has the other implementation check what audit verify has checked. Evidence must verify too, whatever the test has done.
func (s *Site) ExportVerify() program.Verdict {
	s.T.Helper()
	dir := filepath.Join(s.T.TempDir(), "export")
	program.Must(s.T, nil, program.Chancery, "audit", "export", "--dir", s.Dir, "--config", s.OverlayFile, "--out", dir)

	evidence := dir + ".zip"
	program.Must(s.T, nil, program.Chancery, "audit", "evidence", "--dir", s.Dir, "--config", s.OverlayFile,
		"--from", "1970-01-01", "--to", "9999-01-01", "--out", evidence)
	program.VerifyExport(s.T, 0, append(slices.Clone(s.AuditorArgs), evidence)...)

	return program.VerifyExport(s.T, 0, append(append([]string{"--signatures"}, s.AuditorArgs...), dir)...)
}

func MustUint(t testing.TB, text string) (n uint64) {
	t.Helper()
	if _, err := fmt.Sscan(text, &n); err != nil {
		t.Fatal(err)
	}
	return n
}

// SignedHead returns the newest checkpoint as the server publishes it.
func (s *Site) SignedHead() string {
	s.T.Helper()

	r, err := s.Client().Get(s.URL("/ledger/checkpoint"))
	if err != nil {
		s.T.Fatal(err)
	}
	defer r.Body.Close()

	b, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		s.T.Fatalf("GET /ledger/checkpoint = %d, %v; want 200", r.StatusCode, err)
	}

	return string(b)
}

// AuditVerify runs chancery audit verify, and chancery-verify on an export, and returns
// the report of the first.
func (s *Site) AuditVerify() integrity.Report {
	s.T.Helper()

	out, code := program.Run(s.T, nil, program.Chancery, "audit", "verify", "--json", "--dir", s.Dir, "--config", s.OverlayFile)
	var rep integrity.Report
	if code != 0 {
		s.T.Fatalf("audit verify: exit code %d\n%s", code, out)
	}
	if err := json.Unmarshal([]byte(out), &rep); err != nil {
		s.T.Fatalf("audit verify: %v\n%s", err, out)
	}

	s.ExportVerify()
	return rep
}

// ExpectProtected checks that the node's secret protects the database, and that no table is damaged.
func (s *Site) ExpectProtected() {
	s.T.Helper()
	expectProtected(s.T, program.Chancery, "--dir", s.Dir, "--config", s.OverlayFile)
}

func expectProtected(t testing.TB, chancery string, node ...string) {
	t.Helper()

	out := program.Must(t, nil, chancery, append([]string{"audit", "verify", "--json"}, node...)...)
	var report struct {
		TablesChecked bool `json:"tables_checked"`
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatalf("audit verify: %v\n%s", err, out)
	}
	if !report.TablesChecked {
		t.Error("audit verify has not checked the tables, want a protected database")
	}
}

// Settled is auditVerify at a moment when no intent is open. A running server signs CRLs and proves its keys at any time.
func (s *Site) Settled() (rep integrity.Report) {
	s.T.Helper()
	await.Until(s.T, "no intent is open", func() bool { rep = s.AuditVerify(); return rep.Open == 0 })
	return rep
}

// OpenIntents returns those of the node that chancery dev makes.
func (s *Site) OpenIntents() []audit.StoredLeaf {
	s.T.Helper()
	db := s.Database()
	defer db.Close() // hundreds of calls would use up PostgreSQL's connections
	open, err := db.OpenIntents(context.Background(), "dev")
	if err != nil {
		s.T.Fatal(err)
	}
	return open
}

// CheckReconciled expects that the server's start has closed all earlier intents.
func (s *Site) CheckReconciled() {
	s.T.Helper()
	for _, o := range s.OpenIntents() {
		if leaf, err := audit.DecodeLeaf(o.Bytes); err != nil || leaf.Time.Before(s.launched) {
			s.T.Errorf("intent %d is still open after the start (%v)", o.Index, err)
		}
	}
}

// AwaitCheckpoint waits until a checkpoint covers all entries so far. An export waits only a few seconds for that.
func (s *Site) AwaitCheckpoint() {
	s.T.Helper()
	db := s.Database()
	defer db.Close()
	head := must1(db.Head(context.Background()))
	await.Until(s.T, "a checkpoint covers the ledger", func() bool {
		return MustUint(s.T, strings.Split(s.SignedHead(), "\n")[1]) >= head.Size
	})
}

// Database opens one moment of the database, beside a running server too.
func (s *Site) Database() *tables.Store {
	s.T.Helper()
	db, err := tables.OpenSnapshot(context.Background(), s.DatabaseURL)
	if err != nil {
		s.T.Fatal(err)
	}
	s.T.Cleanup(func() { db.Close() })
	return db
}
