package queue

import (
	"slices"
	"time"

	"chancery/internal/gate"
)

// line holds the callers that wait for a slot, in the order of their arrival. The queue's lock guards it.
type line []waiter

type waiter struct {
	since    time.Time
	place    int           // in the line when it came; the first has 1
	admitted chan struct{} // is closed when it has a slot
}

func (l *line) join() (admitted chan struct{}) {
	admitted = make(chan struct{})
	*l = append(*l, waiter{since: time.Now(), place: len(*l) + 1, admitted: admitted})
	return admitted
}

// leave removes a waiter, and reports whether it was still in the line.
func (l *line) leave(admitted chan struct{}) bool {
	i := slices.IndexFunc(*l, func(w waiter) bool { return w.admitted == admitted })
	if i < 0 {
		return false
	}
	*l = slices.Delete(*l, i, i+1)
	return true
}

func (l *line) admitFirst() {
	close((*l)[0].admitted)
	*l = (*l)[1:]
}

func (l *line) longestWait() time.Duration {
	if len(*l) == 0 {
		return 0
	}
	return time.Since((*l)[0].since)
}

const (
	longWait = gate.LongWait   // nobody is refused before the first has waited this long, so a burst is served whole
	longLine = gate.LongLine   // is enough to keep fast HSMs busy
	maxWait  = 5 * time.Second // bounds the line of slow HSMs, which would otherwise sign only for clients that have given up

	// minSample is the fewest places from which the pace of a line is estimated. With fewer, the pause of a failover would look like
	// a very slow HSM.
	minSample = 32
)

// overloaded reports whether a newcomer should be refused, which cuts a lasting demand down to the limit of the HSMs.
func (l *line) overloaded() bool {
	waited := l.longestWait()
	if waited < longWait {
		return false
	}

	// The line is taken to go on at the pace at which the first has moved up.
	perPlace := waited / time.Duration(max((*l)[0].place, minSample))
	expectedWait := perPlace * time.Duration(len(*l))
	return len(*l) > longLine || expectedWait >= maxWait
}
