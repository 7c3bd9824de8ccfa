package server

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery/dbstore"
)

// tableWatch looks for tables that somebody else has written to. No request waits for it, or relies on it.
type tableWatch struct {
	db    *dbstore.Store
	every time.Duration
	log   *slog.Logger

	mu                sync.Mutex
	protected, tagged comparison
}

// comparison is the last result of one kind.
type comparison struct {
	damaged []string
	err     error
}

// forgeryShown is how long a forged row that a request has met is reported. Its writer may remove it before any comparison.
const forgeryShown = time.Minute

func (w *tableWatch) runProtected(ctx context.Context) error {
	return w.run(ctx, &w.protected, w.db.DamagedProtected, w.restAfterProtected)
}

func (w *tableWatch) runTagged(ctx context.Context) error {
	return w.run(ctx, &w.tagged, w.db.DamagedTagged, w.restAfterTagged)
}

// restAfterProtected keeps a round of the protected tables within a minute, unless that takes more than a fifth of a core.
func (w *tableWatch) restAfterProtected(took time.Duration) time.Duration {
	return max(w.every, min(50*took, 40*time.Second), 4*took)
}

// restAfterTagged gives the large tables at most a fiftieth of a core. It passes over two sweeps of three while these are frequent.
func (w *tableWatch) restAfterTagged(took time.Duration) time.Duration {
	return max(w.every, min(3*w.every, 30*time.Second), 50*took)
}

func (w *tableWatch) run(
	ctx context.Context, last *comparison, compare func(context.Context) ([]string, error), rest func(time.Duration) time.Duration,
) error {
	// The shorter of two rounds sets the pace, so that one stall of the database does not put the next round off for long.
	var previous time.Duration
	for {
		began := time.Now()
		damaged, err := compare(ctx)
		took := time.Since(began)

		// Other checks report an outage. A failure is none if it recurs, and the database answers both before and after that.
		recurs := false
		if err != nil && w.answers(ctx) {
			damaged, err = compare(ctx)
			recurs = err != nil && w.answers(ctx)
		}
		if err == nil || recurs {
			w.note(last, damaged, err)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(rest(min(took, previous))):
		}
		previous = took

		for err == nil && w.db.UnchangedSince(began) && time.Since(began) < longestQuietRest {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(w.every):
			}
		}
	}
}

// longestQuietRest is how long a comparison is put off while nobody writes. Damage to the database's files needs no transaction.
const longestQuietRest = time.Minute

func (w *tableWatch) answers(ctx context.Context) bool {
	_, err := w.db.Head(ctx)
	return err == nil
}

func (w *tableWatch) note(last *comparison, damaged []string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if err != nil {
		last.err = err
		return
	}

	if len(damaged) > 0 && !slices.Equal(damaged, last.damaged) {
		w.log.Error("ALARM: tables: somebody else has written to the database", "tables", strings.Join(damaged, ", "))
	}
	*last = comparison{damaged: damaged}
}

// findings returns the damaged tables, and why the last comparison failed.
func (w *tableWatch) findings() (damaged []string, unchecked error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	damaged = slices.Concat(w.protected.damaged, w.tagged.damaged, w.db.ForgedSince(time.Now().Add(-forgeryShown)))
	slices.Sort(damaged)
	return slices.Compact(damaged), cmp.Or(w.protected.err, w.tagged.err)
}
