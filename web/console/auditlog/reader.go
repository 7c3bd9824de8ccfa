package auditlog

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/web/console/kit"
	"chancery/web/console/services"
)

// Summary is the audit log in short.
type Summary struct {
	Size   string
	Root   string
	Signed kit.Badge
	Covers string        // size of the newest checkpoint, "" before the first
	Newest kit.Timestamp // time of the newest entry that it covers
	Origin kit.Untrusted
	Note   []kit.Untrusted // its lines
}

// Summary reads head and newest checkpoint. A checkpoint has no time of its own (C2SP
// tlog-checkpoint); the newest entry that it covers has.
func (rd *Reader) Summary(ctx context.Context, v *kit.View) (Summary, error) {
	head := rd.Recorder.Head()
	root := head.Root()
	d := Summary{Size: kit.Thousands(head.Size), Root: hex.EncodeToString(root[:])}
	text, err := rd.AuditLog.Checkpoint(ctx)
	if errors.Is(err, audit.ErrNotFound) {
		d.Signed = v.Badge("warn", "checkpoint.none")
		return d, nil
	}
	if err != nil {
		return d, err
	}

	for line := range strings.Lines(text) {
		d.Note = append(d.Note, kit.Untrusted(strings.TrimSuffix(line, "\n")))
	}

	origin, size, err := checkpointHead(text)
	if err != nil {
		return d, err
	}
	d.Origin, d.Covers = kit.Untrusted(origin), kit.Thousands(size)
	d.Signed = v.Badge("ok", "checkpoint.all") // even if it grew since the head was read
	if size < head.Size {
		d.Signed = v.Badge("idle", "checkpoint.behind", head.Size-size)
	}

	if size > 0 && size <= head.Size {
		err = rd.Entries.Leaves(ctx, size-1, size, func(_ uint64, leaf []byte) error {
			if l, err := audit.DecodeLeaf(leaf); err == nil {
				d.Newest = v.Timestamp(l.Time)
			}
			return nil
		})
	}

	return d, err
}

// checkpointHead reads origin and size of a checkpoint (C2SP tlog-checkpoint).
func checkpointHead(note string) (origin string, size uint64, err error) {
	lines := strings.SplitN(note, "\n", 3)
	if len(lines) < 3 {
		return "", 0, errors.New("the newest checkpoint has fewer than three lines")
	}
	if size, err = strconv.ParseUint(lines[1], 10, 63); err != nil {
		return "", 0, fmt.Errorf("size of the newest checkpoint: %w", err)
	}
	return lines[0], size, nil
}

// Leaf reads the bytes of one entry.
func (rd *Reader) Leaf(ctx context.Context, index uint64) (leaf []byte, err error) {
	err = rd.Entries.Leaves(ctx, index, index+1, func(_ uint64, b []byte) error { leaf = slices.Clone(b); return nil })
	if err == nil && leaf == nil {
		err = fmt.Errorf("%w: entry %d", audit.ErrNotFound, index)
	}
	return leaf, err
}

// Time returns when an entry was written; zero if it cannot be decoded.
func (rd *Reader) Time(ctx context.Context, index uint64) (at time.Time, err error) {
	err = rd.Entries.Leaves(ctx, index, index+1, func(_ uint64, leaf []byte) error {
		if l, err := audit.DecodeLeaf(leaf); err == nil {
			at = l.Time
		}
		return nil
	})
	return at, err
}

// Requester returns who asked for the operation that an entry begins or closes; "" if the audit log does not say.
func (rd *Reader) Requester(ctx context.Context, v *kit.View, index uint64) (kit.Untrusted, error) {
	if index >= rd.Recorder.Head().Size { // another node wrote it just now
		return "", nil
	}

	var l audit.Leaf
	read := func(_ uint64, raw []byte) error {
		l, _ = audit.DecodeLeaf(slices.Clone(raw)) // an unreadable one names nobody
		return nil
	}
	err := rd.Entries.Leaves(ctx, index, index+1, read)
	if err == nil && l.Kind == audit.KindDone {
		err = rd.Entries.Leaves(ctx, l.Closes, l.Closes+1, read)
	}

	if uses := activity.UsesOf(l, audit.Leaf{}); err == nil && len(uses) == 1 && uses[0].Requester != "" {
		return v.Requester(uses[0].Requester), nil
	}

	return "", err
}

// Reader is how the console reads the audit log.
type Reader struct {
	*services.Core
}

// historyRows is how many entries a page about something else shows.
const historyRows = 12

// History returns the newest entries that match a filter.
func (rd *Reader) History(ctx context.Context, v *kit.View, f audit.Filter) (out []Row, err error) {
	page, err := rd.operations(ctx, audit.NoIndex, f, historyRows)
	if err != nil {
		return nil, err
	}
	return rd.rows(ctx, v, page.Found)
}

// rows puts operations into words.
func (rd *Reader) rows(ctx context.Context, v *kit.View, found []audit.Found) (rows []Row, _ error) {
	n := rd.namesWithCertificates(ctx, v)
	for _, one := range found {
		row, err := rd.rowWithReason(ctx, v, n, one)
		if err != nil {
			return nil, err
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// State changes with every new entry; see [kit.Topic].
func (rd *Reader) State(time.Time) string { return strconv.FormatUint(rd.Recorder.Head().Size, 10) }

// ID returns the audit log's ID; zero before its first entry.
func (rd *Reader) ID(ctx context.Context) (audit.LedgerID, error) {
	if rd.Recorder.Head().Size == 0 {
		return audit.LedgerID{}, nil
	}
	raw, err := rd.Leaf(ctx, 0)
	if err != nil {
		return audit.LedgerID{}, err
	}
	genesis, err := audit.DecodeLeaf(raw)
	return genesis.Ledger, err
}
