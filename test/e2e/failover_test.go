package e2e

import (
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// The primary of a synchronous pair dies under load and the standby is promoted: nothing that was acknowledged is lost, and
// the server signs again on its own.
func TestFailover(t *testing.T) {
	tier.Alone(t)

	primary := pgcluster.New(t)
	url := primary.Database()
	standby := primary.Standby(t, true)
	s := site.NewOn(t, primary.On(url, standby))
	s.Start()

	l := s.Load(16)
	l.Begun()
	await.Until(s.T, "200 certificates are issued", func() bool { return len(l.Snapshot()) > 200 })
	primary.Stop(syscall.SIGKILL)
	standby.Promote()

	answers := time.Now()
	before := len(l.Snapshot())
	await.Until(s.T, "a certificate is issued after the failover", func() bool { return len(l.Snapshot()) > before })
	again := time.Since(answers)
	await.Within(t, "signing again after the new primary answered", again, 10*time.Second)
	await.Until(s.T, "100 more certificates are issued", func() bool { return len(l.Snapshot()) > before+100 })
	l.End()

	client, token := s.Client(), s.Token()
	for _, serial := range l.Issued {
		if status, err := s.API(client, token, "GET", "/api/v1/certificates/"+serial, nil, nil); status != http.StatusOK {
			t.Errorf("acknowledged certificate %s is lost: %v", serial, err)
		}
	}

	s.AwaitRevoked(l.Revoked...)
	s.Settled()
	witness(s)
	t.Logf("%d certificates before and %d after; signing %s after the new primary answered", before, len(l.Issued)-before, again)
}

// The same with two nodes behind PgBouncer, which has its defaults and is redirected to the standby. While the primary has no standby,
// nothing is acknowledged, and status and doctor say why.
func TestFailoverBehindAPooler(t *testing.T) {
	tier.Long(t)
	t.Parallel()

	primary := pgcluster.New(t)
	pooler := primary.Pooler(t, primary.Database())
	standby := primary.Standby(t, true)
	a := site.NewOn(t, pooler.URL())
	a.Start()
	b := a.AnotherNode("second")
	b.Start()

	loads := []*site.Load{a.Load(8), b.Load(8)}
	issueMore := func() {
		t.Helper()
		for _, l := range loads {
			before := len(l.Snapshot())
			await.Until(t, "50 more certificates are issued", func() bool { return len(l.Snapshot()) > before+50 })
		}
	}
	issueMore()

	standby.Stop(syscall.SIGINT)
	for _, node := range []*site.Site{a, b} {
		await.Until(t, "status names the standby", func() bool {
			out, code := node.Try("status")
			return code == 1 && strings.Contains(out, "Start or repair the standby")
		})
	}
	expect.Contains(t, "doctor", a.Command(1, "doctor", "--config", a.OverlayFile), "synchronous_standby_names = 'standby'")
	standby.Start()
	issueMore()

	primary.Stop(syscall.SIGKILL)
	standby.Promote()
	pooler.Redirect(standby.Address())
	issueMore()

	client, token := a.Client(), a.Token()
	for _, l := range loads {
		l.End()
	}
	for _, l := range loads {
		for _, serial := range l.Issued {
			if status, err := a.API(client, token, "GET", "/api/v1/certificates/"+serial, nil, nil); status != http.StatusOK {
				t.Errorf("acknowledged certificate %s is lost: %v", serial, err)
			}
		}
		a.AwaitRevoked(l.Revoked...)
	}
	a.Settled()
	witness(a)
}

// A standby that was behind is promoted: the running server notices that entries are lost
// and signs nothing more, and no start continues from there.
func TestFailoverLosesEntries(t *testing.T) {
	t.Parallel()
	primary := pgcluster.New(t)
	url := primary.Database()
	standby := primary.Standby(t, false)
	s := site.NewOn(t, primary.On(url, standby))
	s.Start()
	if _, err := s.Issue(s.Client(), s.Token(), "kept.example.lab"); err != nil {
		t.Fatal(err)
	}
	written := strings.TrimSpace(primary.SQL("postgres", "SELECT pg_current_wal_flush_lsn()"))
	await.Until(t, "the standby has the first certificate", func() bool {
		return standby.SQL("postgres", "SELECT pg_last_wal_receive_lsn() >= '"+written+"'") == "t\n"
	})
	standby.Stop(syscall.SIGINT)
	c, err := s.Issue(s.Client(), s.Token(), "lost.example.lab")
	if err != nil {
		t.Fatal(err)
	}
	primary.Stop(syscall.SIGKILL)
	standby.Start()
	standby.Promote()
	s.Ended() // without a request: it looks on its own
	if log := s.Log.String(); !strings.Contains(log, "the database lost entries that it had committed") {
		t.Errorf("the log does not say what happened:\n%s", program.Tail(log, 3000))
	}
	fail(s, 7, "it was rolled back", "chancery recover")

	// The officers decide to continue: it is revoked, and the CA issues again.
	line := site.CommandLine{T: t, S: s}
	request := filepath.Join(t.TempDir(), "request.json")
	line.Run(0, "recover", "audit-log-only", "--config", s.OverlayFile, "--request", request,
		"--reason", "failover to a standby that was behind")
	for _, name := range []string{"officer-1", "officer-2"} {
		if out, code := program.Run(t, nil, program.Chancery,
			append([]string{"approve", "sign", "--file", request}, line.Officer(name)...)...); code != 0 {
			t.Fatalf("approve sign exits with %d, want 0: %s", code, out)
		}
	}
	line.Run(0, "recover", "audit-log-only", "--config", s.OverlayFile, "--warrant", request)
	s.Start()
	s.AwaitRevoked(c.Serial)
	if _, err := s.Issue(s.Client(), s.Token(), "after.example.lab"); err != nil {
		t.Error(err)
	}
	s.ExpectProtected()
	expect.Equal(t, "recoveries in the ledger", s.AuditVerify().Recovered, 1)
}
