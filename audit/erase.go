package audit

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// Selection says which openings are to be erased.
type Selection struct {
	query OpeningQuery
	value *string // if not nil, only openings that contain this value
}

// AllEntries is the To of an [OpeningQuery] without an upper bound.
const AllEntries = math.MaxInt64

// EntryOpenings selects the openings of one entry.
func EntryOpenings(index uint64) Selection {
	return Selection{query: OpeningsAt(index)}
}

// OpeningsOf selects the openings, in any entry, that contain a value; see [Opening.Is]. Of the notes of a batch it selects only the notes
// that contain the value.
func OpeningsOf(value string) Selection {
	return Selection{query: OpeningQuery{To: AllEntries}, value: &value}
}

// OpeningsBefore selects the openings whose retention ended before the given time.
func OpeningsBefore(at time.Time) Selection {
	return Selection{query: OpeningQuery{To: AllEntries, Before: at}}
}

// erasePage is how many openings one entry erases: its list has to fit into a leaf, and concurrent issuance waits for its
// transaction.
const erasePage = 512

// Erase deletes openings permanently, and returns how many. It works page by page, and each page commits together with an entry
// that names its openings and says why. So a verifier can match every commitment with either an opening or an erasure. What was
// erased before an error stays erased, and if nothing matches, nothing is written.
//
// The reason is recorded in the audit log forever, and must not repeat what is erased. client is the requester's address, or "".
func (l *Ledger) Erase(ctx context.Context, which Selection, reason, requester, client string) (erased int, err error) {
	// The erasure's own entry commits to the requester's address, which must not bring back the value that is being erased.
	if which.value != nil && hasValue(TagAddress, []string{client}, *which.value) {
		client = ""
	}

	// Deleted values can linger in the database's files. They are scrubbed even if the erasure ends with an error.
	defer func() {
		if erased == 0 {
			return
		}
		if err := l.st.Scrub(context.WithoutCancel(ctx)); err != nil {
			l.opt.Log.Warn("erased values may stay in the database's log files for a while", "err", err)
		}
	}()

	record := func(refs ...OpeningRef) Entry {
		var list []byte
		for _, r := range refs {
			list = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(list, r.Index), uint16(r.Tag))
		}

		var f Fields
		f.Text(TagRequester, requester)
		f.Text(TagReason, reason)
		f.Uint64(TagCount, uint64(len(refs)))
		f.Bytes(TagErased, list)
		e := Event(OpErase, f)
		e.Private = []Private{{TagAddress, client}}
		return e
	}

	// One unreadable segment of the archive must not keep the values of all later segments from being erased, so its error waits.
	var unreadable error
	which.query.Unreadable = func(err error) { unreadable = cmp.Or(unreadable, err) }

	for conflicts := 0; ; {
		page, err := l.firstPageToErase(ctx, which)
		if err != nil {
			return erased, fmt.Errorf("looking for personal values: %w", err)
		}
		if len(page.entire)+len(page.partly) == 0 {
			if unreadable != nil {
				return erased, fmt.Errorf("%d personal values were erased, and others may remain in %w", erased, unreadable)
			}
			return erased, nil
		}

		if err := page.recall(ctx, l.opt.Recall); err != nil {
			return erased, fmt.Errorf("fetching personal values from the archive: %w", err)
		}

		n, err := l.erasePage(ctx, page, record)
		erased += n
		if errors.Is(err, ErrConflict) && conflicts < 1000 { // a concurrent erasure took some of them, so read the page again
			conflicts++
			continue
		}
		if err != nil {
			return erased, fmt.Errorf("erasing personal values: %w", err)
		}
		which.query.From = page.next
	}
}

// erasurePage is a page of what is to be erased.
type erasurePage struct {
	entire []OpeningRef     // openings that are deleted entirely
	partly []remainingNotes // notes of batches of which some remain
	next   uint64           // where the next page begins
}

// remainingNotes are the notes of a batch that survive an erasure. index is the entry that holds them so far.
type remainingNotes struct {
	index       uint64
	notes       Private
	retainUntil time.Time
}

// add puts an opening on the page, unless a value is given and the opening does not contain it.
func (p *erasurePage) add(s StoredOpenings, o Opening, value *string) {
	if value != nil && !o.Is(*value) {
		return
	}

	p.next = s.Index + 1
	if value != nil && o.Tag == TagNotes {
		notes, _ := ReadNotes(o.Value) // Is has read them
		if rest, left := notes.without(*value); left {
			p.partly = append(p.partly, remainingNotes{s.Index, rest, s.RetainUntil})
			return
		}
	}

	p.entire = append(p.entire, OpeningRef{s.Index, o.Tag})
}

// firstPageToErase finds the first page of what is to be erased.
func (l *Ledger) firstPageToErase(ctx context.Context, which Selection) (page erasurePage, err error) {
	const maxPartly = 32 // each is an entry of its own, and they are written at once
	full := errors.New("page is full")
	err = l.st.Openings(ctx, which.query, func(s StoredOpenings) error {
		for _, o := range s.Openings {
			page.add(s, o, which.value)
		}
		if len(page.entire) >= erasePage || len(page.partly) >= maxPartly {
			return full
		}
		return nil
	})
	if errors.Is(err, full) {
		err = nil
	}

	return page, err
}

// recall brings the page's openings back from the archive into the database, where they can be erased. Entries are archived in
// whole tiles, so one call for each tile is enough.
func (p *erasurePage) recall(ctx context.Context, recall func(context.Context, uint64) error) error {
	if recall == nil {
		return nil
	}

	tiles := map[uint64]bool{}
	for _, r := range p.entire {
		tiles[r.Index/TileWidth] = true
	}
	for _, rest := range p.partly {
		tiles[rest.index/TileWidth] = true
	}

	for n := range tiles {
		if err := recall(ctx, n*TileWidth); err != nil {
			return err
		}
	}

	return nil
}

// erasePage erases one page. It returns how many openings it has erased, even with an error. record makes the erasure's entry.
func (l *Ledger) erasePage(ctx context.Context, page erasurePage, record func(...OpeningRef) Entry) (int, error) {
	if len(page.entire) > 0 {
		if _, err := l.Append(ctx, record(page.entire...), EraseOpenings{page.entire}); err != nil {
			return 0, err
		}
	}

	// The notes of a batch share one opening. To erase some, that opening is deleted, and the erasure's entry commits to the
	// rest. The entries are appended concurrently, so that they can share a transaction.
	var g errgroup.Group
	var n atomic.Int64
	for _, rest := range page.partly {
		g.Go(func() error {
			holder, err := l.Leaf(ctx, rest.index)
			if err != nil {
				return err
			}

			root, _ := holder.Hash(TagNotesRoot)
			intent, movedBefore := holder.Uint(TagNotesOf)
			if !movedBefore {
				intent = rest.index
			}

			refs := []OpeningRef{{rest.index, TagNotes}}
			e := record(refs...)
			e.Fields.Hash(TagNotesRoot, root)
			e.Fields.Uint64(TagNotesOf, intent)
			e.Private = append(e.Private, rest.notes)
			e.retainUntil = rest.retainUntil // moving the notes does not prolong their retention
			if _, err = l.Append(ctx, e, EraseOpenings{refs}, KeepNotes{intent}); err == nil {
				n.Add(1)
			}

			return err
		})
	}

	err := g.Wait()
	return len(page.entire) + int(n.Load()), err
}

// eraseEvery is how often personal values past their retention are checked for.
const eraseEvery = 24 * time.Hour

// RunRetention erases personal values whose retention has ended, at once and then once a
// day, until ctx is done.
func (l *Ledger) RunRetention(ctx context.Context) error {
	timer := time.NewTicker(eraseEvery)
	defer timer.Stop()

	for {
		n, err := l.Erase(ctx, OpeningsBefore(l.opt.Now()), "retention ended", "node:"+l.opt.Node, "")
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			l.opt.Log.Error("personal values past their retention could not be erased; retrying in a day", "err", err)
		case n > 0:
			l.opt.Log.Info("personal values past their retention are erased", "count", n)
		}

		select {
		case <-timer.C:
		case <-ctx.Done():
			return nil
		}
	}
}
