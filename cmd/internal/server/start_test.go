package server

import (
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/internal/config"
	"chancery/internal/exit"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// The server does not start with a clock that the ledger shows to be wrong, unless someone says that it is right.
//
// Threat CFG-11 (audit log and deployment): Wrong clock at startup. Defence: checked against the last entry.
func TestAttack_CFG_11_WrongClockAtStart(t *testing.T) {
	last := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, x := range []struct {
		now, newest time.Time
		reason      string
	}{
		{last, last, ""}, {last.Add(-30 * time.Second), last, ""}, {last.AddDate(1, 0, 0), last, ""}, {last, time.Time{}, ""},
		{time.Unix(0, 0), last, "before this program existed"},
		{time.Unix(0, 0), time.Time{}, "before this program existed"},
		{last.Add(-time.Hour), last, "but the newest entry of the audit log is dated"},
		{last.AddDate(73, 0, 0), last, "more than a year earlier"},
	} {
		expect.Outcome(t, fmt.Sprintf("a start at %s after an entry of %s", x.now, x.newest), checkClock(x.now, x.newest), x.reason)
	}
}

// init and serve do not finish an interrupted restore: revocations would be missing.
func TestNotRestored(t *testing.T) {
	var f audit.Fields
	if err := notRestored(audit.Leaf{Fields: f}); err != nil {
		t.Error(err)
	}
	f.Bytes(audit.TagPrevious, []byte("old.example/ledger/00\n1\n\n"))
	err := notRestored(audit.Leaf{Fields: f})
	expect.Error(t, "notRestored of a ledger that has a predecessor", err, "recover from-manifest")
	expect.Equal(t, "its exit code", exit.Code(err), exit.Config)
}

// openDev makes a CA in a temporary folder and opens it, without serving.
func openDev(t *testing.T) *openCA {
	t.Helper()
	tier.Real(t)

	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	d := &DevCA{Dir: t.TempDir(), HTTPS: "127.0.0.1:8443", HTTP: "127.0.0.1:8080"} // nothing listens in this test
	if err := d.writeConfig(); err != nil {
		t.Fatal(err)
	}

	cfg, err := config.Load(d.path("chancery.yaml"), "")
	if err != nil {
		t.Fatal(err)
	}
	n, err := newNode(cfg, Options{Build: "test", Log: log})
	if err != nil {
		t.Fatal(err)
	}

	n.dev = true
	n.becomeServer()
	s, err := d.open(t.Context(), n)
	if err != nil {
		t.Fatal(err)
	}

	return s
}

// startDev is openDev for a test that leaves the CA open.
func startDev(t *testing.T) *openCA {
	t.Helper()
	s := openDev(t)
	t.Cleanup(func() { _ = s.close() })
	return s
}

// A damaged row about CAs without keys does not keep the others from starting (P13).
func TestDamagedKeylessIssuers(t *testing.T) {
	s := startDev(t)
	row := ca.PutSetting{Name: keylessSetting, Value: []byte(`[{"name": "root", "certificate": "AAAA"}]`)}
	if err := s.ledger.Write(t.Context(), row); err != nil {
		t.Fatal(err)
	}

	var log strings.Builder
	all, err := loadKeyless(t.Context(), s.db, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	if len(all) > 0 || !strings.Contains(log.String(), "ALARM") {
		t.Errorf("it gives %v and logs %q", all, log.String())
	}
}

// Serve does not advise init for a database that was lost: that would begin another CA.
func TestLostDatabase(t *testing.T) {
	s := openDev(t)
	if err := s.close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(strings.TrimPrefix(s.cfg.Database, "sqlite:")); err != nil {
		t.Fatal(err)
	}

	_, err := s.openForProduction(t.Context())
	expect.Error(t, "openForProduction", err, "the database was lost")
	expect.Equal(t, "its exit code", exit.Code(err), exit.Config)
}

// A writer of the database cannot excuse missing CRLs by saying that no HSM holds the issuer's key (P4).
func TestKeyLostByTheDatabaseAlone(t *testing.T) {
	s := openDev(t)
	if err := s.close(); err != nil {
		t.Fatal(err)
	}

	db, err := sql.Open("sqlite3", strings.TrimPrefix(s.cfg.Database, "sqlite:"))
	if err != nil {
		t.Fatal(err)
	}

	_, err = db.Exec("UPDATE hsm_key SET members = '', state = 'disabled' WHERE name = 'issuing'")
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}

	s, err = s.open(t.Context(), func(s *storage) (*openCA, error) { return s.openCA(t.Context()) })
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()

	key, err := s.hsm.KeyInAnyState("issuing")
	if err != nil {
		t.Fatal(err)
	}
	if waits := s.crls.Waits(key.SPKIHash()); waits || key.Lost() {
		t.Errorf("lost: %v, excused: %v; want neither", key.Lost(), waits)
	}
}

// On a single node, a request to import is obsolete once its name is taken or its session has ended.
func TestRecheckOfAnImport(t *testing.T) {
	recheck := requests.Table(requests.Services{Keys: requests.Keys{HSM: startDev(t).hsm}})[admin.ImportKey].Recheck
	for name, want := range map[string]string{"imported": "there is no import session", "issuing": "already exists"} {
		err := recheck(t.Context(), []byte(`{"name":"`+name+`","purpose":"code","session":"ended"}`))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", name, err, want)
		}
	}
}
