package dbstore_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/dbstore/tables"
	"chancery/internal/crlentry"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// An earlier version has dropped an expired certificate for code from the CRL, and has ended its shard.
func TestMigrationFindsLastingCertificates(t *testing.T) {
	url := database(t)
	old := migratedTo(t, url, 215)
	blob := func(b []byte) string {
		if strings.HasPrefix(url, "postgres") {
			return fmt.Sprintf(`'\x%x'::bytea`, b)
		}
		return fmt.Sprintf("X'%x'", b)
	}
	exec := func(format string, args ...any) {
		t.Helper()
		if _, err := old.ExecContext(t.Context(), fmt.Sprintf(format, args...)); err != nil {
			t.Fatal(err)
		}
	}

	issuer, code := [32]byte{1}, softsigner.New(t, "P-256").Chain[0].Raw
	ended := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	for n, der := range [][]byte{code, {2}, code, {4}} { // the first two are revoked
		serial := blob([]byte{byte(n + 1)})
		exec(`INSERT INTO certificate (issuer, serial, done, intent, profile, requester, names, not_before, not_after, spki_hash,
			der, shard) VALUES (%[1]s, %[2]s, %[3]d, %[3]d, '', '', '', 0, %[4]d, %[2]s, %[5]s, 1)`,
			blob(issuer[:]), serial, n+1, ended.Unix(), blob(der))
		exec(`INSERT INTO inventory (done, issuer, serial, profile, requester, cn, names, chain, span, not_after, due)
			VALUES (%[3]d, %[1]s, %[2]s, '', '', '', '', %[2]s, 0, %[4]d, 0)`, blob(issuer[:]), serial, n+1, ended.Unix())
		if n < 2 {
			exec("INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after, shard) VALUES (%s, %s, %d, 1, 1, %d, 1)",
				blob(issuer[:]), serial, n+10, ended.Unix())
		}
	}
	exec(`INSERT INTO crl (issuer, shard, delta, begun, number, this_update, next_update, cover, renew, until, base_number, base_cover)
		VALUES (%s, 1, 0, %[2]d, 1, %[2]d, %[2]d, 20, %d, 0, 0, 0)`, blob(issuer[:]), ended.AddDate(0, 1, 0).Unix(), ca.Never.Unix())

	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	later := ended.AddDate(5, 0, 0)
	if _, listed, err := s.CA().Revocations(t.Context(), issuer, 1, later); err != nil || len(listed) != 1 || listed[0].Serial[0] != 1 {
		t.Errorf("Revocations = %+v, %v; want only the certificate for code", listed, err)
	}
	if _, listed, err := s.CA().Revocations(t.Context(), issuer, 1, ended.AddDate(10, 1, 0)); err != nil || len(listed) != 0 {
		t.Errorf("Revocations after ten years = %+v, %v; want none", listed, err)
	}
	if due, err := s.CA().DueCRLs(t.Context(), later); err != nil || len(due) != 1 {
		t.Errorf("DueCRLs = %+v, %v; want the shard that had ended", due, err)
	}

	ends, err := s.CA().ShardEnds(t.Context(), issuer, 1)
	expect.Outcome(t, "ShardEnds", err, "")
	expect.Equal(t, "the end of the shard", ends, ended.Add(crlentry.Retention))

	// The archive must leave it in the database, where it can still be revoked.
	for before, want := range map[time.Time]int{later: 1, ended.AddDate(11, 0, 0): 2} {
		mayLeave, err := s.History().Expired(t.Context(), 100, before, archive.Expired{}, 10)
		expect.Outcome(t, "Expired", err, "")
		expect.Equal(t, "certificates that may leave in "+before.Format("2006"), len(mayLeave), want)
	}
}

func TestCompromiseIsDatedAndMovedBack(t *testing.T) {
	r, _ := newShards(t)
	date := func(want error, ago time.Duration) {
		t.Helper()
		row := ca.RevokeSerial{Issuer: shardIssuer, Serial: []byte{2}, Reason: ca.KeyCompromise, At: r.now, Since: r.now.Add(-ago)}
		r.commit(t, want, row)
	}

	r.revoke(t, nil, 2, ca.KeyCompromise, r.now)
	date(nil, time.Hour)
	date(audit.ErrExists, time.Hour)
	date(audit.ErrExists, time.Minute)
	date(nil, 2*time.Hour)
	r.revoke(t, audit.ErrExists, 2, ca.KeyCompromise, r.now)

	stored, err := r.store.CA().Certificate(t.Context(), shardIssuer, []byte{2})
	if err != nil || !stored.Revoked.Since.Equal(r.now.Add(-2*time.Hour)) {
		t.Fatalf("Certificate = %+v, %v; want it compromised two hours ago", stored, err)
	}

	isIt := func(c ca.StoredCertificate) bool {
		return c.Serial[0] == 2 && c.Revoked != nil && *c.Revoked == *stored.Revoked
	}
	all, err := r.store.CA().AllCertificatesWithKeys(t.Context(), [][32]byte{stored.SPKI}, math.MinInt64, 10)
	if err != nil || !slices.ContainsFunc(all, isIt) {
		t.Errorf("AllCertificatesWithKeys = %+v, %v; want the revoked certificate among them", all, err)
	}
	valid, err := r.store.CA().CertificatesWithKey(t.Context(), stored.SPKI, r.now, math.MinInt64, 10)
	if err != nil || slices.ContainsFunc(valid, isIt) {
		t.Errorf("CertificatesWithKey = %+v, %v; want the revoked certificate left out", valid, err)
	}
}
