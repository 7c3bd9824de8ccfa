package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"chancery/audit"
	"chancery/dbstore/dbkey"
	"chancery/internal/redolog"
)

// The table redo_log has the newest transactions, from which each node updates its backups; see package redolog. A record commits with its
// transaction and under the lock on the head row, so the log has one order on all nodes, and a crash leaves no hole in it.
//
// Checkpoints are not recorded, because they are stored without that lock. Each update of a backup has the newest one instead.

const redoLabel = "redo"

// RecordRedo has this store write the redo log. It must be called before the first write.
func (s *Store) RecordRedo() { s.recordsRedo = true }

// redoTx is the part of a transaction that concerns the redo log.
type redoTx struct {
	redolog.Recorder

	mode       redoMode
	incomplete bool // a change could not be recorded
}

// redoMode says what happens to a statement.
type redoMode int

const (
	runAndRecord redoMode = iota
	runOnly
	recordOnly
)

// record adds a statement on the database's own tables to the transaction's record.
func (t *Tx) record(statement string, args ...any) {
	holdsHead := t.protected.began != nil
	wanted := t.s.recordsRedo && holdsHead && t.redo.mode != runOnly && !t.redo.incomplete
	if wanted && redolog.IsWrite(statement) {
		t.redo.incomplete = t.redo.Add(statement, args) != nil
	}
}

// WithShortcut runs portable on SQLite, and shortcut on PostgreSQL. Both must have the same effect, because the redo log gets the
// statements of portable in either case. On PostgreSQL these are not run, and each reports one changed row, so portable must not read.
func (t *Tx) WithShortcut(portable, shortcut func() error) error {
	if !t.Postgres() {
		return portable()
	}

	if t.s.recordsRedo {
		if err := t.inMode(recordOnly, portable); err != nil {
			return err
		}
	}
	return t.inMode(runOnly, shortcut)
}

func (t *Tx) inMode(mode redoMode, work func() error) error {
	before := t.redo.mode
	t.redo.mode = mode
	defer func() { t.redo.mode = before }()
	return work()
}

// writeRedo appends what the transaction has recorded so far.
func (t *Tx) writeRedo() error {
	nothingNew := len(t.redo.Calls) == 0 && !t.redo.incomplete
	if !t.s.recordsRedo || nothingNew {
		return nil
	}

	record := t.redo.Record
	record.After = redolog.HeadOf(t.protected.head.row.Nodes, t.protected.head.row.Protection)
	data := []byte{}
	if !t.redo.incomplete {
		var err error
		if data, err = encodeRedo(record, t.RowKey()); err != nil {
			return err
		}
	}

	t.redo.Recorder = redolog.Recorder{Before: record.After}
	return t.appendRedo(data)
}

func (t *Tx) appendRedo(data []byte) error {
	// A row that somebody has put there must not block a revocation.
	const insert = `INSERT INTO redo_log (seq, data) VALUES (` + newestRedo + ` + 1, ?) ON CONFLICT DO NOTHING`
	return t.inMode(runOnly, func() error { return t.putStored(insert, data) })
}

// InterruptRedo leaves a gap in the redo log, so that each backup begins with a new snapshot. It is for a command that changes rows
// without recording that, and without an entry in the audit log.
func (s *Store) InterruptRedo(ctx context.Context) error {
	return s.Update(ctx, func(tx audit.Tx) error {
		if _, err := tx.Head(); err != nil { // takes the lock
			return err
		}
		return tx.(*Tx).appendRedo([]byte{})
	})
}

// newestRedo is the number of the newest record. The limit keeps the next number from overflowing.
const newestRedo = "(SELECT coalesce(max(seq), 0) FROM redo_log WHERE seq > 0 AND seq < 4611686018427387904)"

const selectRedoPosition = "SELECT " + newestRedo + ", nodes, protection FROM ledger_head WHERE id = 1"

// dropStrayRedo deletes rows that somebody has put there so that the numbers run out. It leaves room for all later records.
const dropStrayRedo = "DELETE FROM redo_log WHERE seq >= 1152921504606846976 AND " + newestRedo + " >= 2305843009213693952"

// encodeRedo encrypts a record, so that a writer of the database can put no statement into a backup.
func encodeRedo(record redolog.Record, key *dbkey.Key) ([]byte, error) {
	encoded, err := record.Encode()
	if err != nil {
		return nil, err
	}
	if key == nil {
		return encoded, nil
	}
	return key.Encrypt(redoLabel, encoded)
}

func decodeRedo(data []byte, key *dbkey.Key) (record redolog.Record, err error) {
	if key != nil {
		if data, err = key.Decrypt(redoLabel, data); err != nil {
			return record, err
		}
	}
	return redolog.Decode(data)
}

// RedoPosition returns the end of the redo log.
func (s *Store) RedoPosition(ctx context.Context) (redolog.Position, error) {
	at := redolog.Position{Schema: s.schema.newest()}
	var nodes, mac []byte
	if err := s.db.One(ctx, []any{&at.Seq, &nodes, &mac}, selectRedoPosition); err != nil {
		return at, err
	}

	at.Head = redolog.HeadOf(nodes, mac)
	return at, nil
}

// errEnough ends a query early.
var errEnough = errors.New("enough rows")

// ReadRedo returns the records after a position, and stops once they exceed limit bytes. It returns [redolog.ErrGap] if the first of
// them is missing or unusable.
func (s *Store) ReadRedo(ctx context.Context, after redolog.Position, limit int) (records []redolog.Record, err error) {
	end, err := s.RedoPosition(ctx)
	if err != nil {
		return nil, err
	}
	if end == after {
		return nil, nil
	}
	if end.Schema != after.Schema {
		return nil, redolog.ErrGap
	}

	key := s.db.RowKey()
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var seq uint64
		var data sql.RawBytes
		if err := rows.Scan(&seq, &data); err != nil {
			return err
		}

		record, err := decodeRedo(data, key)
		continues := err == nil && seq == after.Seq+1 && record.Before == after.Head
		if !continues || limit <= 0 {
			return errEnough
		}

		record.Seq = seq
		records = append(records, record)
		after.Seq = seq
		after.Head = record.After
		limit -= len(data)
		return nil
	}, "SELECT seq, data FROM redo_log WHERE seq > ? AND seq <= ? ORDER BY seq LIMIT 10000", int64(after.Seq), int64(end.Seq))

	switch {
	case err != nil && !errors.Is(err, errEnough):
		return nil, err
	case len(records) == 0:
		return nil, redolog.ErrGap
	}
	return records, nil
}

// KeepRedo notes that a node needs the records after seq, until a time. It deletes the records that no node needs, except the newest,
// whose number the next record continues.
func (s *Store) KeepRedo(ctx context.Context, node string, seq uint64, until time.Time) error {
	return s.Update(ctx, func(tx audit.Tx) error {
		t := tx.(*Tx)
		if err := t.Put(dropStrayRedo); err != nil {
			return err
		}

		const note = `INSERT INTO redo_reader (node, seq, until) VALUES (?, ?, ?)
			ON CONFLICT (node) DO UPDATE SET seq = excluded.seq, until = excluded.until`
		if err := t.Put(note, node, int64(seq), until.Unix()); err != nil {
			return err
		}

		const trim = "DELETE FROM redo_log WHERE seq < (SELECT min(seq) FROM redo_reader WHERE until > ?) AND seq < " + newestRedo
		return t.Put(trim, time.Now().Unix())
	})
}
