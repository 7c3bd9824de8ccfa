package e2e

import (
	"path/filepath"
	"testing"

	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// The manual's backup of PostgreSQL: a dump beside the running server, put back after the database is lost. The officers have
// the CA continue, and what was issued since the dump is revoked.
func TestDumpIsPutBack(t *testing.T) {
	t.Parallel()
	c := pgcluster.New(t)
	s := site.NewOn(t, c.Database())
	s.Start()
	client, token := s.Client(), s.Token()
	issue := func(name string) string {
		t.Helper()
		one, err := s.Issue(client, token, name)
		if err != nil {
			t.Fatal(err)
		}
		return one.Serial
	}
	kept := issue("kept.example.lab")
	dump := filepath.Join(t.TempDir(), "chancery.dump")
	c.Dump(s.DatabaseURL, dump)
	lost := issue("lost.example.lab")
	s.Stop()
	c.Restore(s.DatabaseURL, dump)
	fail(s, 7, "it was rolled back", "chancery recover")

	request := filepath.Join(t.TempDir(), "request.json")
	s.Command(0, "recover", "audit-log-only", "--config", s.OverlayFile, "--request", request, "--reason", "the disk died")
	for _, officer := range []string{"officer-1", "officer-2"} {
		if out, code := program.Run(t, nil, program.Chancery, "approve", "sign", "--file", request, "--officer", officer,
			"--officer-key", filepath.Join(s.Dir, "officers", officer+".pem")); code != 0 {
			t.Fatalf("approve sign exits with %d, want 0: %s", code, out)
		}
	}
	s.Command(0, "recover", "audit-log-only", "--config", s.OverlayFile, "--warrant", request)
	s.Start()
	client = s.Client()
	s.AwaitRevoked(lost)
	if s.OnCRL("issuing", kept) {
		t.Error("a certificate that the dump has is revoked")
	}
	issue("after.example.lab")
	s.ExpectProtected()
	s.AuditVerify()
}
