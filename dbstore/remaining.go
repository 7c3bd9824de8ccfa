package dbstore

import (
	"context"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/archive"
)

// EachRemainingLeaf calls fn in order for the leaves from an index up to a head, except those that have left for the archive. The leaves
// belong to that head only if EachRemainingLeaf returns nil. It needs no archive, and trusts nothing but the head, so no entry can be
// hidden from it.
//
// The head vouches for the entries after the last archive segment. The record of a segment vouches for those of its entries that stay, and
// a later entry for that record. So the proof runs backwards, and is complete once every segment has met its entry.
func (s LedgerReader) EachRemainingLeaf(ctx context.Context, head audit.Head, from uint64, fn audit.LeafFunc) error {
	var unproved []archive.Segment
	visit := func(index uint64, raw []byte, hash tlog.Hash) {
		if len(unproved) > 0 && unproved[0].Entry == index {
			if leaf, err := audit.DecodeLeaf(raw); err == nil && unproved[0].AnnouncedBy(leaf) {
				unproved = unproved[1:]
			}
		}
		if index >= from {
			fn(index, raw, hash)
		}
	}

	var archived uint64
	segments := ArchiveReader{db: s.db, ignoresTags: true}
	_, err := segments.EachSegment(ctx, func(segment archive.Segment) error {
		inItsPlace := segment.From == archived && segment.To <= segment.Entry && segment.Entry < head.Size
		if !inItsPlace {
			return notAnnounced(segment)
		}

		archived = segment.To
		if segment.To <= from {
			return nil
		}
		unproved = append(unproved, segment)
		return s.eachKeptLeaf(ctx, segment, visit)
	})
	if err != nil {
		return err
	}

	if err := audit.EachProvedLeaf(ctx, s, head, max(from, archived), visit); err != nil {
		return err
	}
	if len(unproved) > 0 {
		return notAnnounced(unproved[0])
	}
	return nil
}

func notAnnounced(segment archive.Segment) error {
	return fmt.Errorf("%w: the table archive_stretch lists the %s, which the audit log does not record as archived",
		audit.ErrTampered, segment)
}
