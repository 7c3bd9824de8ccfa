package dbstore_test

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
)

// PostgreSQL ends a session that commits, as in a restart: the commit usually succeeds, and the response is an error all the
// same. What is reported as written is there once, and all else is not.
func TestCommitCutOff(t *testing.T) {
	r := newACMERoom(t)
	if !strings.HasPrefix(r.url, "postgres") {
		t.Skip("SQLite has no sessions")
	}

	ctx := t.Context()
	if err := r.led.Genesis(ctx, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}); err != nil {
		t.Fatal(err)
	}

	begin := r.led.Head().Size
	var written atomic.Uint64
	var over atomic.Bool
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for !over.Load() {
				switch _, err := r.led.Append(ctx, audit.Event(audit.OpConfig, nil)); {
				case err == nil:
					written.Add(1)
				case !errors.Is(err, audit.ErrUnavailable):
					t.Errorf("writing = %v, want nil or ErrUnavailable", err)
				}
			}
		})
	}

	db := behind(t, r.url)
	cut := 0
	for end := time.Now().Add(20 * time.Second); cut == 0 || cut < 30 && time.Now().Before(end); {
		var n int
		if err := db.QueryRowContext(ctx,
			"SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE usename = current_user AND state = 'active' "+
				"AND query = 'COMMIT'").Scan(&n); err != nil {
			t.Fatal(err)
		}
		cut += n
	}

	over.Store(true)
	writers.Wait()
	if err := r.led.Broken(); err != nil || cut == 0 {
		t.Fatalf("after %d sessions that were cut off: %v", cut, err)
	}
	if size := r.led.Head().Size; size != begin+written.Load() {
		t.Errorf("%d entries for %d that were told to be written", size-begin, written.Load())
	}
}
