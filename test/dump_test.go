package test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/test/kit/pgcluster"
)

// The manual's backup of PostgreSQL: a dump beside the running server, put back after the database is lost. The officers have
// the CA continue, and what was issued since the dump is revoked.
func TestDumpIsPutBack(t *testing.T) {
	t.Parallel()
	c := pgcluster.New(t)
	s := newSiteOn(t, c.Database())
	s.start()
	client, token := s.client(), s.token()
	issue := func(name string) string {
		t.Helper()
		one, err := s.issue(client, token, name)
		if err != nil {
			t.Fatal(err)
		}
		return one.Serial
	}
	kept := issue("kept.example.lab")
	dump := filepath.Join(t.TempDir(), "chancery.dump")
	c.Dump(s.dbURL, dump)
	lost := issue("lost.example.lab")
	s.stop()
	c.Restore(s.dbURL, dump)
	s.fail(7, "it was rolled back", "chancery audit recover")

	request := filepath.Join(t.TempDir(), "request.json")
	s.command(0, "audit", "recover", "--config", s.overlayFile, "--request", request, "--reason", "the disk died")
	for _, officer := range []string{"officer-1", "officer-2"} {
		if out, code := run(t, nil, chancery, "approve", "sign", "--file", request, "--officer", officer,
			"--key", filepath.Join(s.dir, "officers", officer+".pem")); code != 0 {
			t.Fatalf("%d: %s", code, out)
		}
	}
	s.command(0, "audit", "recover", "--config", s.overlayFile, "--warrant", request)
	s.start()
	client = s.client()
	s.awaitRevoked(lost)
	if s.onCRL("issuing", kept) {
		t.Error("a certificate that the dump has is revoked")
	}
	issue("after.example.lab")
	s.auditVerify()
}

// BenchmarkDump is what a backup of the database costs, and putting it back.
func BenchmarkDump(b *testing.B) {
	c := pgcluster.New(b)
	s := newSiteOn(b, c.Database())
	s.start()
	client, token := s.client(), s.token()
	s.measure(b, 32, func(i int) error {
		csr, err := newCSR(fmt.Sprintf("host%d.example.lab", i))
		if err != nil {
			return err
		}
		_, err = s.api(client, token, "POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server"}, nil)
		return err
	})
	dump := filepath.Join(b.TempDir(), "chancery.dump")
	at := time.Now()
	c.Dump(s.dbURL, dump)
	b.ReportMetric(time.Since(at).Seconds()/float64(b.N)*1e5, "dump-s/100k")
	st, err := os.Stat(dump)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(st.Size())/float64(b.N), "dump-B/op")
	s.stop()
	at = time.Now()
	c.Restore(s.dbURL, dump)
	b.ReportMetric(time.Since(at).Seconds()/float64(b.N)*1e5, "restore-s/100k")
}
