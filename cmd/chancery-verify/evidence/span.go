package evidence

import (
	"errors"
	"fmt"
	"time"

	"chancery/cmd/chancery-verify/internal/folder"
	"chancery/cmd/chancery-verify/internal/leaf"
)

// ErrEmptyPeriod means that the log has no entry in the period.
var ErrEmptyPeriod = errors.New("the audit log has no entry in this period")

// span is the entries of the period: from the first that is dated in it to the last, whatever the dates of those between them. The
// server chooses the dates, so it could otherwise hide a signature by dating it elsewhere.
type span struct {
	first, last uint64
	size        uint64    // of the log
	begins      time.Time // the time of entry 0
	ends        time.Time // of the log's last entry
	goesOn      bool      // that entry is later than the period, so the period is over
	misdated    uint64    // entries of the span that are dated outside the period
}

func (s span) has(index uint64) bool { return s.first <= index && index <= s.last }

// findSpan reads the times of all entries. It verifies nothing: the pass that follows does, and names what is wrong with an entry.
func findSpan(log *folder.Folder, from, until time.Time, progress func(done, of uint64) error) (span, error) {
	about, err := log.About()
	if err != nil {
		return span{}, err
	}

	s := span{size: about.Size}
	var dated uint64 // entries that are dated in the period
	var l leaf.Leaf
	for first := uint64(0); first < s.size; first += folder.Width {
		if err := progress(first, s.size); err != nil {
			return span{}, err
		}

		bundle, err := log.Bundle(first/folder.Width, min(folder.Width, s.size-first))
		if err != nil {
			return span{}, err
		}

		for index := first; index < min(first+folder.Width, s.size); index++ {
			entry, rest, _ := folder.Next(bundle)
			if err := leaf.Decode(entry, &l); err != nil {
				return span{}, fmt.Errorf("entry %d: %w", index, err)
			}
			bundle = rest

			s.ends = timeOf(&l)
			if index == 0 {
				s.begins = s.ends
			}
			if s.ends.Before(from) || !s.ends.Before(until) {
				continue
			}

			if dated == 0 {
				s.first = index
			}
			s.last = index
			dated++
		}
	}

	if dated == 0 {
		return span{}, fmt.Errorf("%w; its entries are from %s to %s (UTC)", ErrEmptyPeriod, dayText(s.begins), dayText(s.ends))
	}

	s.goesOn = !s.ends.Before(until)
	s.misdated = s.last - s.first + 1 - dated
	return s, nil
}

func timeOf(l *leaf.Leaf) time.Time { return time.UnixMicro(l.Time).UTC() }
