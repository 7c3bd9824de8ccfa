package audit

import (
	"context"
	"fmt"
	"time"
)

// RanAhead reports whether a future date came from a clock that had run ahead, rather than being seen by one that is now
// behind. The dated entry is at or after the given index. The entries show which: a clock that jumped left a gap between past
// and future entries, while a clock that is behind finds entries spread over the whole interval.
func (l *Ledger) RanAhead(ctx context.Context, from uint64, now, dated time.Time) (bool, error) {
	var failed error
	at := func(index uint64) time.Time {
		leaf, err := l.Leaf(ctx, index)
		if err != nil && failed == nil {
			failed = fmt.Errorf("reading the time of entry %d: %w", index, err)
		}
		return leaf.Time
	}

	size := l.Head().Size
	if size == 0 || at(0).After(now) { // nothing is older than the ledger
		return false, failed
	}

	after := min(from, size-1)
	for after < size && !at(after).After(now) && failed == nil {
		after++
	}
	if after == size || failed != nil {
		return true, failed
	}

	before := after // the last entry that is not ahead: found by exponential, then binary search
	for step := uint64(1); at(before).After(now) && failed == nil; step *= 2 {
		after, before = before, before-min(step, before)
	}

	for after-before > 1 && failed == nil {
		if middle := before + (after-before)/2; at(middle).After(now) {
			after = middle
		} else {
			before = middle
		}
	}

	return at(after).Sub(at(before)) >= dated.Sub(now)/2, failed
}

// MaxBackward is how far an entry may be dated before its predecessor without an alarm.
const MaxBackward = 2 * time.Second

// newestEntry is what the sequencer remembers in order to notice a clock that goes back.
type newestEntry struct {
	at      time.Time
	foreign bool // another node wrote it
}

// followedBy returns the next entry of this node, and raises an alarm if the previous one is ahead of the clock. An entry that
// merely waited, as in a node that was frozen, raises none, nor does one that a recovery replays with its old time.
func (n newestEntry) followedBy(index uint64, at time.Time, opt *Options) newestEntry {
	if back := n.at.Sub(at); back > MaxBackward && !opt.Recover && n.at.Sub(opt.Now()) > MaxBackward {
		text := "ALARM: the clock went back; entries are ordered by index, not by time"
		if n.foreign {
			text = "ALARM: the clock of another node is ahead of this one's; chancery status on each node tells which is wrong"
		}
		opt.Log.Error(text, "entry", index, "back", back)
	}
	return newestEntry{at: at}
}
