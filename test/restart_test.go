package test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
)

// PostgreSQL is restarted while certificates are issued, once as by hand and once it stays away for longer than a commit is
// waited for: requests fail while it is down, each with a problem that says when to retry, and afterwards all continues on
// its own. Nothing is there twice.
func TestPostgresRestart(t *testing.T) {
	c := pgcluster.New(t)
	s := newSiteOn(t, c.Database())
	s.start()
	client, token := s.client(), s.token()
	l := s.load(8)
	l.begun()
	for _, away := range []time.Duration{0, 7 * time.Second} {
		signal := syscall.SIGINT
		if away > 0 {
			signal = syscall.SIGKILL // a commit is in progress, mostly
		}
		before := len(l.snapshot())
		await.Until(s.t, "100 more certificates are issued", func() bool { return len(l.snapshot()) > before+100 })
		if errs := l.failed(); len(errs) > 0 {
			t.Fatalf("%v failed while the database was up", errs[0])
		}
		c.Stop(signal)
		down := time.Now()
		if away > 0 {
			s.refusedFor(client, token, away-time.Since(down))
		}
		c.Start()
		l.allServed()
		for _, err := range l.failed() {
			if _, text, _ := strings.Cut(err.Error(), ": 503 "); !json.Valid([]byte(text)) || strings.Contains(text, "SQLSTATE") {
				t.Errorf("while the database was down: %v", err)
			}
		}
		l.forget()
		t.Logf("certificates again %s after the stop", time.Since(down).Round(100*time.Millisecond))
	}
	await.Until(s.t, "300 certificates are issued", func() bool { return len(l.snapshot()) > 300 })
	l.end()
	for _, err := range l.failed() {
		t.Errorf("after the restart: %v", err)
	}
	issued := l.snapshot()
	slices.Sort(issued)
	if len(slices.Compact(slices.Clone(issued))) != len(issued) {
		t.Error("a serial was given twice")
	}
	for _, serial := range issued {
		if status, err := s.api(client, token, "GET", "/api/v1/certificates/"+serial, nil, nil); status != http.StatusOK {
			t.Errorf("acknowledged certificate %s is lost: %v", serial, err)
		}
	}
	s.awaitRevoked(l.revoked...)
	s.settled()
	s.witness()
	s.outdated(c, client, token)
}

// outdated: a newer node has migrated the database. This one continues until a migration says
// that it must not; then it says why it refuses, and does not start again.
func (s *site) outdated(c *pgcluster.Cluster, client *http.Client, token string) {
	s.t.Helper()
	name, _, _ := strings.Cut(strings.TrimPrefix(s.dbURL, "postgres://"), "@")
	c.SQL(name, "ALTER TABLE certificate ADD COLUMN later TEXT; INSERT INTO goose_db_version (version_id, is_applied) VALUES (9001, true)")
	made, err := s.issue(client, token, "beside.example.lab")
	if err == nil {
		_, err = s.api(client, token, "GET", "/api/v1/certificates/"+made.Serial, nil, nil)
	}
	if err != nil {
		s.t.Errorf("beside a newer version: %v", err)
	}
	c.SQL(name, "UPDATE ledger_head SET needs = 9001")
	_, err = s.issue(client, token, "outdated.example.lab")
	if err == nil || !strings.Contains(err.Error(), ": 503 ") || !strings.Contains(err.Error(), "a different version of Chancery") {
		s.t.Errorf("under a schema that it must not write: %v", err)
	}
	await.Until(s.t, "/readyz names the newer version", func() bool {
		status, err := s.api(client, token, "GET", "/readyz", nil, nil)
		return status == http.StatusServiceUnavailable && strings.Contains(err.Error(), "run that one on this node too")
	})
	if _, err := s.api(client, token, "GET", "/api/v1/certificates/"+made.Serial, nil, nil); err != nil {
		s.t.Errorf("it does not even show what there is: %v", err)
	}
	s.stop()
	s.fail(1, "schema 9001 is from a newer version", "start the newer one")
}

// refusedFor asks for certificates for some time, which all must be refused with a retry time.
func (s *site) refusedFor(client *http.Client, token string, d time.Duration) {
	s.t.Helper()
	csr, err := newCSR("down.example.lab")
	if err != nil {
		s.t.Fatal(err)
	}
	body, err := json.Marshal(map[string]string{"csr": csr, "profile": "tls-server"})
	if err != nil {
		s.t.Fatal(err)
	}
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		req, err := http.NewRequest("POST", s.url("/api/v1/certificates"), strings.NewReader(string(body)))
		if err != nil {
			s.t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		req.Header.Set("Content-Type", "application/json")
		resp, err := client.Do(req)
		if err != nil {
			s.t.Errorf("while the database is down: %v", err)
			return
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "" ||
			resp.Header.Get("Content-Type") != "application/problem+json" {
			s.t.Errorf("while the database is down: %d %v", resp.StatusCode, resp.Header)
		}
	}
}

func (l *load) failed() []error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.errors)
}

func (l *load) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errors = nil
}
