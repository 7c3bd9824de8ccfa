package revocation

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"chancery/ca"
)

// crlNumbers assigns numbers to concurrently issued CRLs of one issuer. The number is part of the signed data, so it is
// assigned early. But numbers must increase in ledger order (RFC 5280 §5.2.3), so each CRL waits for the previous one's turn
// to end.
type crlNumbers struct {
	mu     sync.Mutex
	moved  *sync.Cond
	last   uint64          // number
	taken  uint64          // turns
	served uint64          // finished turns, contiguous
	left   map[uint64]bool // finished turns after a gap
	floor  uint64          // a number that was published in a period that the database has lost

	// start is the Unix time of this server start, for an issuer that already existed; otherwise 0. See [crlNumbers.atStart].
	start uint64
	older bool // there may be CRLs below the floor of this start; only while CRLs are examined
}

// raiseFloor makes all future numbers greater than the given one.
func (n *crlNumbers) raiseFloor(number uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.floor = max(n.floor, number)
}

// atStart returns the floor for numbers after a server start. The database may have been rolled back undetectably, and its
// next numbers already published (RFC 5280 §5.2.3). So the floor is the time multiplied by 100, or lies in the range that
// [NumbersBegin] chose after a restore. It would take more than a hundred CRLs per second for a later start to begin too low.
// Because it is only a floor, a clock that goes back lowers nothing.
func (n *crlNumbers) atStart(last uint64) uint64 {
	if last>>numberRange > 0 {
		return n.start << 24
	}
	return n.start * 100 % (1 << numberRange)
}

// ofEarlierStart returns the CRLs of earlier starts, besides those that are due: they are reissued, as a database that was
// rolled back would otherwise keep serving one that is older than what was published.
func (pub *Publisher) ofEarlierStart(ctx context.Context, is *ca.Issuer, due []ca.CRLRecord) (out []ca.CRLRecord, err error) {
	numbers := &pub.stateOf(is).numbers
	if !numbers.older || is.KeyAway() {
		return nil, nil
	}
	if numbers.start == 0 {
		numbers.start = uint64(max(0, pub.cfg.Now().Unix()))
	}

	list, err := pub.cfg.Storage.CRLs.CRLs(ctx, is.SPKI())
	if err != nil {
		return nil, err
	}

	numbers.older = false
	for _, r := range list {
		if r.Number == 0 || r.Number > numbers.atStart(r.Number) {
			continue
		}
		numbers.older = true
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
	if n.moved == nil {
		n.moved, n.left = sync.NewCond(&n.mu), map[uint64]bool{}
	}
	if n.served == n.taken { // nothing is in progress: assigned but unused numbers are free again
		n.last = last
	}
	n.taken, n.last = n.taken+1, max(n.last, last, n.floor)+1
	return n.taken, n.last
}

// await waits until all turns before this one are over.
func (n *crlNumbers) await(turn uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.served+1 < turn {
		n.moved.Wait()
	}
}

// endTurn ends a turn, used or not; it may be called again.
func (n *crlNumbers) endTurn(turn uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if turn > n.served {
		n.left[turn] = true
	}
	for n.left[n.served+1] {
		n.served++
		delete(n.left, n.served)
	}
	n.moved.Broadcast()
}

// parallel runs as many tasks at once as there are processors: a CRL is mostly CPU work.
type parallel struct {
	running sync.WaitGroup
	slots   chan struct{}
	mu      sync.Mutex
	ended   []func(func(*ca.Issuer, error))
}

func (s *parallel) run(task func() (*ca.Issuer, error)) {
	if s.slots == nil {
		s.slots = make(chan struct{}, runtime.GOMAXPROCS(0))
	}

	s.slots <- struct{}{}
	s.running.Go(func() {
		is, err := task()
		s.mu.Lock()
		s.ended = append(s.ended, func(tell func(*ca.Issuer, error)) { tell(is, err) })
		s.mu.Unlock()
		<-s.slots
	})
}

// wait reports the outcome of each.
func (s *parallel) wait(tell func(*ca.Issuer, error)) {
	s.running.Wait()
	for _, e := range s.ended {
		e(tell)
	}
}

// numberRange is how many bits of a CRL number count within one ledger. A successor begins the next range, so that its CRLs
// are newer than any that the predecessor may still have issued (RFC 5280 §5.2.3).
const numberRange = 40

// NumbersBegin returns where the CRL numbers of a successor begin: the next range, or one derived from the clock, so that a
// second restore from one backup is above the first.
func NumbersBegin(last uint64, now time.Time) uint64 {
	return max((last>>numberRange+1)<<numberRange, uint64(now.Unix())<<24)
}
