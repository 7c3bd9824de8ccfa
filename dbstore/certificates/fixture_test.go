package certificates_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"database/sql"
	"log/slog"
	"math/big"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/kit/pgcluster"
)

// newDatabase returns the URL of a migrated database: of SQLite in the first run of the tests, and of PostgreSQL in the second.
var newDatabase func(testing.TB) string

func TestMain(m *testing.M) {
	os.Exit(pgcluster.RunTwice(m, func(ready, _ func(testing.TB) string) { newDatabase = ready }))
}

var issuer = [32]byte{7}

// fixture is a database with one issuer, a running ledger, and a second connection that writes behind its back.
type fixture struct {
	*tables.Store
	t      testing.TB
	url    string
	ledger *audit.Ledger
	behind *sql.DB
	stop   func()
	now    time.Time
	crls   uint64
	shard  uint64 // of the next certificates and CRLs
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func errorOf[T any](_ T, err error) error { return err }

func newProtected(t testing.TB) *fixture { return newFixture(t, true) }

func newFixture(t testing.TB, protected bool) *fixture {
	f := &fixture{t: t, url: newDatabase(t), now: time.Now().Add(-time.Hour).UTC().Truncate(time.Second)}
	f.start(protected)
	t.Cleanup(func() { f.stop() })

	if path, isFile := strings.CutPrefix(f.url, "sqlite:"); isFile {
		f.behind = must(sql.Open("sqlite3", path+"?_busy_timeout=60000"))
	} else {
		f.behind = must(sql.Open("pgx", f.url))
	}
	t.Cleanup(func() { f.behind.Close() })

	must(0, f.ledger.Genesis(t.Context(), audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}))
	f.commit(ca.PutIssuer{Name: "one", SPKI: issuer, KeyName: "one", Parent: "one", DER: []byte{1}})
	f.putCRL(f.now.Add(time.Hour))
	return f
}

func (f *fixture) start(protected bool) {
	f.Store = must(tables.Open(f.t.Context(), f.url))
	if protected {
		must(0, f.Protect(f.t.Context(), dbstore.Protection{Secret: bytes.Repeat([]byte{1}, 32)}))
	}
	f.ledger = must(audit.Open(f.t.Context(), f.Store, audit.Options{Log: slog.New(slog.DiscardHandler)}))

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- f.ledger.Run(ctx) }()
	f.stop = func() {
		cancel()
		<-done
		f.Close()
	}
}

func (f *fixture) restart() {
	f.stop()
	f.start(true)
}

func (f *fixture) alsoAfterRestart(check func()) {
	check()
	f.restart()
	check()
}

func (f *fixture) try(p ...audit.RowChange) error {
	return errorOf(f.ledger.Append(f.t.Context(), audit.Event(audit.OpConfig, nil), p...))
}

func (f *fixture) commit(p ...audit.RowChange) {
	f.t.Helper()
	if err := f.try(p...); err != nil {
		f.t.Fatalf("committing %T: %v", p[0], err)
	}
}

func (f *fixture) sql(statements string) {
	f.t.Helper()
	if _, err := f.behind.ExecContext(f.t.Context(), statements); err != nil {
		f.t.Fatalf("%s: %v", statements, err)
	}
}

func (f *fixture) wantDamaged(want ...string) {
	f.t.Helper()
	if got := must(f.Damaged(f.t.Context())); !slices.Equal(got, want) {
		f.t.Errorf("Damaged = %q, want %q", got, want)
	}
}

// putCRL stores the next CRL, whose only byte is its number.
func (f *fixture) putCRL(renew time.Time) {
	f.t.Helper()
	f.crls++
	f.now = f.now.Add(time.Second)
	scope := audit.CRLScope{Number: f.crls, ThisUpdate: f.now, Covers: f.ledger.Head().Size, Shard: f.shard}
	f.commit(ca.BeginCRL{Issuer: issuer, Scope: scope})
	f.commit(ca.PutCRL{
		Issuer: issuer, Shard: f.shard, Number: f.crls, Covers: scope.Covers, ThisUpdate: f.now, Renew: renew, DER: []byte{byte(f.crls)},
	})
}

// reserve reserves a serial, and returns its certificate. All have the same key, and the serial is also the column intent.
func (f *fixture) reserve(serial byte, usage x509.ExtKeyUsage) ca.PutCertificate {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(int64(serial)), NotBefore: f.now, NotAfter: f.now.AddDate(0, 1, 0), ExtKeyUsage: []x509.ExtKeyUsage{usage},
	}
	c := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))))

	f.commit(ca.ReserveSerial{Issuer: issuer, Serial: []byte{serial}, Shard: f.shard, NotAfter: c.NotAfter, Evidence: []byte{serial}})
	return ca.PutCertificate{
		Issuer: issuer, Serial: []byte{serial}, Shard: f.shard, Intent: uint64(serial), Profile: "client", Requester: "acme:1",
		NotBefore: c.NotBefore, NotAfter: c.NotAfter, SPKI: ca.KeyOf(c), DER: c.Raw,
	}
}

func (f *fixture) issue(serial byte) ca.PutCertificate {
	c := f.reserve(serial, x509.ExtKeyUsageClientAuth)
	f.commit(c)
	return c
}

func (f *fixture) revoke(c ca.PutCertificate, reason ca.Reason) {
	f.t.Helper()
	f.commit(ca.RevokeSerial{Issuer: issuer, Serial: c.Serial, Reason: reason, At: f.now})
}
