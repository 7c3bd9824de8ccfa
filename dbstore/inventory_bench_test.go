package dbstore_test

import (
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/san"
	"chancery/dbstore/tables"
)

// many is how many certificates the searches are measured with.
const many = 1_000_000

// benchNow is the time at which they are examined.
var benchNow = time.Date(2026, 11, 25, 12, 0, 0, 0, time.UTC)

// manyCertificates opens a database with them: two years of 83,000 hosts that renew every 61
// days. On SQLite the file stays in the user's cache, as making it takes minutes; so does the
// PostgreSQL database that CHANCERY_BENCH_POSTGRES names.
func manyCertificates(b *testing.B) *tables.Store {
	b.Helper()

	url := benchDatabase(b)
	if !strings.HasPrefix(url, "sqlite:") {
		return manyOnPostgres(b, url)
	}

	dir, err := os.UserCacheDir()
	if err != nil {
		b.Fatal(err)
	}

	dir = filepath.Join(dir, "chancery-bench")
	file := filepath.Join(dir, fmt.Sprintf("certificates-%d-1.db", many))
	if _, err := os.Stat(file); err != nil {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			b.Fatal(err)
		}

		os.Remove(file + ".new")
		if err := fillMany(b, "sqlite:"+file+".new").Close(); err != nil { // checkpoints the WAL into the file
			b.Fatalf("closing the filled database: %v", err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			b.Fatal(err)
		}
	}

	s, err := tables.Open(b.Context(), "sqlite:"+file)
	if err != nil {
		b.Fatal(err)
	}

	return s
}

// indexNames makes the whole index of substrings of names.
func indexNames(t testing.TB, s *tables.Store) {
	t.Helper()
	for more := true; more; {
		var err error
		if more, err = s.Inventory().IndexNames(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// benchDatabase is the URL of the database that searches are measured on.
func benchDatabase(b *testing.B) string {
	if kept := os.Getenv("CHANCERY_BENCH_POSTGRES"); kept != "" {
		return kept
	}
	return database(b)
}

func fillMany(b *testing.B, url string) *tables.Store {
	b.Helper()

	s, err := tables.Open(b.Context(), url)
	if err != nil {
		b.Fatal(err)
	}

	begin := time.Now()
	issuing, root := [32]byte{1}, [32]byte{2}
	put := func(at uint64, ps ...audit.RowChange) {
		if err := s.Update(b.Context(), func(tx audit.Tx) error {
			for _, p := range ps {
				if c, ok := p.(ca.PutCertificate); ok {
					at = c.Intent + 1
					if err := tx.Apply(ca.ReserveSerial{Issuer: c.Issuer, Serial: c.Serial, NotAfter: c.NotAfter},
						&audit.StoredLeaf{Index: c.Intent}); err != nil {
						return err
					}
				}

				if err := tx.Apply(p, &audit.StoredLeaf{Index: at}); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			b.Fatal(err)
		}
	}

	put(1, ca.PutIssuer{Name: "issuing", SPKI: issuing, KeyName: "issuing", Parent: "root", DER: []byte{1}},
		ca.PutIssuer{Name: "root", SPKI: root, KeyName: "root", Parent: "root", DER: []byte{1}})
	der := make([]byte, 700)
	const hosts, batch, lifetime = many / 12, 10_000, 90 * 24 * time.Hour

	var mark uint64
	for n := 0; n < many; n += batch {
		var ps []audit.RowChange
		in := ca.PutInventory{After: mark}
		for i := n; i < n+batch; i++ {
			host := i % hosts
			h := sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(i)))
			h[0] = h[0]&0x7f | 0x40
			from := benchNow.Add(-time.Duration(many-i) * (12 * 61 * 24 * time.Hour / many)).Truncate(time.Second)
			c := ca.PutCertificate{
				Issuer: issuing, Serial: h[:16], Intent: uint64(2*i + 10), Profile: "tls-server", Requester: fmt.Sprintf("acme:%d",
					1+host%200), NotBefore: from, NotAfter: from.Add(lifetime - time.Second), SPKI: sha256.Sum256(h[:]), DER: der,
			}
			name := fmt.Sprintf("w%06d.%s.corp.example", host, []string{"eu", "us", "ap"}[host%3])

			switch {
			case i < 2:
				c.Issuer, c.Profile = root, "issuing"
			case host%1000 == 7:
				c.Profile, c.Requester = "document-signing", "officer:ada"
			case host%10 == 3:
				c.Profile = "tls-client"
			}

			if host%500 == 11 && i > many/2 { // hosts that were decommissioned
				name = fmt.Sprintf("retired-%d.corp.example", i)
			}

			c.Names = []san.Name{
				{Kind: san.DNS, Value: name},
				{Kind: san.DNS, Value: fmt.Sprintf("svc-%x.cluster.example", sha256.Sum256([]byte(name)))[:20]},
			}

			chain := sha256.Sum256([]byte(c.Profile + name))
			done := c.Intent + 1
			ps = append(ps, c)
			if i%200 == 5 {
				ps = append(ps, ca.RevokeSerial{Issuer: c.Issuer, Serial: c.Serial, Reason: ca.Superseded, At: from})
			}

			in.Rows = append(in.Rows, ca.InventoryRow{
				Done: done, Issuer: c.Issuer, Serial: c.Serial, Profile: c.Profile, Requester: c.Requester, CN: name,
				Names:    name + " " + c.Names[1].Value,
				NotAfter: c.NotAfter, Due: ca.RenewalDue(c.NotBefore, c.NotAfter), Chain: [16]byte(chain[:16]),
			})

			mark = done
		}

		put(mark, append(ps, in)...)
		for range batch / 500 { // the index of parts goes in steps
			put(mark, ca.PutInventory{After: mark})
		}
	}

	b.Logf("%d certificates made in %v", many, time.Since(begin).Round(time.Second))
	return s
}

// manyOnPostgres makes similar data in the database itself, in a minute or two.
func manyOnPostgres(b *testing.B, url string) *tables.Store {
	b.Helper()

	s, err := tables.Open(b.Context(), url)
	if err != nil {
		b.Fatal(err)
	}

	db, err := sql.Open("pgx", url)
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()

	var there int
	if err := db.QueryRowContext(b.Context(), "SELECT count(*) FROM inventory").Scan(&there); err != nil || there == many {
		indexNames(b, s)
		return s
	}

	begin := time.Now()
	for _, q := range []string{
		"INSERT INTO issuer (name, spki_hash, key_name, parent, der, crl_number) VALUES ('issuing', '\\x01', 'issuing', 'root', '', 0), " +
			"('root', '\\x02', 'root', 'root', '', 0)",
		"ALTER TABLE inventory DISABLE TRIGGER USER",
		"ALTER TABLE revocation DISABLE TRIGGER USER",
		fmt.Sprintf(`INSERT INTO inventory (done, issuer, serial, profile, requester, cn, names, not_after, due, span,
			chain, successor, revoked)
			SELECT 2 * i + 11, CASE WHEN i < 2 THEN '\x02'::bytea ELSE '\x01' END, decode(md5(i::text), 'hex'), CASE WHEN i < 2 THEN
			'issuing' WHEN h %% 1000 = 7 THEN 'document-signing' WHEN h %% 10 = 3 THEN 'tls-client' ELSE 'tls-server' END,
				'acme:' || 1 + h %% 200, n, n || ' svc-' || left(md5(n), 16), f + 7775999, f + 5184000, 22, decode(md5(n), 'hex'), CASE
				WHEN i + %[2]d < %[1]d AND n NOT LIKE 'retired%%' THEN 2 * (i + %[2]d) + 11 END, CASE WHEN i %% 200 = 5 THEN 4 END
			FROM (SELECT i, h, f, CASE WHEN h %% 500 = 11 AND i > %[1]d / 2 THEN 'retired-' || i || '.corp.example' ELSE 'w' ||
			lpad(h::text, 6, '0') || '.' || (ARRAY['eu', 'us', 'ap'])[1 + h %% 3] || '.corp.example' END AS n
				FROM (SELECT i, i %% %[2]d AS h, %[3]d - (%[1]d - i)::bigint * 63244800 / %[1]d AS f
				FROM generate_series(0, %[1]d - 1) i) a) b`, many, many/12, benchNow.Unix()),
		"INSERT INTO certificate (issuer, serial, done, intent, profile, requester, names, not_before, not_after, spki_hash, " +
			"der) SELECT issuer, serial, done, done - 1, profile, requester, 'dns:' || replace(names, ' ', ',dns:'), " +
			"not_after - 7775999, not_after, sha256(serial), decode(repeat('00', 700), 'hex') FROM inventory",
		"INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after) SELECT issuer, serial, done, revoked, not_after, " +
			"not_after FROM inventory WHERE revoked IS NOT NULL",
		"INSERT INTO expiry (day, issuer, profile, number, renewed, newest) SELECT not_after / 86400, issuer, profile, count(*), " +
			"count(successor), max(done) FROM inventory GROUP BY 1, 2, 3",
		"UPDATE inventory_mark SET done = (SELECT max(done) FROM inventory)",
		"VACUUM ANALYZE",
	} {
		if _, err := db.ExecContext(b.Context(), q); err != nil {
			b.Fatalf("running %.60s: %v", q, err)
		}
	}

	indexNames(b, s)
	b.Logf("%d certificates made in %v", many, time.Since(begin).Round(time.Second))
	return s
}

// cpuTime is what this process has used: on a machine that others use, too, it says more than wall-clock time.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkSearch measures a page of 50 of each kind of search in a million certificates.
func BenchmarkSearch(b *testing.B) {
	kind, _, _ := strings.Cut(benchDatabase(b), ":")
	b.Run(kind, benchmarkSearch)
}

func benchmarkSearch(b *testing.B) {
	s := manyCertificates(b)
	defer s.Close()

	middle := int64(many)
	all, _, err := s.Inventory().Certificates(b.Context(),
		ca.Query{Limit: 1, At: benchNow, Before: middle, Terms: []certsearch.Term{{Key: certsearch.ByProfile, Text: "tls-server"}}})
	if err != nil || len(all) == 0 {
		b.Fatalf("got %d certificates, %v; want one to search for", len(all), err)
	}

	one, worst := all[0], 0.0
	for _, c := range []struct {
		name, search string
		before       int64
	}{
		{"all", "", 0}, {"all-middle", "", middle},
		{"word-one", "w042424", 0}, {"word-full-name", "w042424.us.corp.example", 0}, {"word-common", "corp.example", 0},
		{"word-none", "zebra", 0}, {"word-short", "w0", 0}, {"word-rare-in-middle", "00777", middle},
		{"cn", "cn:w0424", 0}, {"san", "san:svc-00", 0}, {"serial", fmt.Sprintf("%x", one.Serial), 0},
		{"serial-begins", fmt.Sprintf("serial:%x*", one.Serial[:3]), 0}, {"key", fmt.Sprintf("key:%x", one.SPKI), 0},
		{"issuer", "issuer:issuing", 0}, {"issuer-rare", "issuer:root", 0}, {"profile", "profile:tls-client", 0},
		{"profile-rare", "profile:document-signing", 0}, {"acct", "acct:42", 0},
		{"good", "state:good", 0}, {"revoked", "state:revoked", 0}, {"held", "state:held", 0}, {"expired", "state:expired", 0},
		{"expiring", "state:expiring", 0}, {"overdue", "state:overdue", 0},
		{"expires-soon", "expires:<3d", 0}, {"expires-month", "expires:2025-06", 0}, {"expires-range", "expires:2025-06-01..2026-02-01", 0},
		{"not", "-corp.example", 0}, {"not-common", "-profile:tls-server -profile:tls-client", 0},
		{"three", "state:overdue profile:tls-client acct:34", 0}, {"clash", "profile:tls-client acct:acme:1 state:expired", 0},
		{"clash-word", "eu.corp state:expired profile:document-signing", 0}, {"never", "profile:tls-server state:expired expires:>20d", 0},
	} {
		b.Run(c.name, func(b *testing.B) {
			terms, err := certsearch.Parse(c.search, benchNow)
			if err != nil {
				b.Fatal(err)
			}

			var slowest time.Duration
			found, more, used := 0, int64(0), cpuTime()
			for b.Loop() {
				begin := time.Now()
				var rows []ca.StoredCertificate
				if len(terms) == 0 {
					rows, err = s.Inventory().Newest(b.Context(), uint64(c.before), 0, 50)
				} else {
					rows, more, err = s.Inventory().
						Certificates(b.Context(), ca.Query{Limit: 50, At: benchNow, Before: c.before, Terms: terms})
				}
				if err != nil {
					b.Fatal(err)
				}
				found, slowest = len(rows), max(slowest, time.Since(begin))
			}

			b.ReportMetric(float64((cpuTime()-used).Microseconds())/1000/float64(b.N), "cpu-ms/op")
			ms := b.Elapsed().Seconds() * 1000 / float64(b.N)
			worst = max(worst, ms)
			b.ReportMetric(ms, "ms")
			b.ReportMetric(float64(slowest.Microseconds())/1000, "max-ms")
			b.ReportMetric(float64(found), "found")
			b.ReportMetric(float64(min(more, 1)), "more")
		})
	}

	b.Run("slowest", func(b *testing.B) {
		for b.Loop() { // of the searches before it
		}
		b.ReportMetric(worst, "ms")
	})

	b.Run("expiry", func(b *testing.B) {
		for b.Loop() {
			if _, err := s.Inventory().Expiry(b.Context(), benchNow, benchNow.AddDate(0, 3, 0)); err != nil {
				b.Fatal(err)
			}
		}
	})
}
