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
	value *string // that they must contain; nil: any
}

// AllEntries is the To of an [OpeningQuery] without an upper bound.
const AllEntries = math.MaxInt64

// EntryOpenings selects the openings of one entry.
func EntryOpenings(index uint64) Selection {
	return Selection{query: OpeningsAt(index)}
}

// OpeningsOf selects the openings, in any entry, that contain a value; see [Opening.Is]. Of the notes of a batch it selects only
// those that contain it.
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

// Erase erases openings permanently: each page of them in one transaction with an entry that names them and says why. It
// returns how many there were; 0 writes nothing. What was erased before an error stays erased. The reason is recorded in the
// ledger forever and must not repeat what is erased. client is the requester's address, or "": each entry commits to it,
// unless that address is being erased.
func (l *Ledger) Erase(ctx context.Context, which Selection, reason, requester, client string) (erased int, err error) {
	if which.value != nil && hasValue(TagAddress, []string{client}, *which.value) {
		client = ""
	}

	defer func() {
		if erased == 0 {
			return
		}
		if err := l.st.Scrub(context.WithoutCancel(ctx)); err != nil { // after an error too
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

	var unreadable error // one stretch must not keep the values of all later ones from being erased
	which.query.Unreadable = func(err error) { unreadable = cmp.Or(unreadable, err) }

	for conflicts := 0; ; {
		page, err := l.firstPageToErase(ctx, which)
		if err != nil {
			return erased, fmt.Errorf("looking for personal values: %w", err)
		}
		if len(page.whole)+len(page.partly) == 0 {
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
		if errors.Is(err, ErrConflict) && conflicts < 1000 { // someone else erased some of them
			conflicts++
			continue
		}
		if err != nil {
			return erased, fmt.Errorf("erasing personal values: %w", err)
		}
		which.query.From = page.next
	}
}

// toErase is a page of what is to be erased.
type toErase struct {
	whole  []OpeningRef
	partly []remainingNotes
	next   uint64 // where the next page begins
}

// remainingNotes is what is kept of the notes that an entry holds.
type remainingNotes struct {
	index       uint64
	notes       Private
	retainUntil time.Time
}

func (p *toErase) add(s StoredOpenings, o Opening, value *string) {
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

	p.whole = append(p.whole, OpeningRef{s.Index, o.Tag})
}

// firstPageToErase finds the first page of what is to be erased.
func (l *Ledger) firstPageToErase(ctx context.Context, which Selection) (page toErase, err error) {
	const maxPartly = 32 // each is an entry of its own, and they are written at once
	full := errors.New("page is full")
	err = l.st.Openings(ctx, which.query, func(s StoredOpenings) error {
		for _, o := range s.Openings {
			page.add(s, o, which.value)
		}
		if len(page.whole) >= erasePage || len(page.partly) >= maxPartly {
			return full
		}
		return nil
	})
	if errors.Is(err, full) {
		err = nil
	}

	return page, err
}

// recall brings what a page erases into the database. Entries are archived by the tile, so one of each is enough.
func (p *toErase) recall(ctx context.Context, recall func(context.Context, uint64) error) error {
	if recall == nil {
		return nil
	}

	tiles := map[uint64]bool{}
	for _, r := range p.whole {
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

// erasePage returns how many openings it has erased, after an error too.
func (l *Ledger) erasePage(ctx context.Context, page toErase, record func(...OpeningRef) Entry) (int, error) {
	if len(page.whole) > 0 {
		if _, err := l.Append(ctx, record(page.whole...), EraseOpenings{page.whole}); err != nil {
			return 0, err
		}
	}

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
			e.Private, e.retainUntil = append(e.Private, rest.notes), rest.retainUntil
			if _, err = l.Append(ctx, e, EraseOpenings{refs}, KeepNotes{intent}); err == nil {
				n.Add(1)
			}

			return err
		})
	}

	err := g.Wait()
	return len(page.whole) + int(n.Load()), err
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
