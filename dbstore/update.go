package dbstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/mattn/go-sqlite3"

	"chancery/audit"
)

// Update implements [audit.Storage]. Once begun, the transaction runs to completion regardless of ctx: a COMMIT or ROLLBACK that is
// abandoned would leave the one write connection inside the transaction.
func (s *Store) Update(ctx context.Context, fn func(audit.Tx) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", audit.ErrUnavailable, err)
	}
	if s.wal != nil && s.wal.failed != nil {
		return s.wal.failed
	}
	if err := s.files.check(); err != nil {
		return err
	}

	// Many changes of other nodes are best loaded before these have to wait for this node. If that fails, it fails again below.
	if p := s.db.protector; s.db.Postgres() && p.workingIsFarBehind() {
		_ = p.catchUp(ctx, s.db, p.working)
	}

	t, err := s.beginTx(ctx)
	if err != nil {
		return err
	}

	err = fn(t)
	if err == nil { // what belongs to no entry
		err = t.store()
	}
	if err == nil {
		err = t.protected.finish()
	}
	if err == nil {
		err = t.writeRedo()
	}
	if err != nil {
		return t.abort(err)
	}

	if t.Postgres() {
		return t.commitPostgres()
	}
	return t.commitSQLite()
}

// beginTx begins a write transaction. SQLite takes its lock at once, so that the head cannot change before the commit. On PostgreSQL,
// BEGIN travels with the first statements.
func (s *Store) beginTx(ctx context.Context) (*Tx, error) {
	t := &Tx{ctx: context.WithoutCancel(ctx), s: s, fast: true}
	t.pipeline.tx = t
	t.protected.tx = t

	if t.Postgres() {
		if err := s.ensureConnected(ctx); err != nil {
			return nil, audit.Unavailable(err)
		}
		return t, nil
	}

	if _, err := t.Exec("BEGIN IMMEDIATE"); err != nil {
		return nil, fmt.Errorf("%w: beginning: %v", audit.ErrUnavailable, err)
	}
	return t, nil
}

// abort undoes a transaction that has failed before its commit.
func (t *Tx) abort(cause error) error {
	err := errors.Join(cause, t.rollback(), t.protected.rollback())

	// The connection may be broken, so the next transaction makes a new one.
	if t.Postgres() && errors.Is(err, audit.ErrUnavailable) {
		t.s.disconnect()
	}
	return err
}

func (t *Tx) commitPostgres() error {
	err := t.pipeline.commit()
	if err != nil && !errors.Is(err, audit.ErrUncertain) {
		return t.abort(err)
	}

	if unsettled := t.settle(err); unsettled != nil {
		return unsettled
	}
	if err != nil {
		t.s.disconnect() // see Store.Reconnect
		return err
	}

	t.s.committed.Store(true)
	return nil
}

func (t *Tx) commitSQLite() error {
	if err := t.pipeline.flush(); err != nil {
		return t.abort(err)
	}

	_, err := t.Exec("COMMIT")
	if unsettled := t.settle(err); unsettled != nil {
		return unsettled
	}
	if err == nil {
		t.s.wal.afterCommit()
		return nil
	}

	outcome := audit.ErrUncertain
	if refused, ok := errors.AsType[sqlite3.Error](err); ok {
		outcome = commitErrorSQLite(refused)
	}
	return errors.Join(fmt.Errorf("%w: COMMIT: %v", outcome, err), t.rollback())
}

// settle brings what is in memory in line with the result of COMMIT.
func (t *Tx) settle(commit error) error {
	err := t.protected.settle(commit)
	t.updateCaches()
	if err != nil {
		return fmt.Errorf("%w: keeping the protected tables: %v", audit.ErrDisk, err)
	}
	return nil
}

func (t *Tx) rollback() error {
	if t.Postgres() && !t.pipeline.begun {
		return nil
	}

	t.deferred = deferred{}
	t.pipeline = pipeline{tx: t, begun: true}
	_, err := t.Exec("ROLLBACK")
	if err == nil {
		return nil
	}
	if t.Postgres() {
		t.s.disconnect() // the end of its session rolls back the transaction
		return nil
	}

	// SQLite itself rolls back on some errors (full disk); there is then nothing left to undo.
	var one int
	if t.s.conn.QueryRowContext(t.ctx, "SELECT 1").Scan(&one) == nil {
		return nil
	}
	return fmt.Errorf("rolling back: %w", err)
}

// Item implements [audit.Tx].
func (t *Tx) Item(fn func() error) error {
	if t.fast {
		err := fn()
		endsAll := errors.Is(err, audit.ErrUnavailable) || errors.Is(err, audit.ErrTampered) || errors.Is(err, audit.ErrStale)
		if err != nil && !endsAll {
			err = fmt.Errorf("%w: %w", audit.ErrTogether, err)
		}
		return err
	}

	if _, err := t.Exec("SAVEPOINT item"); err != nil {
		return audit.Unavailable(err)
	}

	applied := len(t.applied)
	changes := len(t.protected.changes)
	state := t.protected.head.State
	recorded := len(t.redo.Calls)

	ferr := fn()
	if ferr != nil {
		t.protected.head.State = state
		t.applied = t.applied[:applied]
		t.redo.Calls = t.redo.Calls[:recorded]
		if err := t.protected.undoChanges(changes); err != nil {
			return audit.Unavailable(err)
		}
		if _, err := t.Exec("ROLLBACK TO item"); err != nil {
			return audit.Unavailable(err)
		}
	}

	if _, err := t.Exec("RELEASE item"); err != nil {
		return audit.Unavailable(err)
	}

	return ferr
}
