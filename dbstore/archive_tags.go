package dbstore

import (
	"context"
	"crypto/hmac"
	"database/sql"

	"chancery/dbstore/dbkey"
)

// segmentRow is the part of a row of archive_stretch that never changes. The sweeper trusts the summary in its record.
type segmentRow struct {
	begins, ends, entry int64
	record, tag         []byte
}

func (r segmentRow) tagUnder(key *dbkey.Key) []byte {
	return key.Tag("archive_stretch", r.begins, r.ends, r.entry, r.record)
}

func eachSegmentRow(ctx context.Context, each eachRow, fn func(segmentRow)) error {
	return each(ctx, func(rows *sql.Rows) error {
		var r segmentRow
		if err := rows.Scan(&r.begins, &r.ends, &r.entry, &r.record, &r.tag); err != nil {
			return err
		}
		fn(r)
		return nil
	}, "SELECT begins, ends, entry, record, tag FROM archive_stretch ORDER BY begins")
}

// segmentsIntact reports whether the archive segments are authentic and follow each other.
func segmentsIntact(ctx context.Context, snap *DB) (bool, error) {
	intact := true
	var next int64
	err := eachSegmentRow(ctx, snap.Each, func(r segmentRow) {
		intact = intact && r.begins == next && hmac.Equal(r.tag, r.tagUnder(snap.RowKey()))
		next = r.ends
	})
	return intact, err
}

func tagSegments(t *Tx, previous *dbkey.Key) error {
	var all []segmentRow
	if err := eachSegmentRow(t.ctx, t.eachStored, func(r segmentRow) { all = append(all, r) }); err != nil {
		return err
	}

	for _, r := range all {
		if previous != nil && !hmac.Equal(r.tag, r.tagUnder(previous)) {
			return NotAdopted("archive_stretch")
		}
		if err := t.Put("UPDATE archive_stretch SET tag = ? WHERE begins = ?", r.tagUnder(t.RowKey()), r.begins); err != nil {
			return err
		}
	}
	return nil
}
