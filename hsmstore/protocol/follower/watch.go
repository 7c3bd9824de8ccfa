package follower

import (
	"errors"
	"time"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
)

// Ticks is how many calls of [Watch.Tick] a use may wait for the audit log.
const Ticks = 30

// Watch notices a server that does not show the audit log at all. It counts its own ticks, so neither a clock that was set nor a machine
// that was suspended makes a use overdue. It is for one caller at a time.
type Watch struct {
	Folder protocol.SignerFolder

	ends    []map[string]cursor // of the journals at the last ticks, oldest first
	alarmed bool
}

// Tick stops the workers while a use is overdue. That is an alarm only if the server is running, because a server that has crashed
// just after a signature cannot show anything.
func (w *Watch) Tick(now time.Time, serverRuns bool) error {
	ends, err := journalEnds(w.Folder)
	if err != nil {
		return err
	}
	w.ends = append(w.ends[max(0, len(w.ends)-Ticks):], ends)

	// An intruder may name an intent that the signer has read already, and then show nothing more.
	p, overdue, err := w.overdue()
	if err == nil && len(overdue) > 0 {
		if _, err = Follow(w.Folder, protocol.Entries{Round: p.Round}, now); err == nil {
			_, overdue, err = w.overdue()
		}
	}
	if err != nil {
		return err
	}

	if len(overdue) == 0 {
		return w.Resume()
	}
	if serverRuns && !w.alarmed {
		w.alarmed = true
		raise(w.Folder, "the server has not shown the audit log for", overdue)
	}
	return protocol.Share(path(w.Folder, "stopped-overdue"))
}

// Resume lets the workers sign again if no use is overdue any more.
func (w *Watch) Resume() error {
	if !IsOverdue(w.Folder) {
		return nil
	}

	// After a restart the ticks are lost, so only the audit log ends the stop.
	p, overdue, err := w.overdue()
	if err != nil {
		return err
	}
	if len(overdue) > 0 || len(w.ends) <= Ticks && p.Waiting > 0 {
		return nil
	}

	w.alarmed = false
	return remove(path(w.Folder, "stopped-overdue"))
}

func (w *Watch) overdue() (p *Position, uses []journal.Use, err error) {
	p, err = Read(w.Folder)
	if errors.Is(err, ErrNotStarted) {
		return &Position{}, nil, nil
	}
	if err != nil || len(w.ends) <= Ticks {
		return p, nil, err
	}

	err = p.Unconfirmed(w.Folder, func(at uint64, u journal.Use) {
		if at < w.ends[0][u.HSM].To {
			uses = append(uses, u)
		}
	})
	return p, uses, err
}
