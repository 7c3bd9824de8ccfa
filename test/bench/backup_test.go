package bench

import (
	"fmt"
	"path/filepath"
	"testing"

	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// mostForBackups is the goal for the time of a certificate with backups, as a ratio to that without them.
const mostForBackups = 1.05

// BenchmarkBackups compares a CA that keeps a backup current with one that has no backups, and so no redo log.
func BenchmarkBackups(b *testing.B) {
	// The difference is smaller than what the machine's speed varies by within seconds, so the turns are many and short.
	a := newArena(b)
	a.rounds *= 10
	a.turn /= 10

	key := filepath.Join(b.TempDir(), "recovery.key")
	program.Must(b, nil, program.Chancery, "backup", "new-key", "--out", key)

	compare := func(b *testing.B, without, with *contender) {
		both := a.compare(b, "API", goalClients, without, with)
		ratio := both[0][figureRate] / both[1][figureRate]
		fmt.Printf("time with backups: %.3f×; the goal of at most %.2f× is %s\n", ratio, mostForBackups, verdict(ratio, mostForBackups))
	}
	settings := func(b *testing.B) string {
		return fmt.Sprintf("backup:\n  encrypt_to: [%s.pub]\n  to: [{name: folder, folder: %s}]\n", key, b.TempDir())
	}

	b.Run("sqlite", func(b *testing.B) {
		without := a.start(site.New(b))
		with := a.start(site.New(b), settings(b))
		compare(b, a.chancery("no backups", nil, without), a.chancery("backups", nil, with))
	})

	b.Run("postgres", func(b *testing.B) {
		one, other := a.postgres(), a.postgres()
		without := a.start(site.NewOn(b, one.Database()))
		with := a.start(site.NewOn(b, other.Database()), settings(b))
		compare(b, a.chancery("no backups", one, without), a.chancery("backups", other, with))
	})
}
