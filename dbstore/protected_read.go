package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"

	"gorm.io/driver/sqlite"
	"gorm.io/gorm"

	"chancery/audit"
	"chancery/dbstore/protection"
	"chancery/dbstore/replica"
	"chancery/internal/sharedread"
)

// ProtectedReader reads the protected tables, and no others, from this node's memory. It sees every commit that came before the call, or
// before [sharedread.AsOfNow], on any node. In a snapshot, and while the database is not protected, it reads the database's own
// tables.
type ProtectedReader struct {
	db      *DB
	asKnown bool
}

// Protected returns the reader for all that decides about access.
func (db *DB) Protected() ProtectedReader { return ProtectedReader{db: db} }

// AsKnown returns a reader that does not ask the database first. It can lack what other nodes have committed in the last second.
func (r ProtectedReader) AsKnown() ProtectedReader {
	r.asKnown = true
	return r
}

// Refresh loads what other nodes have committed up to this call, whatever the context says.
func (r ProtectedReader) Refresh(ctx context.Context) error {
	return r.CatchUp(sharedread.AsOfNow(ctx))
}

// CatchUp loads what the next read with this context would have to load.
func (r ProtectedReader) CatchUp(ctx context.Context) error {
	return r.with(ctx, func(*DB, uint64) error { return nil })
}

// Each is [DB.Each].
func (r ProtectedReader) Each(ctx context.Context, fn func(*sql.Rows) error, query string, args ...any) error {
	return r.with(ctx, func(rows *DB, _ uint64) error { return rows.Each(ctx, fn, query, args...) })
}

// One is [DB.One].
func (r ProtectedReader) One(ctx context.Context, dest []any, query string, args ...any) error {
	return r.with(ctx, func(rows *DB, _ uint64) error { return rows.One(ctx, dest, query, args...) })
}

// Read calls fn with the tables as they are at a size of the audit log. Other readers wait meanwhile, so fn must read only from rows.
func (r ProtectedReader) Read(ctx context.Context, fn func(rows *DB, ledgerSize uint64) error) error {
	return r.with(ctx, func(rows *DB, size uint64) error {
		if rows != r.db {
			return fn(rows, size)
		}

		return rows.Snapshot(ctx, func(snap *DB) error {
			head, err := snap.headRow(ctx)
			if err != nil {
				return err
			}
			return fn(snap, uint64(head.Size))
		})
	})
}

// with calls fn with the readers' copy and its size of the audit log, or else with the database itself.
func (r ProtectedReader) with(ctx context.Context, fn func(*DB, uint64) error) error {
	p := r.db.protector
	if p == nil || p.secret == nil {
		return fn(r.db, 0)
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	// On SQLite every commit passes through this process, so the database need not be asked.
	wantsNews := r.db.Postgres() && !r.asKnown
	if p.unsure.Load() { // an earlier read says nothing about that commit
		wantsNews = true
		ctx = sharedread.AsOfNow(ctx)
	}
	if wantsNews {
		err := p.news.Do(ctx, func() error {
			_, err := p.sight(ctx, r.db)
			return err
		})
		if err != nil {
			return refusedRead(err)
		}
	}
	if !p.newest.Load().Protected() {
		return fn(r.db, 0)
	}

	if err := p.catchUp(ctx, r.db, p.committed); err != nil {
		return refusedRead(err)
	}

	p.committed.mu.Lock()
	defer p.committed.mu.Unlock()
	return fn(p.committed.db, p.committed.size)
}

// refusedRead has callers answer "try later", and not take the failure for a missing row.
func refusedRead(err error) error {
	if errors.Is(err, audit.ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w: %w", audit.ErrUnavailable, err)
}

// follower is a replica with its place in the log of changes.
type follower struct {
	*replica.Replica
	db *DB // reads the replica

	mu   sync.Mutex
	at   protection.Position
	size uint64 // a size of the audit log at which the tables were like this
}

// load reads the log into the readers' copy, and makes the working copy from that.
func (p *protector) load(ctx context.Context, db *DB) error {
	rows, err := replica.New(p.schema)
	if err != nil {
		return fmt.Errorf("creating the protected tables in memory: %w", err)
	}
	if p.committed, err = newFollower(rows); err != nil {
		return err
	}
	if err := p.catchUp(ctx, db, p.committed); err != nil {
		return err
	}

	working, err := rows.WorkingCopy()
	if err != nil {
		return fmt.Errorf("copying the protected tables in memory: %w", err)
	}
	if p.working, err = newFollower(working); err != nil {
		return err
	}
	p.working.at = p.committed.at
	return nil
}

func newFollower(rows *replica.Replica) (_ *follower, err error) {
	db := &DB{dialect: sqliteDialect()}
	db.rodb = reads{ConnPool: rows, rebind: db.rebind, pinned: true}
	db.ro, err = gorm.Open(sqlite.Dialector{Conn: rows}, gormConfig(false))
	return &follower{Replica: rows, db: db}, err
}

// workingIsFarBehind reports whether the working copy lacks more records than come with the lock on the head row. Only the writer calls it.
func (p *protector) workingIsFarBehind() bool {
	if p.working == nil {
		return false
	}
	at, newest := p.working.at, p.newest.Load()
	return at.Epoch != newest.Epoch || at.Next < newest.First || at.Next+mostPrefetched < newest.Next
}

// catchUp brings a follower at least to the newest head row that this node has seen.
func (p *protector) catchUp(ctx context.Context, db *DB, f *follower) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	newest := p.newest.Load()
	if f.at == newest.Position {
		f.size = newest.size
		return nil
	}

	// One query nearly always suffices. If it fails, another node may have compacted the log since, so the head is read again, in a
	// snapshot.
	if f.follow(ctx, recordsIn(db.Each), p.schema, newest) == nil {
		return p.advanceMark(f.at)
	}

	err := db.Snapshot(ctx, func(snap *DB) error {
		seen, err := p.sight(ctx, snap)
		if err != nil {
			return err
		}
		return f.follow(ctx, recordsIn(snap.Each), p.schema, seen)
	})
	if err != nil {
		return err
	}
	return p.advanceMark(f.at)
}

// follow applies the records up to a head row, all or none.
func (f *follower) follow(ctx context.Context, log readRange, schema replica.Schema, to *sighting) error {
	err := f.Atomically(func() error {
		// A compaction lists all rows again, so it is applied to empty tables.
		from := f.at
		if from.Epoch != to.Epoch || from.Next <= to.First {
			if err := checkContinues(ctx, log, from, to.State); err != nil {
				return err
			}
			from = to.Start()
			if err := f.Clear(); err != nil {
				return err
			}
		}
		return eachChange(ctx, log, schema, from, to, f.Apply)
	})
	if err != nil {
		return err
	}

	f.at = to.Position
	f.size = to.size
	return nil
}
