package evidence

import (
	"errors"
	"fmt"
	"time"

	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// ErrEmptyPeriod means that the log has no entry in the period.
var ErrEmptyPeriod = errors.New("the audit log has no entry in this period")

// span is the entries of the period. The server chooses the dates, and must not be able to hide a signature by dating it elsewhere. So the
// span reaches from the first entry that is dated in the period to the last, whatever the dates of those between them. It then goes on,
// in both directions, up to the entry whose date is nearest to the period. Consecutive periods of one log leave no entry out.
//
// With entries dated Nov 30, Dec 1, Dec 31, 2099, 2020, Jan 1 and Jan 2, December is the second to the fifth.
type span struct {
	from, until time.Time // the first instant of the period, and the first after it
	first, last uint64
	size        uint64    // of the log
	begins      time.Time // the time of entry 0
	ends        time.Time // of the log's last entry
	goesOn      bool      // a later entry is dated after the period, so the period is over
	misdated    uint64    // entries of the span that are dated outside the period
}

func (s span) has(index uint64) bool { return s.first <= index && index <= s.last }

// spanFinder is given the time of each entry in turn.
type spanFinder struct {
	span

	dated         uint64    // entries that are dated in the period
	nearestBefore time.Time // among the entries before the first of these
	nearestAfter  time.Time // among the entries after the last
}

func (f *spanFinder) add(index uint64, at time.Time) {
	f.ends = at
	if index == 0 {
		f.begins = at
	}

	switch {
	case at.Before(f.from):
		if f.dated == 0 && !at.Before(f.nearestBefore) {
			f.nearestBefore = at
			f.first = index + 1
		}

	case at.Before(f.until):
		f.dated++
		f.goesOn = false

	case f.dated > 0 && (!f.goesOn || at.Before(f.nearestAfter)):
		f.nearestAfter = at
		f.goesOn = true
		f.last = index - 1
	}
}

func (f *spanFinder) result() (span, error) {
	if f.dated == 0 {
		return span{}, fmt.Errorf("%w; its entries are from %s to %s (UTC)", ErrEmptyPeriod, dayText(f.begins), dayText(f.ends))
	}

	if !f.goesOn {
		f.last = f.size - 1
	}
	f.misdated = f.last - f.first + 1 - f.dated
	return f.span, nil
}

// findSpan reads the times of all entries. It verifies nothing: the pass that follows does, and names what is wrong with an entry.
func findSpan(log *folder.Folder, from, until time.Time, progress func(done, of uint64) error) (span, error) {
	about, err := log.About()
	if err != nil {
		return span{}, err
	}

	size := about.Size
	finder := spanFinder{from: from, until: until, size: size}

	var l leaf.Leaf
	for first := uint64(0); first < size; first += folder.Width {
		if err := progress(first, size); err != nil {
			return span{}, err
		}

		width := min(folder.Width, size-first)
		bundle, err := log.Bundle(first/folder.Width, width)
		if err != nil {
			return span{}, err
		}

		for index := first; index < first+width; index++ {
			entry, rest, _ := folder.Next(bundle)
			if err := leaf.Decode(entry, &l); err != nil {
				return span{}, fmt.Errorf("entry %d: %w", index, err)
			}

			finder.add(index, timeOf(&l))
			bundle = rest
		}
	}

	return finder.result()
}

func timeOf(l *leaf.Leaf) time.Time { return time.UnixMicro(l.Time).UTC() }
