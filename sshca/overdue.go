package sshca

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

// overdueWatch finds the hosts that have not renewed, also long after their certificates have expired. Nearly all expired certificates
// were renewed, so it reads each of them only once, and remembers the few that were not.
type overdueWatch struct {
	mu       sync.Mutex
	readTo   time.Time // the certificates that had expired by then have been read; zero: none
	suspects []Serial  // the expired certificates that were neither renewed nor revoked at the last check
}

const (
	// readAtOnce is the span of expiry times in one query. A search that runs out of time continues after the last such span.
	readAtOnce = 30 * 24 * time.Hour

	serialsAtOnce = 500
)

// Overdue lists the certificates of hosts that are past [Certificate.OverdueAt], and neither replaced nor revoked.
func (s *Service) Overdue(ctx context.Context) ([]Certificate, error) {
	w := &s.overdue
	w.mu.Lock()
	defer w.mu.Unlock()

	now := s.cfg.Now().Truncate(time.Second)
	find := func(q Query) ([]Certificate, error) {
		q.Type = Host
		q.OverdueAt = now
		q.Limit = math.MaxInt32 - 1
		list, _, err := s.page(ctx, q)
		return slices.DeleteFunc(list, func(c Certificate) bool { return c.Revoked != nil }), err
	}

	// After the clock was set back, certificates that seemed to have expired are valid again.
	if w.readTo.IsZero() || w.readTo.After(now) {
		w.readTo = now.Add(-KeptAfterEnd)
		w.suspects = nil
	}

	for w.readTo.Before(now) {
		until := w.readTo.Add(min(readAtOnce, now.Sub(w.readTo)))
		ended, err := find(Query{EndsAfter: w.readTo, EndsBefore: until})
		if err != nil {
			return nil, err
		}
		w.suspects = append(w.suspects, serialsOf(ended)...)
		w.readTo = until
	}

	var expired []Certificate
	for some := range slices.Chunk(w.suspects, serialsAtOnce) {
		still, err := find(Query{Serials: some})
		if err != nil {
			return nil, err
		}
		expired = append(expired, still...)
	}
	w.suspects = serialsOf(expired)

	valid, err := find(Query{EndsAfter: now})
	return append(expired, valid...), err
}

func serialsOf(list []Certificate) (serials []Serial) {
	for _, c := range list {
		serials = append(serials, Serial(c.Serial))
	}
	return serials
}
