package dbstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
)

// ArchiveReader reads the list of archived segments, and reads on in the archive where the audit log's tables have nothing. See package
// archive for the design.
//
// Rows leave only after their archive segment is listed. So a reader that first looks in the database and then in the list misses nothing,
// even without a snapshot.
type ArchiveReader struct {
	db *DB
	// ignoresTags is for a caller that proves each archive segment by its entry.
	ignoresTags bool
}

// Segments returns the reader of the archive.
func (db *DB) Segments() ArchiveReader { return ArchiveReader{db: db} }

// Reader reads a database together with its archive.
type Reader struct {
	// Each calls fn for every row of a query. fn must not query.
	Each func(ctx context.Context, fn func(*sql.Rows) error, query string, args ...any) error
	// Snapshot runs fn on one snapshot of the database.
	Snapshot func(ctx context.Context, fn func(Reader) error) error
	Files    *archive.Archive
	Older    bool // the database has not been migrated to a version with an archive
}

// Matching returns the segments that some clauses select from archive_stretch s.
func (r ArchiveReader) Matching(ctx context.Context, clauses string, args ...any) (out []archive.Segment, err error) {
	if r.db.older {
		return nil, nil
	}

	rowKey := r.db.RowKey()
	tagColumn := "s.tag"
	if rowKey == nil { // the database may be too old to have it
		tagColumn = "NULL"
	}
	keyTagColumn := "s.key_tag"
	if r.db.unprotectable {
		keyTagColumn = "NULL"
	}

	err = r.db.Each(ctx, func(rows *sql.Rows) error {
		var s archive.Segment
		var begins, ends, until int64
		var cleared int
		var key storedKey
		var tag []byte
		err := rows.Scan(&begins, &ends, &s.Entry, &s.Raw, &cleared, &s.Personal.Place, &until, &s.Personal.Revision,
			&key.secret, &key.tag, &tag)
		if err != nil {
			return err
		}

		row := segmentRow{begins: begins, ends: ends, entry: int64(s.Entry), record: s.Raw}
		if !r.ignoresTags && !hmac.Equal(tag, row.tagUnder(rowKey)) {
			return fmt.Errorf("%w: a row of the table archive_stretch was not written with the database secret", audit.ErrTampered)
		}

		if s.Record, err = archive.ParseRecord(s.Raw); err != nil {
			return err
		}
		if uint64(begins) != s.From || uint64(ends) != s.To {
			return fmt.Errorf("%w: the row of the archived %s has different numbers from its record", audit.ErrTampered, s)
		}

		s.Cleared = cleared != 0
		s.Personal.Until = time.Unix(until, 0).UTC()
		key.begins = begins
		s.Personal.Key, s.Personal.KeyState = key.unwrap(r.db.wrappingKey)
		out = append(out, s)
		return nil
	}, `SELECT s.begins, s.ends, s.entry, s.record, s.cleared, s.place, s.until, s.revision, k.secret, `+keyTagColumn+", "+tagColumn+`
		FROM archive_stretch s LEFT JOIN archive_key k ON k.begins = s.begins `+clauses, args...)

	return out, err
}

func (r ArchiveReader) segment(ctx context.Context, clauses string, args ...any) (archive.Segment, error) {
	found, err := r.Matching(ctx, clauses+" LIMIT 1", args...)
	if err != nil {
		return archive.Segment{}, err
	}
	if len(found) == 0 {
		return archive.Segment{}, audit.ErrNotFound
	}
	return found[0], nil
}

// SegmentAt implements [integrity.ArchiveReader].
func (r ArchiveReader) SegmentAt(ctx context.Context, index uint64) (archive.Segment, error) {
	return r.segment(ctx, "WHERE s.begins = (SELECT max(begins) FROM archive_stretch WHERE begins <= ?) AND s.ends > ?",
		int64(index), int64(index))
}

// Newest implements [integrity.ArchiveReader].
func (r ArchiveReader) Newest(ctx context.Context) (archive.Segment, error) {
	return r.segment(ctx, "ORDER BY s.begins DESC")
}

// Size returns how many entries are archived.
func (r ArchiveReader) Size(ctx context.Context) (uint64, error) {
	s, err := r.Newest(ctx)
	if errors.Is(err, audit.ErrNotFound) {
		return 0, nil
	}
	return s.To, err
}

// Unfinished returns the first archive segments of which something has yet to leave the database.
func (r ArchiveReader) Unfinished(ctx context.Context) ([]archive.Segment, error) {
	return r.Matching(ctx, "WHERE s.cleared = 0 OR s.place <> 2 ORDER BY s.begins LIMIT 100") // 2: archive.InArchive, as in the index
}

// Contents implements [integrity.ArchiveReader].
func (r ArchiveReader) Contents(ctx context.Context, s archive.Record) (*archive.Contents, error) {
	return r.db.Archive().Read(ctx, s)
}

// EachSegment calls fn for the archive segments from the first on, and returns how many entries they have.
func (r ArchiveReader) EachSegment(ctx context.Context, fn func(archive.Segment) error) (size uint64, err error) {
	return r.EachSegmentFrom(ctx, 0, fn)
}

// EachSegmentFrom is [ArchiveReader.EachSegment] from the archive segment that begins at size.
func (r ArchiveReader) EachSegmentFrom(ctx context.Context, size uint64, fn func(archive.Segment) error) (uint64, error) {
	for {
		s, err := r.SegmentAt(ctx, size)
		if errors.Is(err, audit.ErrNotFound) {
			return size, nil
		}
		if err != nil {
			return 0, err
		}
		if err := fn(s); err != nil {
			return 0, err
		}
		size = s.To
	}
}

// Leaves calls fn for the archived entries from an index up to the end of its tile, but below to, and returns where it ended.
func (r ArchiveReader) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) (next uint64, err error) {
	s, err := r.SegmentAt(ctx, from)
	if errors.Is(err, audit.ErrNotFound) {
		return 0, fmt.Errorf("%w: leaf %d is missing from the table ledger_leaf", audit.ErrTampered, from)
	}
	if err != nil {
		return 0, err
	}

	n := from / audit.TileWidth
	leaves, err := r.db.Archive().Bundle(ctx, s.Record, n)
	if err != nil {
		return 0, err
	}

	to = min(to, (n+1)*audit.TileWidth)
	for index := from; index < to; index++ {
		if err := fn(index, bytes.Clone(leaves[index%audit.TileWidth])); err != nil {
			return 0, err
		}
	}

	return to, nil
}

// Tile returns an archived tile of level 0. Errors: audit.ErrNotFound.
func (r ArchiveReader) Tile(ctx context.Context, n uint64) ([]byte, error) {
	s, err := r.SegmentAt(ctx, n*audit.TileWidth)
	if err != nil {
		return nil, err
	}
	data, err := r.db.Archive().Tile(ctx, s.Record, n)
	return bytes.Clone(data), err
}

// Closing returns the archived entry that closes an intent. If it were in a later segment, it would have stayed in the database. Errors:
// audit.ErrNotFound.
func (r ArchiveReader) Closing(ctx context.Context, intent uint64) (uint64, error) {
	s, err := r.SegmentAt(ctx, intent)
	if err != nil {
		return 0, err
	}

	for n := intent / audit.TileWidth; n*audit.TileWidth < s.To; n++ {
		leaves, err := r.db.Archive().Bundle(ctx, s.Record, n)
		if err != nil {
			return 0, err
		}
		for index := max(intent+1, n*audit.TileWidth); index < (n+1)*audit.TileWidth; index++ {
			if l, err := audit.DecodeLeaf(leaves[index%audit.TileWidth]); err == nil && l.Closes == intent {
				return index, nil
			}
		}
	}

	return 0, audit.ErrNotFound
}

// EachCheckpoint calls fn for every archived checkpoint, and returns the size up to which they are archived. It continues after a segment
// that is lost, and returns why as lost.
func (r ArchiveReader) EachCheckpoint(
	ctx context.Context, fn func(size uint64, body, note string) error,
) (size uint64, lost, err error) {
	size, err = r.EachSegment(ctx, func(s archive.Segment) error {
		notes, err := r.db.Archive().Checkpoints(ctx, s.Record)
		if archive.IsLost(err) {
			lost = cmp.Or(lost, err)
			return nil
		}
		if err != nil {
			return err
		}

		for _, note := range notes {
			body, _, _ := strings.Cut(note, "\n\n")
			c, err := audit.ParseCheckpoint(body + "\n")
			if err != nil {
				return fmt.Errorf("%w: a checkpoint of the archived %s: %w", audit.ErrTampered, s, err)
			}
			if err := fn(c.Size, body+"\n", note); err != nil {
				return err
			}
		}

		return nil
	})
	return size, lost, err
}
