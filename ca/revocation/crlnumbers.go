package revocation

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"chancery/ca"
)

// crlNumbers assigns numbers to the CRLs of one issuer that are issued concurrently.
//
// The number is part of the signed data, so it is assigned before the costly encoding. But numbers must increase in the order of the audit
// log (RFC 5280 §5.2.3). So this works like a ticket lock: each number comes with a turn, and a CRL records its intent only when all
// earlier turns have ended.
type crlNumbers struct {
	mu         sync.Mutex
	turnEnded  *sync.Cond
	last       uint64          // the last number that was assigned
	turnsGiven uint64          // how many turns were handed out
	turnsEnded uint64          // all turns up to this one have ended
	endedEarly map[uint64]bool // turns that ended before an earlier turn did
	floor      uint64          // a number that was published in a period that the database has lost

	// These two are guarded by Publisher.mu.
	start        uint64 // the Unix time of this server start if the issuer already had CRLs, else 0; see [crlNumbers.floorAtStart]
	hasOlderCRLs bool   // there may still be CRLs whose numbers are below the floor of this start
}

// raiseFloor makes all future numbers greater than the given one.
func (n *crlNumbers) raiseFloor(number uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.floor = max(n.floor, number)
}

// floorAtStart returns a lower bound for the numbers that are assigned after this server start. last is a number that the issuer
// has used.
//
// The database may have been rolled back without anyone noticing, so that its next numbers are already published (RFC 5280
// §5.2.3). The bound is therefore taken from the clock. It is the Unix time multiplied by 100, so a later start begins too low
// only after more than a hundred CRLs a second. After a restore or a recovery it is on the scale that [NumbersBegin] chose.
// Because it is only a lower bound, a clock that goes back lowers nothing.
func (n *crlNumbers) floorAtStart(last uint64) uint64 {
	if last>>numberRange > 0 {
		return n.start << 24
	}
	return n.start * 100 % (1 << numberRange)
}

// crlsOfEarlierStarts returns the CRLs from before this server start, besides the CRLs that are due. They are reissued, because a database
// that was rolled back would otherwise keep serving a CRL that is older than a CRL already published.
func (pub *Publisher) crlsOfEarlierStarts(ctx context.Context, is *ca.Issuer, due []ca.CRLRecord) (out []ca.CRLRecord, err error) {
	numbers := &pub.stateOf(is).numbers
	if !numbers.hasOlderCRLs || is.KeyUnavailable() {
		return nil, nil
	}
	if numbers.start == 0 {
		numbers.start = uint64(max(0, pub.cfg.Now().Unix()))
	}

	list, err := pub.cfg.Storage.CRLs.CRLs(ctx, is.SPKI())
	if err != nil {
		return nil, fmt.Errorf("looking for CRLs from before this start: %w", err)
	}

	// The flag stays set until a round finds none, so a CRL whose replacement failed is found again.
	numbers.hasOlderCRLs = false
	for _, r := range list {
		if r.Number == 0 || r.Number > numbers.floorAtStart(r.Number) {
			continue
		}
		numbers.hasOlderCRLs = true
		if !slices.ContainsFunc(due, func(d ca.CRLRecord) bool { return d.CRLKey == r.CRLKey }) {
			out = append(out, r)
		}
	}

	return out, nil
}

// reserve returns the next turn, counted from 1, and a number above last.
func (n *crlNumbers) reserve(last uint64) (turn, number uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.turnEnded == nil {
		n.turnEnded = sync.NewCond(&n.mu)
		n.endedEarly = map[uint64]bool{}
	}

	// When no CRL is in progress, numbers that were assigned but never recorded in an intent are free again.
	if n.turnsEnded == n.turnsGiven {
		n.last = last
	}

	n.turnsGiven++
	n.last = max(n.last, last, n.floor) + 1
	return n.turnsGiven, n.last
}

// await waits until all turns before this one are over.
func (n *crlNumbers) await(turn uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.turnsEnded+1 < turn {
		n.turnEnded.Wait()
	}
}

// endTurn ends a turn, whether it was used or not. It is idempotent.
func (n *crlNumbers) endTurn(turn uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if turn > n.turnsEnded {
		n.endedEarly[turn] = true
	}
	for n.endedEarly[n.turnsEnded+1] {
		n.turnsEnded++
		delete(n.endedEarly, n.turnsEnded)
	}
	n.turnEnded.Broadcast()
}

// parallel runs as many tasks at once as there are processors: a CRL is mostly CPU work.
type parallel struct {
	running sync.WaitGroup
	slots   chan struct{}
	mu      sync.Mutex
	ended   []taskOutcome
}

// taskOutcome is how the task for a CRL of an issuer ended.
type taskOutcome struct {
	issuer *ca.Issuer
	err    error
}

func (s *parallel) run(task func() (*ca.Issuer, error)) {
	if s.slots == nil {
		s.slots = make(chan struct{}, runtime.GOMAXPROCS(0))
	}

	s.slots <- struct{}{}
	s.running.Go(func() {
		is, err := task()
		s.mu.Lock()
		s.ended = append(s.ended, taskOutcome{is, err})
		s.mu.Unlock()
		<-s.slots
	})
}

// wait waits for all tasks, and then calls report with the outcome of each.
func (s *parallel) wait(report func(*ca.Issuer, error)) {
	s.running.Wait()
	for _, outcome := range s.ended {
		report(outcome.issuer, outcome.err)
	}
}

// numberRange is how many bits of a CRL number count within one audit log. After a restore or a recovery, the numbers continue in a higher
// range, so that they are above any that were used in the meantime (RFC 5280 §5.2.3).
const numberRange = 40

// NumbersBegin returns where an issuer's CRL numbers continue after a restore or a recovery. That is the range after the range of last or,
// if it is higher, a number derived from the clock, so that a second restore from the same backup is above the first.
func NumbersBegin(last uint64, now time.Time) uint64 {
	return max((last>>numberRange+1)<<numberRange, uint64(now.Unix())<<24)
}
