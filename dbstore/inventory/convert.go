package inventory

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"

	"chancery/dbstore"
)

// ConvertToPostgres is a [dbstore.Conversion] that replaces SQLite's index of names.
//
// It indexes the certificates of other CAs, which are otherwise indexed only when they are imported. It resets the mark for this CA's own
// certificates, so that searches scan them until [Reader.IndexNames] has caught up.
func (x *Index) ConvertToPostgres(ctx context.Context, from *sql.DB, to pgx.Tx) error {
	if _, err := to.Exec(ctx, "UPDATE inventory_mark SET text = 0"); err != nil {
		return err
	}

	rows, err := from.QueryContext(ctx, "SELECT done, cn || ' ' || names FROM inventory WHERE done < 0 ORDER BY done")
	if err != nil {
		return err
	}
	defer rows.Close()

	pending := postings{}
	flush := func() error {
		query, args := pending.put()
		clear(pending)
		_, err := to.Exec(ctx, dbstore.NumberPlaceholders(query), args...)
		return err
	}

	for rows.Next() {
		var done int64
		var names string
		if err := rows.Scan(&done, &names); err != nil {
			return err
		}

		// Only one segment is in memory at a time.
		if pending[done>>x.steps.SegmentBits] == nil {
			if err := flush(); err != nil {
				return err
			}
		}
		pending.add(done, names, x.steps.SegmentBits)
	}
	if err := rows.Err(); err != nil {
		return err
	}

	return flush()
}
