package queue

import (
	"slices"
	"time"
)

// paceWindow is how far back the pace of the whole cluster is measured. It is well below the time after which a worker is killed.
const paceWindow = time.Second

// pace has the times at which the latest signatures completed, oldest first. The queue's lock guards it.
type pace []time.Time

// note adds a signature that has just completed, and keeps at most so many.
func (p *pace) note(keep int) {
	all := *p
	all = append(all, time.Now())
	*p = all[max(0, len(all)-keep):]
}

// recent returns how many signatures have completed within paceWindow.
func (p *pace) recent() int {
	older, _ := slices.BinarySearchFunc(*p, time.Now().Add(-paceWindow), time.Time.Compare)
	return len(*p) - older
}
