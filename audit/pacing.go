package audit

import "time"

// pacing says how long the next batch waits to reach a size. The zero value does not wait.
type pacing struct {
	size  int
	until time.Time
}

const (
	crowd    = 8 // fewer concurrent writers never wait
	maxPause = 10 * time.Millisecond
)

// paceAfter returns the pacing after a commit during which that many items were written or arrived. Much of a commit's cost is
// the same for any size, so under load the next one waits for as many, but at most twice as long as this one took.
func paceAfter(items int, took time.Duration) pacing {
	if items < crowd {
		return pacing{}
	}
	return pacing{items, time.Now().Add(min(2*took, maxPause))}
}

func (l *Ledger) collectBatch(first *item, pace pacing) (batch []*item) {
	var over <-chan time.Time
	for it := first; ; {
		if it.claim() {
			batch = append(batch, it)
		}
		if len(batch) == l.opt.Batch {
			return batch
		}

		select {
		case it = <-l.queue:
			continue
		default:
		}

		if len(batch) >= pace.size {
			return batch
		}
		if over == nil {
			over = time.After(time.Until(pace.until))
		}

		select {
		case it = <-l.queue:
		case <-over:
			return batch
		}
	}
}
