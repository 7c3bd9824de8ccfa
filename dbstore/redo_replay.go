package dbstore

import (
	"context"
	"database/sql"
	"fmt"
	"iter"
	"strings"

	"chancery/audit"
	"chancery/dbstore/internal/pool"
	"chancery/internal/redolog"
)

// Replay applies records of the redo log to a file that [Copy] made, and passes over those that do not continue it. The file then has
// whole transactions only. The error wraps [redolog.ErrGap] if the file is usable, but has not reached the newest record.
func Replay(ctx context.Context, file string, records iter.Seq2[redolog.Record, error]) (applied int, err error) {
	db := pool.SQLite(sqliteFile(file) + "?_synchronous=OFF&_journal_mode=TRUNCATE&_cache_size=-65536")
	defer db.Close()

	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return 0, MapError(err)
	}
	defer tx.Rollback()

	r := &replayer{tx: tx, prepared: map[string]*sql.Stmt{}}
	if err := r.applyAll(ctx, records); err != nil {
		return 0, MapError(err)
	}
	if err := tx.Commit(); err != nil {
		return 0, MapError(err)
	}

	switch {
	case r.newest <= r.at.Seq:
		return r.applied, nil
	case r.rejected != nil:
		return r.applied, fmt.Errorf("%w: %w", redolog.ErrGap, r.rejected)
	}
	return r.applied, redolog.ErrGap
}

// replayer is the transaction of [Replay].
type replayer struct {
	tx       *sql.Tx
	prepared map[string]*sql.Stmt

	at       redolog.Position
	applied  int
	newest   uint64 // of all records
	rejected error  // why the last record that continued the file could not be applied
}

func (r *replayer) applyAll(ctx context.Context, records iter.Seq2[redolog.Record, error]) error {
	for record, err := range records {
		if err != nil {
			return err
		}

		if r.newest == 0 {
			if err := r.readPosition(ctx); err != nil {
				return err
			}
		}
		r.newest = max(r.newest, record.Seq, 1)

		continues := record.Seq == r.at.Seq+1 && record.Before == r.at.Head
		if !continues {
			continue
		}
		if err := r.applyOrUndo(ctx, record); err != nil {
			return err
		}
	}
	return nil
}

func (r *replayer) readPosition(ctx context.Context) error {
	var hasLog bool
	if err := r.tx.QueryRowContext(ctx, "SELECT count(*) > 0 FROM sqlite_master WHERE name = 'redo_log'").Scan(&hasLog); err != nil {
		return err
	}
	if !hasLog { // a snapshot of 0.4.0
		return nil
	}

	var nodes, mac []byte
	err := r.tx.QueryRowContext(ctx, selectRedoPosition).Scan(&r.at.Seq, &nodes, &mac)
	r.at.Head = redolog.HeadOf(nodes, mac)
	return err
}

// applyOrUndo applies a whole record or nothing of it. It returns only errors that are not the record's fault, such as a full disk.
func (r *replayer) applyOrUndo(ctx context.Context, record redolog.Record) error {
	if err := r.exec(ctx, "SAVEPOINT record"); err != nil {
		return err
	}

	err := r.apply(ctx, record)
	switch {
	case err == nil:
		r.at = redolog.Position{Seq: record.Seq, Head: record.After}
		r.applied++
	case ctx.Err() != nil, IsLocalFailure(err):
		return err
	default:
		r.rejected = fmt.Errorf("transaction %d: %w", record.Seq, err)
		if err := r.exec(ctx, "ROLLBACK TO record"); err != nil {
			return err
		}
	}
	return r.exec(ctx, "RELEASE record")
}

func (r *replayer) apply(ctx context.Context, record redolog.Record) error {
	for call, err := range record.Each() {
		if err != nil {
			return err
		}
		if err := r.exec(ctx, call.Statement, call.Args...); err != nil {
			return err
		}
	}

	if err := r.putCheckpoint(ctx, record.Checkpoint); err != nil {
		return err
	}

	// The file's own log says how far it has come.
	return r.exec(ctx, "INSERT OR REPLACE INTO redo_log (seq, data) VALUES (?, x'')", int64(record.Seq))
}

// putCheckpoint stores a signed note, unless it is empty or covers entries that the file lacks.
func (r *replayer) putCheckpoint(ctx context.Context, note string) error {
	if note == "" {
		return nil
	}

	text, _, _ := strings.Cut(note, "\n\n")
	body := text + "\n"
	checkpoint, err := audit.ParseCheckpoint(body)
	if err != nil {
		return err
	}

	const put = `INSERT INTO ledger_checkpoint (size, body, note) SELECT ?1, ?2, ?3 FROM ledger_head WHERE size >= ?1
		ON CONFLICT (size) DO UPDATE SET note = excluded.note`
	return r.exec(ctx, put, int64(checkpoint.Size), body, note)
}

// exec runs only the first statement of a text, because the driver prepares no more than that.
func (r *replayer) exec(ctx context.Context, statement string, args ...any) (err error) {
	if r.prepared[statement] == nil {
		if r.prepared[statement], err = r.tx.PrepareContext(ctx, hideValues(statement)); err != nil {
			return err
		}
	}
	_, err = r.prepared[statement].ExecContext(context.WithoutCancel(ctx), args...)
	return err
}
