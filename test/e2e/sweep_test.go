package e2e

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/site"
)

// Someone with all rights on the database changes it under the running server: the server finds it, says so in log, metrics
// and /readyz, and signs nothing any more.
func TestSweeperFindsTampering(t *testing.T) {
	const keepNot = "DROP TRIGGER ledger_leaf_keep_u; DROP TRIGGER ledger_leaf_keep_d; "
	for _, c := range []struct{ name, sqlite, postgres, says, promise string }{
		{"an old entry changed", keepNot + "UPDATE ledger_leaf SET leaf = substr(leaf, 1, 60) || x'0102' || substr(leaf, 63) WHERE idx = 7",
			"ALTER TABLE ledger_leaf DISABLE TRIGGER ALL; UPDATE ledger_leaf SET leaf = overlay(leaf placing '\\x0102' " +
				"from 61) WHERE idx = 7", "entry ", "P9"},
		{"an old entry removed", keepNot + "DELETE FROM ledger_leaf WHERE idx = 9",
			"ALTER TABLE ledger_leaf DISABLE TRIGGER ALL; DELETE FROM ledger_leaf WHERE idx = 9", "entry 9: it is missing", "P9"},
		{"a certificate removed", "DELETE FROM certificate WHERE done = (SELECT max(done) FROM certificate)",
			"DELETE FROM certificate WHERE done = (SELECT max(done) FROM certificate)", "records a certificate that is not stored", "P3"},
		{"a reserved serial removed", "DELETE FROM serial WHERE intent = (SELECT max(intent) FROM certificate)",
			"DELETE FROM serial WHERE intent = (SELECT max(intent) FROM certificate)", "could be reused", "P4"},
		{"a revocation added",
			"INSERT INTO revocation SELECT issuer, serial, 3, 1, 1, not_after, shard, 0, 0, NULL, 0 FROM certificate LIMIT 1",
			"INSERT INTO revocation SELECT issuer, serial, 3, 1, 1, not_after, shard, 0, 0, NULL, 0 FROM certificate LIMIT 1",
			"which no entry does", "P4"},
	} {
		for _, kind := range []string{"sqlite", "postgres"} {
			t.Run(c.name+"/"+kind, func(t *testing.T) {
				t.Parallel()

				s := site.New(t)
				tamper := func() {
					db, err := sql.Open("sqlite3", strings.TrimPrefix(s.DatabaseURL, "sqlite:")+"?_busy_timeout=300000")
					if err != nil {
						t.Fatal(err)
					}
					defer db.Close()
					if _, err := db.Exec(c.sqlite); err != nil {
						t.Fatal(err)
					}
				}

				if kind == "postgres" {
					cluster := pgcluster.New(t)
					s = site.NewOn(t, cluster.Database())
					tamper = func() {
						name, _, _ := strings.Cut(strings.TrimPrefix(s.DatabaseURL, "postgres://"), "@")
						cluster.SQL(name, c.postgres)
					}
				}

				monitor := ports.Addr(t)
				s.Overlay("database: " + s.DatabaseURL + "\nledger:\n  sweep: 200ms\nlisten:\n  metrics: " + monitor + "\n")
				s.Alarms = true
				s.Start()

				client, token := s.Client(), s.Token()
				for i := range 3 {
					if _, err := s.Issue(client, token, fmt.Sprintf("n%d.example.org", i)); err != nil {
						t.Fatal(err)
					}
				}

				// Everything is in order, and has been read twice.
				await.Until(s.T, "the sweeper has read all twice", func() bool {
					m := scrape(t, monitor)
					return m.total("chancery_ledger_reread_age_seconds", "", "") >= 0
				})
				if status, text := s.Get(client, "/readyz"); status != 200 || text != "ready\n" {
					t.Fatalf("readyz before: %d %s", status, text)
				}
				tamper()

				// The checkpointer may close the ledger first, but only the sweeper names the entry.
				s.Log.Await(t, `msg="ALARM: `+c.promise)
				await.Until(s.T, "/readyz is 503 and names "+c.promise+" and "+c.says, func() bool {
					status, text := s.Get(client, "/readyz")
					return status == 503 && strings.Contains(text, c.says) && strings.Contains(text, c.promise)
				})
				await.Until(t, "the metrics show it", func() bool {
					m := scrape(t, monitor)
					return m.total("chancery_ledger_violations", "promise", c.promise) >= 1 &&
						m.total("chancery_ledger_closed", "", "") == 1
				})

				if _, err := s.Issue(client, token, "after.example.org"); err == nil || !strings.Contains(err.Error(), "503") {
					t.Errorf("issuing: %v, want 503", err)
				}
			})
		}
	}
}

// An old CRL is put back, on which a revoked certificate is missing: an alarm, and a new CRL without anyone's help. Others
// than the issuer's certificates can still be signed.
func TestSweeperMendsCRL(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Overlay("ledger:\n  sweep: 100ms\n")
	s.Alarms = true
	s.Start()
	client, token := s.Client(), s.Token()
	crt, err := s.Issue(client, token, "www.example.org")
	if err != nil {
		t.Fatal(err)
	}

	db, err := sql.Open("sqlite3", strings.TrimPrefix(s.DatabaseURL, "sqlite:")+"?_busy_timeout=300000&_txlock=immediate")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	for name, broken := range map[string][]byte{"old": nil, "garbage": []byte("garbage")} {
		if name == "old" {
			if err := db.QueryRow("SELECT der FROM crl WHERE issuer = (SELECT spki_hash FROM issuer WHERE name = 'issuing')").
				Scan(&broken); err != nil {
				t.Fatal(err)
			}
			if _, err := s.API(client, token, "POST", "/api/v1/certificates/"+crt.Serial+"/revoke",
				map[string]string{"reason": "keyCompromise"}, nil); err != nil {
				t.Fatal(err)
			}
			s.AwaitRevoked(crt.Serial)
		}

		before := strings.Count(s.Log.String(), "ALARM: P4")
		await.Until(s.T, "there is an alarm", func() bool {
			if strings.Count(s.Log.String(), "ALARM: P4") > before {
				return true
			}
			// Each time: a CRL that was due anyway may replace it before the sweeper looks.
			must1(db.Exec("UPDATE crl SET der = ? WHERE issuer = (SELECT spki_hash FROM issuer WHERE name = 'issuing')", broken))
			return false
		})

		await.Until(s.T, "there is another CRL", func() bool {
			var now []byte
			return db.QueryRow("SELECT der FROM crl WHERE issuer = (SELECT spki_hash FROM issuer WHERE name = 'issuing')").
				Scan(&now) == nil && string(now) != string(broken)
		})

		await.Until(s.T, "/readyz has no alarm", func() bool { _, text := s.Get(client, "/readyz"); return text == "ready\n" })
	}

	s.AwaitRevoked(crt.Serial)
	if _, err := s.Issue(client, token, "after.example.org"); err != nil {
		t.Error(err)
	}
	s.AuditVerify()
}
