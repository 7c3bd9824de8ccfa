package dbstore

import (
	"context"
	"database/sql"
	"fmt"

	"chancery/audit"
	"chancery/dbstore/protection"
	"chancery/dbstore/replica"
)

// The table protected_change is the log from which nodes load the protected tables. Each row is an encrypted record of some changes.

const (
	recordLabel = "changes"
	recordSize  = 256 << 10 // after this many bytes, the next change begins a new record
)

var errDamagedLog = fmt.Errorf("%w: the table protected_change does not hold the changes of access that were made", audit.ErrTampered)

// eachRow is [DB.Each], of a snapshot or of the write transaction.
type eachRow func(ctx context.Context, fn func(*sql.Rows) error, query string, args ...any) error

// readRange calls fn for the rows of a log whose keys are from..to-1, in order.
type readRange func(ctx context.Context, from, to uint64, fn func(key uint64, value []byte) error) error

// recordsIn returns the reader of the table protected_change.
func recordsIn(each eachRow) readRange {
	return func(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
		return each(ctx, func(rows *sql.Rows) error {
			var seq uint64
			var record sql.RawBytes
			if err := rows.Scan(&seq, &record); err != nil {
				return err
			}
			return fn(seq, record)
		}, "SELECT seq, data FROM protected_change WHERE seq >= ? AND seq < ? ORDER BY seq", int64(from), int64(to))
	}
}

// eachRecord calls fn for the records between two positions. Only a nil result says that they were the right ones.
func eachRecord(ctx context.Context, log readRange, from, to protection.Position, fn func(record []byte) error) error {
	at := from
	err := log(ctx, from.Next, to.Next, func(seq uint64, record []byte) error {
		if seq != at.Next {
			return errDamagedLog
		}

		at = at.After(record)
		return fn(record)
	})
	if err != nil {
		return err
	}

	if at != to {
		return errDamagedLog
	}
	return nil
}

// eachChange is [eachRecord] for the changes in the records.
func eachChange(
	ctx context.Context, log readRange, schema replica.Schema, from protection.Position, to *sighting, fn func(replica.Change) error,
) error {
	return eachRecord(ctx, log, from, to.Position, func(record []byte) error {
		changes, err := to.key.Decrypt(recordLabel, record)
		if err != nil {
			return errDamagedLog
		}
		if err := schema.EachChange(changes, fn); err != nil {
			return fmt.Errorf("%w: %v", errDamagedLog, err)
		}
		return nil
	})
}

// checkContinues checks that the log continues from an earlier position, as far as it still has the records in between.
func checkContinues(ctx context.Context, log readRange, earlier protection.Position, now protection.State) error {
	if !now.MayFollow(earlier) {
		return protection.ErrRolledBack
	}

	isComparable := now.Protected() && earlier.Epoch == now.Epoch && earlier.Next >= now.Kept
	if !isComparable {
		return nil
	}
	return eachRecord(ctx, log, earlier, now.Position, func([]byte) error { return nil })
}

// records collects changes for the log.
type records struct {
	all    [][]byte
	growth int64
}

func (r *records) add(c replica.Change) {
	if len(r.all) == 0 || len(r.all[len(r.all)-1]) >= recordSize {
		r.all = append(r.all, nil)
	}
	last := &r.all[len(r.all)-1]
	*last = c.Append(*last)
	r.growth += c.Growth()
}

// upsertRecord overwrites a row that somebody has put in its place, which must not block a revocation.
const upsertRecord = "INSERT INTO protected_change (seq, data) VALUES (?, ?) ON CONFLICT (seq) DO UPDATE SET data = excluded.data"

// appendRecords adds to the log, and advances the state that the head row will get.
func (pt *protectedTx) appendRecords(r records) error {
	state := &pt.head
	state.Live += r.growth

	for _, changes := range r.all {
		record, err := state.key.Encrypt(recordLabel, changes)
		if err != nil {
			return err
		}

		if err := pt.tx.Put(upsertRecord, int64(state.Next), record); err != nil {
			return err
		}

		state.Position = state.After(record)
		state.Logged += int64(len(changes))
	}
	return nil
}

// restartLog begins the log again, with records that list all rows.
func (pt *protectedTx) restartLog(r records) error {
	pt.head.State = pt.head.Restarted()
	if err := pt.trimLog(); err != nil {
		return err
	}
	return pt.appendRecords(r)
}

// trimLog deletes the records that the state does not name.
func (pt *protectedTx) trimLog() error {
	head := pt.head
	return pt.tx.Put("DELETE FROM protected_change WHERE seq < ? OR seq >= ?", int64(head.Kept), int64(head.Next))
}

// compactLog rewrites the log from memory. That bounds its size, and the time of a start, by the rows that exist.
func (pt *protectedTx) compactLog() error {
	p := pt.tx.s.db.protector
	var all records
	for _, table := range p.schema {
		err := eachRowOf(pt.tx.ctx, p.working.db.Each, table, func(row []any) { all.add(replica.Change{Table: table, New: row}) })
		if err != nil {
			return err
		}
	}
	return pt.restartLog(all)
}

// eachRowOf calls fn for all rows of a table.
func eachRowOf(ctx context.Context, each eachRow, table *replica.Layout, fn func(row []any)) error {
	return each(ctx, func(rows *sql.Rows) error {
		row, err := table.Scan(rows)
		if err != nil {
			return err
		}
		fn(row)
		return nil
	}, table.SelectAll())
}
