package dbstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/dbstore/internal/manyrows"
)

func keepNotes(t *Tx, p audit.KeepNotes, at *audit.StoredLeaf) error {
	return t.Put(
		"INSERT INTO kept_notes (intent, erasure) VALUES (?, ?) ON CONFLICT (intent) DO UPDATE SET erasure = excluded.erasure",
		int64(p.Intent), int64(at.Index))
}

// upsertOpening overwrites a row that somebody has put in its way, for the reason given at [upsertDecision].
var upsertOpening = manyrows.New("opening", []string{"idx", "retain_until", "data"}, []string{"BIGINT", "BIGINT", "BLOB"},
	"ON CONFLICT (idx) DO UPDATE SET retain_until = excluded.retain_until, data = excluded.data")

func putOpenings(t *Tx, p audit.PutOpenings, at *audit.StoredLeaf) error {
	return t.pipeline.putInBulk(upsertOpening, int64(at.Index), p.RetainUntil.Unix(), audit.EncodeOpenings(p.Openings))
}

// eraseOpenings removes openings from their rows.
func (t *Tx) eraseOpenings(p audit.EraseOpenings) error {
	if err := noteErasure(t, p.Refs); err != nil {
		return err
	}

	stored, err := t.openingsOf(p.Refs)
	if err != nil {
		return err
	}

	var gone, changed []int64
	var left [][]byte
	for refs := p.Refs; len(refs) > 0; {
		n := 1
		for n < len(refs) && refs[n].Index == refs[0].Index {
			n++
		}

		index := int64(refs[0].Index)
		blank, err := blanked(stored[index], refs[:n])
		if err != nil {
			return err
		}

		if !t.Postgres() {
			err = t.CAS("UPDATE opening SET data = ? WHERE idx = ?", audit.EncodeOpenings(blank), index)
		} else if rest := unerased(blank); len(rest) == 0 {
			gone = append(gone, index)
		} else {
			changed = append(changed, index)
			left = append(left, audit.EncodeOpenings(rest))
		}
		if err != nil {
			return err
		}
		refs = refs[n:]
	}

	if !t.Postgres() {
		return nil
	}

	for _, index := range gone {
		t.record("DELETE FROM opening WHERE idx = ?", index)
	}
	for i, index := range changed {
		t.record("UPDATE opening SET data = ? WHERE idx = ?", left[i], index)
	}
	return t.inMode(runOnly, func() error { return t.eraseTogether(gone, changed, left) })
}

// blanked overwrites openings of one entry with zeros. SQLite keeps a row like that permanently: as it has the same size, it is written
// over the old row. Deleting rows would move their neighbours to other pages and leave copies of these behind, whatever secure_delete says.
func blanked(data []byte, refs []audit.OpeningRef) ([]audit.Opening, error) {
	stored, err := audit.DecodeOpenings(data)
	if err != nil {
		return nil, fmt.Errorf("%w: openings of entry %d: %w", audit.ErrTampered, refs[0].Index, err)
	}

	n := 0
	for i, o := range stored {
		if slices.ContainsFunc(refs, func(r audit.OpeningRef) bool { return r.Tag == o.Tag }) {
			stored[i] = audit.Opening{Value: make([]byte, len(o.Value))}
			n++
		}
	}

	if n != len(refs) {
		return nil, fmt.Errorf("%w: openings of entry %d are missing", audit.ErrConflict, refs[0].Index)
	}

	return stored, nil
}

// eraseTogether uses a single statement, because one per row would cost a round trip each while everybody waits.
func (t *Tx) eraseTogether(gone, changed []int64, left [][]byte) error {
	n, err := t.Exec("DELETE FROM opening WHERE idx = ANY(?::bigint[])", gone)
	if err == nil && n != int64(len(gone)) {
		err = audit.ErrConflict
	}
	if err != nil || len(changed) == 0 {
		return err
	}

	n, err = t.Exec("UPDATE opening o SET data = x.data FROM unnest(?::bigint[], ?::bytea[]) AS x (idx, data) WHERE o.idx = x.idx",
		changed, left)
	if err == nil && n != int64(len(changed)) {
		err = audit.ErrConflict
	}

	return err
}

// openingsOf returns those rows with openings to erase that exist.
func (t *Tx) openingsOf(refs []audit.OpeningRef) (map[int64][]byte, error) {
	out := map[int64][]byte{}
	if !t.Postgres() {
		for _, r := range refs {
			var data []byte
			err := t.Row([]any{&data}, "SELECT data FROM opening WHERE idx = ?", int64(r.Index))
			if err == nil {
				out[int64(r.Index)] = data
			} else if !errors.Is(err, audit.ErrNotFound) {
				return nil, err
			}
		}
		return out, nil
	}

	var indexes []int64
	for _, r := range refs {
		indexes = append(indexes, int64(r.Index))
	}

	st, err := t.stmt("SELECT idx, data FROM opening WHERE idx = ANY(?::bigint[])")
	if err != nil {
		return nil, err
	}

	rows, err := st.QueryContext(t.ctx, indexes)
	if err != nil {
		return nil, MapError(err)
	}
	defer rows.Close()

	for rows.Next() {
		var index int64
		var data []byte
		if err := rows.Scan(&index, &data); err != nil {
			return nil, MapError(err)
		}
		out[index] = data
	}

	return out, MapError(rows.Err())
}

// Openings implements [audit.Storage].
func (s LedgerReader) Openings(ctx context.Context, q audit.OpeningQuery, fn func(audit.StoredOpenings) error) error {
	return s.db.Segments().Openings(ctx, q, fn)
}

// scrubTries and scrubPause bound how long readers of older snapshots are waited for.
const (
	scrubTries = 40
	scrubPause = 50 * time.Millisecond
)

// Scrub implements [audit.Storage]: SQLite's write-ahead log, which holds the old pages, is checkpointed and truncated.
// PostgreSQL keeps dead rows until its VACUUM and its log until that is recycled; that is up to its operator.
func (s *Store) Scrub(ctx context.Context) error {
	if s.db.Postgres() {
		return nil
	}

	for range scrubTries {
		if left, err := s.truncateWAL(ctx); err != nil || !left {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(scrubPause):
		}
	}

	return errors.New("a reader of an older snapshot holds SQLite's write-ahead log")
}

// truncateWAL reports whether something is left because a reader still needs it. It never
// waits for one: the next commit would wait with it.
func (s *Store) truncateWAL(ctx context.Context) (left bool, err error) {
	s.wal.running.Lock()
	defer s.wal.running.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.wal.failed != nil {
		return true, s.wal.failed
	}
	if _, err := s.conn.ExecContext(ctx, "PRAGMA busy_timeout = 0"); err != nil {
		return false, err
	}
	defer func() { _, _ = s.conn.ExecContext(context.WithoutCancel(ctx), "PRAGMA busy_timeout = 10000") }()

	var busy, log, done int
	err = s.conn.QueryRowContext(ctx, "PRAGMA wal_checkpoint(TRUNCATE)").Scan(&busy, &log, &done)
	if isFailedSync(err) {
		s.wal.fail(err)
		return true, s.wal.failed
	}
	if mapped := MapError(err); errors.Is(mapped, audit.ErrUnavailable) {
		return true, nil // locked
	}

	return busy != 0, err
}
