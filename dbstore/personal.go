package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
)

// Openings implements [audit.Storage]. Openings move in both directions, so each archive segment is read in one snapshot.
func (r ArchiveReader) Openings(ctx context.Context, q audit.OpeningQuery, fn func(audit.StoredOpenings) error) error {
	if q.Entry != 0 {
		return r.openingsAt(ctx, q, fn)
	}

	for q.From < q.To {
		var s archive.Segment
		part := q
		err := r.db.Snapshot(ctx, func(db *DB) (err error) {
			snap := db.Segments()
			s, err = snap.SegmentAt(ctx, q.From)
			switch {
			case err == nil:
				part.To = min(q.To, s.To)
			case !errors.Is(err, audit.ErrNotFound):
				return err
			}

			if s.Personal.Place != archive.InDatabase {
				return nil
			}

			return snap.storedOpenings(ctx, part, fn)
		})
		if err != nil {
			return err
		}

		if s.Personal.Place != archive.InDatabase {
			if err := r.archivedOpenings(ctx, s, part, fn); err != nil {
				return err
			}
		}

		q.From = part.To
	}

	return nil
}

func (r ArchiveReader) storedOpenings(ctx context.Context, q audit.OpeningQuery, fn func(audit.StoredOpenings) error) error {
	query, args := "SELECT idx, retain_until, data FROM opening WHERE idx >= ? AND idx < ?", []any{int64(q.From), int64(q.To)}
	if !q.Before.IsZero() {
		query, args = query+" AND retain_until < ?", append(args, q.Before.Unix())
	}

	return r.db.Each(ctx, func(rows *sql.Rows) error {
		var index, until int64
		var data []byte
		if err := rows.Scan(&index, &until, &data); err != nil {
			return err
		}

		open, err := audit.DecodeOpenings(data)
		if err != nil {
			return fmt.Errorf("%w: openings of entry %d: %w", audit.ErrTampered, index, err)
		}
		if open = unerased(open); len(open) == 0 {
			return nil
		}

		return fn(audit.StoredOpenings{Index: uint64(index), RetainUntil: time.Unix(until, 0).UTC(), Openings: open})
	}, query+" ORDER BY idx", args...)
}

// unerased drops the openings that were overwritten with zeros: none has tag 0.
func unerased(os []audit.Opening) []audit.Opening {
	return slices.DeleteFunc(os, func(o audit.Opening) bool { return o.Tag == 0 })
}

func (r ArchiveReader) archivedOpenings(
	ctx context.Context, s archive.Segment, q audit.OpeningQuery, fn func(audit.StoredOpenings) error,
) error {
	wanted := func(until time.Time) bool { return q.Before.IsZero() || until.Unix() < q.Before.Unix() }
	if !wanted(s.Personal.Until) {
		return nil
	}

	all, err := r.db.Archive().Personal(ctx, s)
	if q.Unreadable != nil && errors.Is(err, archive.ErrUnreadable) {
		q.Unreadable(err)
		return nil
	}
	if err != nil {
		return err
	}

	for _, o := range all {
		if o.Index < q.From || o.Index >= q.To || !wanted(o.RetainUntil) {
			continue
		}
		if err := fn(o); err != nil {
			return err
		}
	}

	return nil
}

// openingsAt is Openings for a query of [audit.OpeningsAt].
func (r ArchiveReader) openingsAt(ctx context.Context, q audit.OpeningQuery, fn func(audit.StoredOpenings) error) error {
	return r.db.Snapshot(ctx, func(db *DB) error {
		snap := db.Segments()
		if err := snap.Openings(ctx, audit.OpeningQuery{From: q.Entry, To: q.Entry + 1, Before: q.Before}, fn); err != nil {
			return err
		}

		erasure, err := db.Numbers(ctx, "SELECT erasure FROM kept_notes WHERE intent = ?", int64(q.Entry))
		if err != nil {
			return err
		}
		if len(erasure) == 0 {
			return nil
		}

		kept := audit.OpeningQuery{From: erasure[0], To: erasure[0] + 1, Before: q.Before}
		return snap.Openings(ctx, kept, func(s audit.StoredOpenings) error { // the erasure's other openings are its own
			s.Openings = slices.DeleteFunc(s.Openings, func(o audit.Opening) bool { return o.Tag != audit.TagNotes })
			if len(s.Openings) == 0 {
				return nil
			}
			return fn(s)
		})
	})
}

func putPersonal(t *Tx, p archive.PutPersonal) error {
	err := t.CAS("UPDATE archive_stretch SET place = ?, until = ? WHERE begins = ? AND place = ? AND revision = ?",
		int(archive.InBoth), max(p.Until.Unix(), 0), int64(p.Segment), int(archive.InDatabase), p.Revision)
	if err != nil {
		return err
	}
	return putArchiveKey(t, int64(p.Segment), p.Key)
}

func dropPersonal(t *Tx, p archive.DropPersonal) error {
	current, err := hasArchiveKey(t, int64(p.Segment), p.Key)
	if err != nil {
		return err
	}
	if !current {
		return audit.ErrConflict
	}

	var ends int64
	err = t.Row([]any{&ends}, "SELECT ends FROM archive_stretch WHERE begins = ? AND place = ?", int64(p.Segment), int(archive.InBoth))
	if errors.Is(err, audit.ErrNotFound) {
		return audit.ErrConflict
	}
	if err != nil {
		return err
	}

	if err := deleteOpenings(t, p.From, p.To); err != nil {
		return err
	}
	if p.To < uint64(ends) {
		return nil
	}

	return t.CAS("UPDATE archive_stretch SET place = ? WHERE begins = ?", int(archive.InArchive), int64(p.Segment))
}

// deleteOpenings has SQLite overwrite the pages that become free, which it otherwise leaves as they are.
func deleteOpenings(t *Tx, from, to uint64) error {
	const query = "DELETE FROM opening WHERE idx >= ? AND idx < ?"
	if t.Postgres() {
		_, err := t.Exec(query, int64(from), int64(to))
		return err
	}
	if err := t.pragma("secure_delete = ON"); err != nil {
		return err
	}
	_, err := t.Exec(query, int64(from), int64(to))
	return errors.Join(err, t.pragma("secure_delete = FAST"))
}

// pragma changes a setting of SQLite. It bypasses the prepared statements, because SQLite carries one out when it is prepared.
func (t *Tx) pragma(text string) error {
	_, err := t.s.conn.ExecContext(t.ctx, "PRAGMA "+text)
	return MapError(err)
}

// Recall is the value of [audit.Options.Recall]: it brings the openings of an entry's segment back from the archive.
func (s *Store) Recall(ctx context.Context, index uint64) error {
	segment, err := s.db.Segments().SegmentAt(ctx, index)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if segment.Personal.Place == archive.InDatabase {
		return nil
	}

	all, err := s.db.Archive().Personal(ctx, segment)
	if err != nil {
		return err
	}
	return s.Update(ctx, func(t audit.Tx) error {
		if _, err := t.Head(); err != nil { // takes the lock
			return err
		}
		return restoreOpenings(t.(*Tx), segment, all)
	})
}

// restoreOpenings puts the openings of an archive segment back into the database, and destroys the key of their copy. It does nothing if
// that key is already gone.
func restoreOpenings(t *Tx, s archive.Segment, all []audit.StoredOpenings) error {
	current, err := hasArchiveKey(t, int64(s.From), s.Personal.Key)
	if err != nil {
		return err
	}
	if !current {
		return nil
	}

	n, err := t.Exec("UPDATE archive_stretch SET place = ?, revision = revision + 1 WHERE begins = ? AND place <> ?",
		int(archive.InDatabase), int64(s.From), int(archive.InDatabase))
	if err != nil {
		return err
	}
	if n == 0 {
		return nil
	}

	for _, o := range all {
		_, err := t.Exec("INSERT INTO opening (idx, retain_until, data) VALUES (?, ?, ?) ON CONFLICT DO NOTHING",
			int64(o.Index), o.RetainUntil.Unix(), audit.EncodeOpenings(o.Openings))
		if err != nil {
			return err
		}
	}

	return putArchiveKey(t, int64(s.From), noKey)
}

// noteErasure returns audit.ErrConflict unless all of the openings are in the database alone. A copy of them that is being made
// will not count.
func noteErasure(t *Tx, refs []audit.OpeningRef) error {
	var passed int64 // the end of the last archive segment that was noted
	for _, ref := range refs {
		if int64(ref.Index) < passed {
			continue
		}

		var place archive.Place
		err := t.Row([]any{&passed, &place}, `UPDATE archive_stretch SET revision = revision + 1
			WHERE begins = (SELECT max(begins) FROM archive_stretch WHERE begins <= ?) AND ends > ? RETURNING ends, place`,
			int64(ref.Index), int64(ref.Index))
		if errors.Is(err, audit.ErrNotFound) { // nor is any later entry archived
			return nil
		}
		if err != nil {
			return err
		}
		if place != archive.InDatabase {
			return fmt.Errorf("%w: the openings of entry %d have gone to the archive", audit.ErrConflict, ref.Index)
		}
	}

	return nil
}
