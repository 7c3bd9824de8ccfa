package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"testing"
	"time"

	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/test/kit/meter"
	"chancery/test/kit/site"
)

var unprotectedBuild = flag.String("unprotected", "", "a build of chancery without the database secret, for BenchmarkProtection")

// mostForProtection is the goal for the CPU of a certificate with the database secret, as a ratio to that without it.
const mostForProtection = 1.03

// BenchmarkProtection compares a protected database with one that is not. On SQLite, only an earlier build has the latter.
func BenchmarkProtection(b *testing.B) {
	// The difference is smaller than what the machine's speed varies by within seconds, so the turns are many and short.
	a := newArena(b)
	a.rounds *= 20
	a.turn /= 10

	compare := func(b *testing.B, without, with *contender) {
		for _, call := range []string{"API", "ACME"} {
			both := a.compare(b, call, goalClients, without, with)
			ratio := both[1][figureCPU] / both[0][figureCPU]
			fmt.Printf("CPU with the secret: %.3f×; the goal of at most %.2f× is %s\n",
				ratio, mostForProtection, verdict(ratio, mostForProtection))
		}
	}

	if *unprotectedBuild == "" {
		b.Skip("name an earlier build with -unprotected")
	}

	b.Run("sqlite", func(b *testing.B) {
		plain := site.New(b)
		plain.Program = *unprotectedBuild
		compare(b, a.chancery("unprotected", nil, a.start(plain)), a.chancery("protected", nil, a.start(site.New(b))))
	})

	b.Run("postgres", func(b *testing.B) {
		one := a.postgres()
		plain := site.NewOn(b, one.Database())
		plain.Program = *unprotectedBuild
		plain.WithoutSecret = true

		other := a.postgres()
		protected := site.NewOn(b, other.Database())
		compare(b, a.chancery("unprotected", one, a.start(plain)), a.chancery("protected", other, a.start(protected)))
	})
}

// manyRevoked copies the newest certificate a million times, and revokes every tenth. The rows have no entries.
const manyRevoked = `PRAGMA cache_size = -2000000; PRAGMA temp_store = MEMORY; BEGIN;
	CREATE TEMP TABLE c AS SELECT * FROM certificate ORDER BY done DESC LIMIT 1;
	WITH RECURSIVE n(i) AS (SELECT 1000000 UNION ALL SELECT i + 1 FROM n WHERE i < 1999999)
		INSERT INTO certificate (issuer, serial, done, intent, profile, requester, names, not_before, not_after, spki_hash, der, shard)
		SELECT issuer, randomblob(16), i, i, profile, requester, names, not_before, not_after, randomblob(32), der, shard FROM n, c;
	INSERT INTO serial (issuer, serial, intent, not_after, shard)
		SELECT issuer, serial, intent, not_after, shard FROM certificate WHERE done >= 1000000;
	INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after, shard)
		SELECT issuer, serial, done, 4, not_before, not_after, shard FROM certificate WHERE done >= 1000000 AND done % 10 = 0;
	COMMIT`

// BenchmarkProtectedStart measures what the protection adds to a start beside a million certificates, a tenth of them revoked.
func BenchmarkProtectedStart(b *testing.B) {
	s := site.New(b)
	s.Start()
	must1(s.Issue(s.Client(), s.Token(), "many.localhost"))
	s.Stop()
	s.SQL(manyRevoked)

	timed := func(what string, step func()) {
		began := time.Now()
		step()
		fmt.Printf("%s: %v\n", what, time.Since(began).Round(10*time.Millisecond))
	}
	timed("taking the rows as they are", s.AdoptRows)

	debug.FreeOSMemory()
	before := meter.Alone(os.Getpid()).Memory
	var db *tables.Store
	timed("opening the database and the ledger", func() {
		db = s.OpenAsNode()
		must1(audit.Open(b.Context(), db, audit.Options{}))
	})
	defer db.Close()
	fmt.Printf("memory: %d MB more\n", (meter.Alone(os.Getpid()).Memory-before)/1e6)

	for what, compare := range map[string]func(context.Context) ([]string, error){
		"comparing the protected tables": db.DamagedProtected, "checking the large tables": db.DamagedTagged,
	} {
		timed(what, func() {
			if damaged := must1(compare(b.Context())); len(damaged) > 0 {
				b.Errorf("%s finds %q, want none", what, damaged)
			}
		})
	}
}
