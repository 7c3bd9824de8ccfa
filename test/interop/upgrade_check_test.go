package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/site"
)

// checkUpgrade runs chancery config check --upgrade on a CA of a release, and fails the test if that changes the database.
func checkUpgrade(s *site.Site, want int) string {
	s.T.Helper()

	file := filepath.Join(s.Dir, "chancery.yaml")
	settings := strings.ReplaceAll(s.ReadFile(file), "sqlite:"+filepath.Join(s.Dir, "chancery.db"), s.DatabaseURL)
	migrations := func() int { return len(rawdb.Read(s.T, s.DatabaseURL)["goose_db_version"].Rows) }
	before := migrations()

	out, code := program.Run(s.T, nil, program.Chancery, "config", "check", "--upgrade", "--config", s.TempFile("chancery.yaml", settings))
	if code != want {
		s.T.Fatalf("config check --upgrade exits with %d, want %d:\n%s", code, want, out)
	}
	expect.Equal(s.T, "the number of migrations", migrations(), before)
	return out
}

func TestUpgradeCheckReadsEveryRelease(t *testing.T) {
	for release, version := range map[string]string{
		"f5f3348": "0.1.0", "ce5275c": "0.2.0", "9bea278": "0.3.0", "a9a3429": "0.4.0", "1570e52": "0.5.0",
	} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			onSQLite := site.New(t)
			unpackOld(t, release, oldFolder, onSQLite.Dir)

			cluster := pgcluster.New(t)
			onPostgres := site.NewOn(t, cluster.Database())
			unpackOld(t, release, oldPostgres, onPostgres.Dir)
			cluster.Restore(onPostgres.DatabaseURL, filepath.Join(onPostgres.Dir, "dump"))

			for _, s := range []*site.Site{onSQLite, onPostgres} {
				needsSecret := s == onPostgres && version < "0.4.0"
				code := 0
				if needsSecret {
					code = 3
				}

				out := checkUpgrade(s, code)
				expect.Contains(t, "the check", out, "The database is from version "+version)
				expect.Equal(t, "whether it asks for the database secret", strings.Contains(out, "Give every node"), needsSecret)
			}
		})
	}
}

func TestUpgradeCheckFailsForWhatMustComeFirst(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	unpackOld(t, "9bea278", oldFolder, s.Dir)

	revokeKeyOfAccount := func(reason int) {
		rawdb.Write(t, s.DatabaseURL, func(x *rawdb.Tx) {
			x.Exec("UPDATE machine SET expires = 1 << 40")
			x.Exec(`INSERT OR REPLACE INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after)
				SELECT c.issuer, c.serial, 1, $1, 1, c.not_after FROM certificate c JOIN machine m ON m.secret = c.spki_hash`, reason)
		})
	}
	revokeKeyOfAccount(4)
	checkUpgrade(s, 0)
	revokeKeyOfAccount(1)
	expect.Contains(t, "with a revoked key", checkUpgrade(s, 3), "Give the service account bound a new key")

	rawdb.Write(t, s.DatabaseURL, func(x *rawdb.Tx) { x.Exec("INSERT INTO goose_db_version (version_id, is_applied) VALUES (9999, 1)") })
	expect.Contains(t, "with a newer database", checkUpgrade(s, 1), "you cannot downgrade")

	file := filepath.Join(s.Dir, "chancery.yaml")
	withSlot := strings.Replace(s.ReadFile(file), `uri: ""`, `uri: "pkcs11:slot-id=1"`, 1)
	expect.Outcome(t, "writing the configuration", os.WriteFile(file, []byte(withSlot), 0o600), "")
	expect.Contains(t, "with a slot in the URI", checkUpgrade(s, 3), "uri")
}
