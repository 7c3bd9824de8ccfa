// Package history is the SQL of the archive: the list of stretches, the deletion of what has left, and reading on in the archive
// where the database has nothing. Package dbstore lends it connections. See package archive for the design.
//
// Rows leave only after their stretch is listed. So a reader that first looks in the database and then in the list misses nothing,
// even without a snapshot.
package history

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
)

// Reader reads a database together with its archive.
type Reader struct {
	// Each calls fn for every row of a query. fn must not query.
	Each func(ctx context.Context, fn func(*sql.Rows) error, query string, args ...any) error
	// Snapshot runs fn on one snapshot of the database.
	Snapshot func(ctx context.Context, fn func(Reader) error) error
	Files    *archive.Archive
	Older    bool // the database has not been migrated to a version with an archive
}

func (r Reader) stretches(ctx context.Context, clauses string, args ...any) (out []archive.Stretch, err error) {
	if r.Older {
		return nil, nil
	}
	err = r.Each(ctx, func(rows *sql.Rows) error {
		var s archive.Stretch
		var begins, ends, until int64
		var cleared int
		var key []byte
		if err := rows.Scan(&begins, &ends, &s.Entry, &s.Raw, &cleared, &s.Personal.Place, &until, &s.Personal.Revision, &key); err != nil {
			return err
		}
		if s.Record, err = archive.ParseRecord(s.Raw); err != nil {
			return err
		}
		if uint64(begins) != s.From || uint64(ends) != s.To {
			return fmt.Errorf("%w: the row of the archived %s has other numbers than its record", audit.ErrTampered, s)
		}
		s.Cleared = cleared != 0
		s.Personal.Until = time.Unix(until, 0).UTC()
		copy(s.Personal.Key[:], key)
		out = append(out, s)
		return nil
	}, `SELECT s.begins, s.ends, s.entry, s.record, s.cleared, s.place, s.until, s.revision, k.secret
		FROM archive_stretch s LEFT JOIN archive_key k ON k.begins = s.begins `+clauses, args...)
	return out, err
}

func (r Reader) stretch(ctx context.Context, clauses string, args ...any) (archive.Stretch, error) {
	found, err := r.stretches(ctx, clauses+" LIMIT 1", args...)
	if err != nil {
		return archive.Stretch{}, err
	}
	if len(found) == 0 {
		return archive.Stretch{}, audit.ErrNotFound
	}
	return found[0], nil
}

// StretchAt implements [verify.ArchiveReader].
func (r Reader) StretchAt(ctx context.Context, index uint64) (archive.Stretch, error) {
	return r.stretch(ctx, "WHERE s.begins = (SELECT max(begins) FROM archive_stretch WHERE begins <= ?) AND s.ends > ?",
		int64(index), int64(index))
}

// Newest implements [verify.ArchiveReader].
func (r Reader) Newest(ctx context.Context) (archive.Stretch, error) {
	return r.stretch(ctx, "ORDER BY s.begins DESC")
}

// Size returns how many entries are archived.
func (r Reader) Size(ctx context.Context) (uint64, error) {
	s, err := r.Newest(ctx)
	if errors.Is(err, audit.ErrNotFound) {
		return 0, nil
	}
	return s.To, err
}

// Unfinished returns the first stretches of which something has yet to leave the database.
func (r Reader) Unfinished(ctx context.Context) ([]archive.Stretch, error) {
	return r.stretches(ctx, "WHERE s.cleared = 0 OR s.place <> 2 ORDER BY s.begins LIMIT 100") // 2: archive.InArchive, as in the index
}

// Contents implements [verify.ArchiveReader].
func (r Reader) Contents(ctx context.Context, s archive.Record) (*archive.Contents, error) {
	return r.Files.Read(ctx, s)
}

// EachStretch calls fn for the stretches from the first on, and returns how many entries they have.
func (r Reader) EachStretch(ctx context.Context, fn func(archive.Stretch) error) (size uint64, err error) {
	return r.eachStretchFrom(ctx, 0, fn)
}

func (r Reader) eachStretchFrom(ctx context.Context, size uint64, fn func(archive.Stretch) error) (uint64, error) {
	for {
		s, err := r.StretchAt(ctx, size)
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

// numbers returns the one column of a query.
func (r Reader) numbers(ctx context.Context, query string, args ...any) (out []uint64, err error) {
	err = r.Each(ctx, func(rows *sql.Rows) error {
		out = append(out, 0)
		return rows.Scan(&out[len(out)-1])
	}, query, args...)
	return out, err
}
