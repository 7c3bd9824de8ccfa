package follower

import (
	"cmp"
	"errors"
	"maps"
	"sync"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
)

// Ticks is how many calls of [Watch.Tick] a use may wait for the audit log.
const Ticks = 30

// Watch notices a server that does not show the audit log. It counts its own ticks, so neither a clock that was set nor a machine that was
// suspended makes a use overdue. It never waits for a round, which an intruder can make slow or fail. It is safe for concurrent use.
type Watch struct {
	Folder protocol.SignerFolder

	mu      sync.Mutex
	ends    []map[string]cursor // of the journals at the last ticks, oldest first
	alarmed bool
}

// Tick stops the workers while a use is overdue. That is an alarm only if the server is running, because a server that has crashed
// just after a signature cannot show anything.
func (w *Watch) Tick(serverRuns bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	ends, err := journalEnds(w.Folder)
	if err != nil {
		return err
	}
	w.forgetReplaced(ends)
	w.ends = append(w.ends[max(0, len(w.ends)-Ticks):], ends)
	if len(w.ends) <= Ticks {
		return w.resume()
	}

	overdue, err := w.unconfirmedBefore(w.ends[0])
	if len(overdue) == 0 {
		return cmp.Or(err, w.resume())
	}

	stopErr := stopOverdue.set(w.Folder, true)
	if serverRuns && !w.alarmed {
		w.alarmed = true
		raise(w.Folder, "the server has not shown the audit log for", overdue)
	}
	return errors.Join(err, stopErr)
}

// forgetReplaced forgets the earlier ends of each journal that an operator has moved away. They would make its successor's uses look old.
func (w *Watch) forgetReplaced(now map[string]cursor) {
	for _, earlier := range w.ends {
		maps.DeleteFunc(earlier, func(hsm string, c cursor) bool { return now[hsm].To < c.To })
	}
}

// Resume lets the workers sign again if no use is overdue any more.
func (w *Watch) Resume() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.resume()
}

func (w *Watch) resume() error {
	if !IsOverdue(w.Folder) {
		return nil
	}

	// After a restart the age of a use is unknown, so every use from before the first tick counts.
	ends, err := journalEnds(w.Folder)
	if err != nil {
		return err
	}
	if len(w.ends) > 0 {
		ends = w.ends[0]
	}
	if overdue, err := w.unconfirmedBefore(ends); err != nil || len(overdue) > 0 {
		return err
	}

	w.alarmed = false
	return stopOverdue.set(w.Folder, false)
}

func (w *Watch) unconfirmedBefore(ends map[string]cursor) (uses []journal.Use, err error) {
	p, err := Read(w.Folder)
	if errors.Is(err, ErrNotStarted) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	err = p.Unconfirmed(w.Folder, func(at uint64, u journal.Use) {
		if at < ends[u.HSM].To {
			uses = append(uses, u)
		}
	})
	return uses, err
}
