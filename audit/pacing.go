package audit

import "time"

// pacing says how long the next batch waits for more items: until it has size of them, or until the deadline. The zero value does
// not wait.
type pacing struct {
	size  int
	until time.Time
}

const (
	crowd    = 8 // with fewer concurrent writers than this, a batch never waits
	maxPause = 10 * time.Millisecond
)

// paceAfter returns the pacing after a commit, given how many items it wrote or found queued. Much of a commit's cost is the same
// for any size. So under load the next batch waits for as many items, but at most twice as long as this commit took.
func paceAfter(items int, took time.Duration) pacing {
	if items < crowd {
		return pacing{}
	}
	return pacing{items, time.Now().Add(min(2*took, maxPause))}
}

// collectBatch takes the next batch from the queue, beginning with first. It leaves out items that their callers have cancelled.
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

		// The queue is empty. Wait for more only if the last commit suggests that more will come.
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
