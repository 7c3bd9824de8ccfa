package audit

import (
	"context"
	"fmt"
	"time"
)

// RanAhead explains a date that lies in the future. It reports true if the date came from a clock that had run ahead, and false
// if it is the present clock that is behind. The entry with that date is at or after the index from.
//
// The audit log shows which is the case. A clock that jumped ahead left a gap between the past entries and the future entries, while a
// clock that is behind finds entries spread over the whole interval.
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
	if size == 0 || at(0).After(now) { // a clock that is before genesis is certainly behind
		return false, failed
	}

	// Find an entry that is dated in the future.
	after := min(from, size-1)
	for after < size && !at(after).After(now) {
		if failed != nil {
			break
		}
		after++
	}
	if after == size || failed != nil {
		return true, failed
	}

	// Find the last entry before it that is not, by exponential and then binary search.
	before := after
	for step := uint64(1); at(before).After(now) && failed == nil; step *= 2 {
		after = before
		before -= min(step, before)
	}

	for after-before > 1 && failed == nil {
		if middle := before + (after-before)/2; at(middle).After(now) {
			after = middle
		} else {
			before = middle
		}
	}

	// It was a jump if the gap between the two makes up at least half of the way to the date.
	return at(after).Sub(at(before)) >= dated.Sub(now)/2, failed
}

// MaxBackward is how far an entry may be dated before its predecessor without an alarm.
const MaxBackward = 2 * time.Second

// newestEntry is what the sequencer remembers in order to notice a clock that goes back.
type newestEntry struct {
	at      time.Time
	foreign bool // another node wrote it
}

// followedBy returns the state after the next entry of this node, and logs an alarm if the clock has gone back.
func (n newestEntry) followedBy(index uint64, at time.Time, opt *Options) newestEntry {
	next := newestEntry{at: at}

	// A recovery replays entries with their old dates.
	back := n.at.Sub(at)
	if back <= MaxBackward || opt.Recover {
		return next
	}

	// An entry that merely waited, as in a node that was frozen, is old too. So the clock itself must be behind.
	if n.at.Sub(opt.Now()) > MaxBackward {
		text := "ALARM: the clock went back; entries are ordered by index, not by time"
		if n.foreign {
			text = "ALARM: the clock of another node is ahead of this one's; chancery status on each node tells which is wrong"
		}
		opt.Log.Error(text, "entry", index, "back", back)
	}

	return next
}
