package e2e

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
	"chancery/test/kit/site"
)

// PostgreSQL is restarted while certificates are issued, once as by hand and once it stays away for longer than a commit is
// waited for: requests fail while it is down, each with a problem that says when to retry, and afterwards all continues on
// its own. Nothing is there twice.
func TestPostgresRestart(t *testing.T) {
	t.Parallel()

	c := pgcluster.New(t)
	s := site.NewOn(t, c.Database())
	s.Start()
	client, token := s.Client(), s.Token()
	l := s.Load(8)
	l.Begun()

	for _, unavailable := range []time.Duration{0, 7 * time.Second} {
		signal := syscall.SIGINT
		if unavailable > 0 {
			signal = syscall.SIGKILL // a commit is in progress, mostly
		}

		before := len(l.Snapshot())
		await.Until(s.T, "100 more certificates are issued", func() bool { return len(l.Snapshot()) > before+100 })
		if errs := l.Failed(); len(errs) > 0 {
			t.Fatalf("%v failed while the database was up", errs[0])
		}

		c.Stop(signal)
		down := time.Now()
		if unavailable > 0 {
			refusedFor(s, client, token, unavailable-time.Since(down))
		}

		c.Start()
		l.AllServed()
		for _, err := range l.Failed() {
			if _, text, _ := strings.Cut(err.Error(), ": 503 "); !json.Valid([]byte(text)) || strings.Contains(text, "SQLSTATE") {
				t.Errorf("while the database was down: %v", err)
			}
		}

		forget(l)
		t.Logf("certificates again %s after the stop", time.Since(down).Round(100*time.Millisecond))
	}

	await.Until(s.T, "300 certificates are issued", func() bool { return len(l.Snapshot()) > 300 })
	l.End()
	for _, err := range l.Failed() {
		t.Errorf("after the restart: %v", err)
	}

	issued := l.Snapshot()
	slices.Sort(issued)
	if len(slices.Compact(slices.Clone(issued))) != len(issued) {
		t.Error("a serial was given twice")
	}

	for _, serial := range issued {
		if status, err := s.API(client, token, "GET", "/api/v1/certificates/"+serial, nil, nil); status != http.StatusOK {
			t.Errorf("acknowledged certificate %s is lost: %v", serial, err)
		}
	}

	s.AwaitRevoked(l.Revoked...)
	s.Settled()
	witness(s)
	outdated(s, c, client, token)
}

// outdated: a newer node has migrated the database. This one continues until a migration says
// that it must not; then it says why it refuses, and does not start again.
func outdated(s *site.Site, c *pgcluster.Cluster, client *http.Client, token string) {
	s.T.Helper()

	name, _, _ := strings.Cut(strings.TrimPrefix(s.DatabaseURL, "postgres://"), "@")
	c.SQL(name, "ALTER TABLE certificate ADD COLUMN later TEXT; INSERT INTO goose_db_version (version_id, is_applied) VALUES (9001, true)")
	made, err := s.Issue(client, token, "beside.example.lab")
	if err == nil {
		_, err = s.API(client, token, "GET", "/api/v1/certificates/"+made.Serial, nil, nil)
	}
	if err != nil {
		s.T.Errorf("beside a newer version: %v", err)
	}

	c.SQL(name, "UPDATE ledger_head SET needs = 9001")
	_, err = s.Issue(client, token, "outdated.example.lab")
	if err == nil || !strings.Contains(err.Error(), ": 503 ") || !strings.Contains(err.Error(), "a different version of Chancery") {
		s.T.Errorf("under a schema that it must not write: %v", err)
	}

	await.Until(s.T, "/readyz names the newer version", func() bool {
		status, err := s.API(client, token, "GET", "/readyz", nil, nil)
		return status == http.StatusServiceUnavailable && strings.Contains(err.Error(), "run that one on this node too")
	})
	if _, err := s.API(client, token, "GET", "/api/v1/certificates/"+made.Serial, nil, nil); err != nil {
		s.T.Errorf("it does not even show what there is: %v", err)
	}

	s.Stop()
	fail(s, 1, "schema 9001 is from a newer version", "start the newer one")
}

// refusedFor asks for certificates for some time, which all must be refused with a retry time.
func refusedFor(s *site.Site, client *http.Client, token string, d time.Duration) {
	s.T.Helper()

	csr, err := site.NewCSR("down.example.lab")
	if err != nil {
		s.T.Fatal(err)
	}
	body, err := json.Marshal(map[string]string{"csr": csr, "profile": "tls-server"})
	if err != nil {
		s.T.Fatal(err)
	}

	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		req, err := http.NewRequest("POST", s.URL("/api/v1/certificates"), strings.NewReader(string(body)))
		if err != nil {
			s.T.Fatal(err)
		}

		req.Header.Set("Authorization", "Bearer "+token)
		req.Header.Set("Content-Type", "application/json")
		resp, err := client.Do(req)
		if err != nil {
			s.T.Errorf("while the database is down: %v", err)
			return
		}

		resp.Body.Close()
		if resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "" ||
			resp.Header.Get("Content-Type") != "application/problem+json" {
			s.T.Errorf("while the database is down: %d %v", resp.StatusCode, resp.Header)
		}
	}
}

func forget(l *site.Load) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.Errors = nil
}

func TestSIGHUPDoesNotStopTheServer(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()

	if err := s.Cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	await.Until(t, "the server logs the signal", func() bool { return strings.Contains(s.Log.String(), "SIGHUP is ignored") })
	if _, err := s.Issue(s.Client(), s.Token(), "after.example.org"); err != nil {
		t.Errorf("issuing after SIGHUP: %v", err)
	}

	s.Stop()
	if want := `msg=stopping cause="terminated`; !strings.Contains(s.Log.String(), want) {
		t.Errorf("the log lacks %s:\n%s", want, s.Log)
	}
}
