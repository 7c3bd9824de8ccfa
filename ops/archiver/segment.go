package archiver

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/audit/integrity"
)

// An archive segment is held in memory, so it ends at one of these limits.
const (
	maxEntries = 16384
	maxBytes   = 16 << 20 // of entries
)

// addSegment archives the entries after the newest archive segment, if enough of them are old, and reports whether it did.
func (a *Archiver) addSegment(ctx context.Context, newest archive.Segment) (added bool, err error) {
	c, err := a.oldEntries(ctx, newest.To)
	if err != nil {
		return false, err
	}
	if c == nil {
		return false, nil
	}
	if err := a.claimStore(ctx); err != nil {
		return false, err
	}

	last, err := audit.DecodeLeaf(c.Leaves[len(c.Leaves)-1])
	if err != nil {
		return false, err
	}

	ended := a.notAfterRetention(last.Time).UTC()
	if err := a.Storage.Collect(ctx, c, ended); err != nil {
		return false, err
	}

	// 1. The copy. A crash leaves files that nothing refers to; the next attempt usually writes the same ones.
	summary, err := integrity.Summarize(c)
	if err != nil {
		return false, err
	}

	var r archive.Record
	err = a.store(ctx, func() (err error) {
		r, err = a.Files.Write(ctx, a.Ledger.ID(), c)
		return err
	})
	if err != nil {
		return false, err
	}

	r.Summary, r.Horizon = summary, ended
	if newest.Horizon.After(r.Horizon) {
		r.Horizon = newest.Horizon
	}
	audit.Failpoint("archive-written")

	// 2. It is read back, and checked against the tree.
	if err := a.verifyCopy(ctx, r); err != nil {
		return false, fmt.Errorf("reading back the copy of %s: %w", r, err)
	}

	// 3. The entry. From here on readers may go to the archive, and rows may be deleted.
	entry, row, err := r.Announce()
	if err != nil {
		return false, err
	}
	announced, err := a.Ledger.Append(ctx, entry, row)
	if err != nil {
		return false, err
	}

	audit.Failpoint("archive-announced")
	a.Log.Info("history is archived", "from", r.From, "to", r.To-1, "until", summary.Last, "folder", r.Folder)
	s := archive.Segment{Record: r, Raw: row.Raw, Entry: announced.Index}
	if a.checked == r.From {
		if err := a.noteChecked(s); err != nil {
			return false, err
		}
	}

	return true, a.clear(ctx, s, c)
}

// verifyCopy reads an archive segment from the store, and checks it.
func (a *Archiver) verifyCopy(ctx context.Context, r archive.Record) error {
	_, err := a.readVerified(ctx, r)
	return err
}

func (a *Archiver) readVerified(ctx context.Context, r archive.Record) (*archive.Contents, error) {
	c, err := a.Files.Read(ctx, r)
	if err != nil {
		return nil, err
	}
	head, err := a.Tree.Head(ctx)
	if err != nil {
		return nil, err
	}
	return c, integrity.CheckCopy(ctx, a.Tree, head.Size, r, c)
}

// oldEntries returns the entries of the next archive segment, or nil if it is not due. An archive segment that is not full waits for
// another quarter of the retention, so that an idle CA makes few.
func (a *Archiver) oldEntries(ctx context.Context, from uint64) (*archive.Contents, error) {
	signed, err := a.signedSize(ctx)
	if err != nil {
		return nil, err
	}

	safe := min(signed, a.Swept())
	full := min(from+maxEntries, (from/archive.Block+1)*archive.Block)
	old := a.now().Add(-a.After)

	to, overdue := from, false
	for ; to < full && to+audit.TileWidth <= safe; to += audit.TileWidth {
		date, err := a.dateOf(ctx, to+audit.TileWidth-1, safe)
		if err != nil {
			return nil, err
		}
		if !date.Before(old) {
			break
		}
		overdue = overdue || date.Before(old.Add(-a.After/4))
	}

	if to < full && !overdue {
		return nil, nil
	}

	c := &archive.Contents{From: from}
	for size := 0; c.To() < to && size < maxBytes; {
		err := a.Tree.Leaves(ctx, c.To(), c.To()+audit.TileWidth, func(_ uint64, leaf []byte) error {
			c.Leaves = append(c.Leaves, leaf)
			size += len(leaf)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	return c, nil
}

// dateOf returns the date of an entry. If that is in the future, the clock had run ahead, and a later entry below end stands in.
func (a *Archiver) dateOf(ctx context.Context, index, end uint64) (time.Time, error) {
	for step := uint64(1); ; step *= 2 {
		l, err := a.Ledger.Leaf(ctx, index)
		if err != nil {
			return time.Time{}, err
		}
		if !l.Time.After(a.now()) || index == end-1 {
			return l.Time, nil
		}
		index = min(index+step, end-1)
	}
}

// notAfterRetention limits a date from the audit log, which may come from a clock that had run ahead.
func (a *Archiver) notAfterRetention(date time.Time) time.Time {
	if old := a.now().Add(-a.After); old.Before(date) {
		return old
	}
	return date
}

func (a *Archiver) signedSize(ctx context.Context) (uint64, error) {
	note, err := a.Checkpoints.Latest(ctx)
	if errors.Is(err, audit.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	body, _, _ := strings.Cut(note, "\n\n")
	c, err := audit.ParseCheckpoint(body + "\n")
	return c.Size, err
}
