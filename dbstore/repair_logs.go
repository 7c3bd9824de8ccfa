package dbstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/dbstore/protection"
)

// The head row commits to every entry of the audit log, and to every record of the log of changes. So a backup needs no trust: its rows are
// written, the log is hashed as the transaction sees it, and the transaction commits only if that leads to the head.

// logRepair is one attempt to complete a log.
type logRepair struct {
	tx      *Tx
	view    *DB // reads within the transaction
	backup  *DB // nil in the first attempt
	head    audit.Head
	state   protection.State
	written map[string]bool // tables
}

// RepairLogs completes the audit log and the log of changes from backups, and computes the tiles again. It is called before
// [Store.Protect], and returns the tables that it has changed. A log that no backup completes stays as it is, for the caller to find.
func (s *Store) RepairLogs(ctx context.Context, secret []byte, backups []*DB) (repaired []string, err error) {
	for _, repair := range []func(*logRepair, context.Context) error{(*logRepair).entries, (*logRepair).changes} {
		for _, backup := range slices.Concat([]*DB{nil}, backups) {
			r := &logRepair{backup: backup, written: map[string]bool{}}
			err := s.Update(ctx, func(tx audit.Tx) error {
				if err := r.begin(ctx, tx.(*Tx), secret); err != nil {
					return err
				}
				return repair(r, ctx)
			})

			unproved := errors.Is(err, audit.ErrTampered) || errors.Is(err, audit.ErrNotFound) || errors.Is(err, protection.ErrOtherSecret)
			if unproved {
				continue
			}
			if err != nil {
				return repaired, fmt.Errorf("repairing the audit log: %w", err)
			}

			for table := range r.written {
				repaired = append(repaired, table)
			}
			break
		}
	}
	return repaired, nil
}

// begin authenticates the head row.
func (r *logRepair) begin(ctx context.Context, t *Tx, secret []byte) error {
	t.Apart()
	view := *t.s.db
	view.rodb = reads{ConnPool: t.s.conn, rebind: view.rebind, pinned: true}
	r.tx = t
	r.view = &view

	row, err := view.headRow(ctx)
	if err != nil {
		return err
	}
	if r.state, err = protection.NewSecret(secret).Open(row); err != nil {
		return err
	}
	r.head, err = parseHead(row.Size, row.Nodes)
	return err
}

// put writes a row of an append-only table. SQLite's REPLACE fires no trigger. PostgreSQL denies the server's role every change of such a
// row, so there it only adds a missing row.
func (r *logRepair) put(table, columnsAndValues string, args ...any) error {
	statement := "REPLACE INTO " + table + " " + columnsAndValues
	if r.tx.Postgres() {
		statement = "INSERT INTO " + table + " " + columnsAndValues + " ON CONFLICT DO NOTHING"
	}

	n, err := r.tx.Exec(statement, args...)
	if n > 0 {
		r.written[table] = true
	}
	return err
}

// putLeaf takes the other columns from the entry, because the tree does not cover them.
func (r *logRepair) putLeaf(index int64, raw []byte) error {
	entry, err := audit.DecodeLeaf(raw)
	if err != nil {
		return errors.Join(audit.ErrTampered, err)
	}

	var closes any
	if entry.Closes != audit.NoIndex {
		closes = int64(entry.Closes)
	}
	return r.put("ledger_leaf", "(idx, kind, closes, leaf) VALUES (?, ?, ?, ?)", index, int64(entry.Kind), closes, raw)
}

// eachLacking calls fn for the rows that a query finds in the backup and not in the database. They have a number and bytes.
func (r *logRepair) eachLacking(ctx context.Context, fn func(int64, []byte) error, query string, args ...any) error {
	if r.backup == nil {
		return nil
	}

	stored := rowSet{}
	err := r.view.eachValues(ctx, func(row []any) error {
		stored[fingerprint(row)] = true
		return nil
	}, query, args...)
	if err != nil {
		return err
	}

	return r.backup.eachValues(ctx, func(row []any) error {
		if stored[fingerprint(row)] {
			return nil
		}
		number, _ := row[0].(int64)
		data, _ := row[1].([]byte)
		return fn(number, data)
	}, query, args...)
}

// entries repairs the tables ledger_leaf and ledger_tile.
func (r *logRepair) entries(ctx context.Context) error {
	kept := map[uint64]bool{}
	segments, err := r.view.Segments().Matching(ctx, "ORDER BY s.begins")
	if err != nil {
		return err
	}

	var archived uint64
	for _, segment := range segments {
		archived = segment.To
		for _, index := range segment.Summary.Kept {
			kept[index] = true
		}
	}

	err = r.eachLacking(ctx, func(index int64, raw []byte) error {
		hasLeft := uint64(index) < archived && !kept[uint64(index)]
		if hasLeft {
			return nil
		}
		return r.putLeaf(index, raw)
	}, "SELECT idx, leaf FROM ledger_leaf WHERE idx >= 0 AND idx < ?", int64(r.head.Size))
	if err != nil {
		return err
	}

	if err := r.rehash(ctx, archived); err != nil {
		return err
	}

	// The tiles do not prove the entries that stay of an archive segment, nor the list of segments.
	return r.view.Ledger().EachRemainingLeaf(ctx, r.head, 0, func(uint64, []byte, tlog.Hash) {})
}

// rehash computes the tree, repairs its tiles, and compares it with the head.
func (r *logRepair) rehash(ctx context.Context, archived uint64) error {
	ledger := r.view.Ledger()
	var edge audit.Edge
	for n := range archived / audit.TileWidth {
		root, err := audit.TileRoot(ctx, ledger, r.head.Size, n)
		if err != nil {
			return err
		}
		if err := r.putTiles(ctx, edge.AddTile(root)); err != nil {
			return err
		}
	}

	// A connection cannot write while it reads, so the entries come one tile at a time.
	for from := archived; from < r.head.Size; from += audit.TileWidth {
		var page []audit.StoredLeaf
		err := ledger.StoredLeaves(ctx, from, min(from+audit.TileWidth, r.head.Size), func(l audit.StoredLeaf) error {
			page = append(page, l)
			return nil
		})
		if err != nil {
			return err
		}

		for _, l := range page {
			if entry, _ := audit.DecodeLeaf(l.Bytes); entry.Kind != l.Kind || entry.Closes != l.Closes {
				if err := r.putLeaf(int64(l.Index), l.Bytes); err != nil {
					return err
				}
			}
			if err := r.putTiles(ctx, edge.Add(audit.LeafHash(l.Bytes))); err != nil {
				return err
			}
		}
	}

	if !edge.Equal(r.head) {
		return audit.ErrTampered
	}
	return nil
}

func (r *logRepair) putTiles(ctx context.Context, tiles []audit.Tile) error {
	for _, tile := range tiles {
		stored, err := r.view.Ledger().Tile(ctx, tile.Level, tile.N)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return err
		}
		if bytes.Equal(stored, tile.Data) {
			continue
		}

		if err := r.put("ledger_tile", "(level, n, data) VALUES (?, ?, ?)", tile.Level, int64(tile.N), tile.Data); err != nil {
			return err
		}
	}
	return nil
}

// changes repairs the table protected_change. The hash chain ends in the head row, so no revocation can be left out.
func (r *logRepair) changes(ctx context.Context) error {
	err := r.eachLacking(ctx, func(seq int64, record []byte) error {
		r.written["protected_change"] = true
		return r.tx.Put(upsertRecord, seq, record)
	}, "SELECT seq, data FROM protected_change WHERE seq >= ? AND seq < ?", int64(r.state.First), int64(r.state.Next))
	if err != nil {
		return err
	}
	return eachRecord(ctx, recordsIn(r.view.Each), r.state.Start(), r.state.Position, func([]byte) error { return nil })
}
