package audit

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Refusal is a request that policy or authentication turned down. Kind and Detail go into the audit log, so they must come from fixed sets,
// and never from the request.
type Refusal struct {
	Kind   string // who refused and why, from a fixed set: "acme:unauthorized"
	Detail string // where: a field, an endpoint; never what was sent
	Client string // the client's address, or ""; it is recorded as a [Private] value
}

// These limit what refusals can cost, whatever an attacker sends: one entry for each kind and window, with few addresses.
const (
	refusalWindow    = time.Minute
	maxRefusalKinds  = 64
	maxRefusalClient = 32 // addresses of one kind that are kept
)

// otherRefusals is the kind of those beyond maxRefusalKinds.
const otherRefusals = "other"

// refusals counts what was refused since the last flush.
type refusals struct {
	mu     sync.Mutex
	counts map[string]*refusalCount
	due    chan struct{} // wakes RunRefusals when there is something to write
}

type refusalCount struct {
	n       uint64
	since   time.Time
	detail  string // of the first refusal
	clients []string
}

func newRefusals() *refusals {
	return &refusals{counts: map[string]*refusalCount{}, due: make(chan struct{}, 1)}
}

// Refused counts a refusal in memory, and neither blocks nor fails. [Ledger.RunRefusals] records the counts, so an attacker who
// is refused a million times costs one entry a minute. A crash loses the counts that were not written yet.
func (l *Ledger) Refused(r Refusal) {
	l.refused.add(r, 1, l.opt.Now())
}

// add counts n refusals, the first of which happened at the given time.
func (s *refusals) add(r Refusal, n uint64, at time.Time) {
	s.mu.Lock()
	c := s.counts[r.Kind]
	if c == nil && len(s.counts) >= maxRefusalKinds {
		r.Kind = otherRefusals
		c = s.counts[r.Kind]
	}
	if c == nil {
		c = &refusalCount{since: at, detail: r.Detail}
		s.counts[r.Kind] = c
	}

	if at.Before(c.since) { // an older count is being restored
		c.since = at
	}
	c.n += n

	newClient := r.Client != "" && !slices.Contains(c.clients, r.Client)
	if newClient && len(c.clients) < maxRefusalClient {
		c.clients = append(c.clients, r.Client)
	}
	s.mu.Unlock()

	select {
	case s.due <- struct{}{}:
	default:
	}
}

// RunRefusals writes one entry per kind of refusal a minute, if there were any, until ctx is done, and then the last entries.
func (l *Ledger) RunRefusals(ctx context.Context) error {
	window := time.NewTimer(0)
	<-window.C

	for {
		select {
		case <-l.refused.due:
		case <-ctx.Done():
			return l.lastRefusals(ctx)
		}

		window.Reset(refusalWindow)
		select {
		case <-window.C:
		case <-ctx.Done():
			return l.lastRefusals(ctx)
		}

		if err := l.flushRefusals(ctx); err != nil && ctx.Err() == nil {
			l.opt.Log.Warn("refusals could not be written to the audit log yet", "err", err)
		}
	}
}

// lastRefusals writes the remaining counts at shutdown.
func (l *Ledger) lastRefusals(ctx context.Context) error {
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	if err := l.flushRefusals(last); err != nil {
		l.opt.Log.Warn("the last refusals were not written to the audit log", "err", err)
	}
	return nil
}

// flushRefusals writes the counts. Any that cannot be written are kept for the next flush.
func (l *Ledger) flushRefusals(ctx context.Context) error {
	s := l.refused
	s.mu.Lock()

	// Swap the counts out, so that Refused never waits for the database.
	counts := s.counts
	s.counts = map[string]*refusalCount{}
	s.mu.Unlock()

	var errs []error
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		c := counts[kind]
		var f Fields
		f.Text(TagRefusal, kind)
		f.Uint64(TagCount, c.n)
		f.Uint64(TagSince, uint64(c.since.Unix()))
		f.Text(TagReason, c.detail)
		f.Text(TagNode, l.opt.Node)

		e := Event(OpRefusals, f)
		e.Private = []Private{{TagAddress, strings.Join(c.clients, "\n")}}
		if _, err := l.Append(ctx, e); err != nil {
			errs = append(errs, err)
			s.restore(kind, c)
		}
	}

	return errors.Join(errs...)
}

// restore puts back a count that could not be written.
func (s *refusals) restore(kind string, c *refusalCount) {
	clients := c.clients
	if len(clients) == 0 {
		clients = []string{""}
	}
	s.add(Refusal{Kind: kind, Detail: c.detail, Client: clients[0]}, c.n, c.since)
	for _, client := range clients[1:] {
		s.add(Refusal{Kind: kind, Detail: c.detail, Client: client}, 0, c.since)
	}
}
