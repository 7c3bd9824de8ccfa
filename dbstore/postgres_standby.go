package dbstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"chancery/audit"
)

// With synchronous replication, PostgreSQL commits locally, and then waits for the standby (src/backend/replication/syncrep.c). If that
// wait is cancelled, or its session is ended, the rows are visible although a failover would lose them.

// errUnreplicated makes a commit count as in doubt, although PostgreSQL has reported success.
var errUnreplicated = errors.New("the wait for the synchronous standby was cancelled")

// unreplicatedKey is in a connection's custom data once that has happened.
const unreplicatedKey = "unreplicated"

// noteUnreplicated recognizes the warning by its origin, because it has no code of its own, and its text is translated.
func noteUnreplicated(conn *pgconn.PgConn, notice *pgconn.Notice) {
	if notice.Routine == "SyncRepWaitForLSN" {
		conn.CustomData()[unreplicatedKey] = true
	}
}

// sendBatch sends statements on the writing connection in one round trip.
func (s *Store) sendBatch(ctx context.Context, batch *pgx.Batch) error {
	return s.withDriver(func(conn *pgx.Conn) error {
		err := conn.SendBatch(ctx, batch).Close()
		if conn.PgConn().CustomData()[unreplicatedKey] != nil {
			return errUnreplicated
		}
		return err
	})
}

// awaitStandby returns when all earlier commits are as durable as a new one. A standby receives the write-ahead log in order, so it is
// enough to commit any write.
func (s *Store) awaitStandby(ctx context.Context) error {
	batch := &pgx.Batch{}
	batch.Queue("INSERT INTO write_probe (node, page) VALUES ($1, '') ON CONFLICT (node) DO UPDATE SET page = excluded.page", s.node)
	return s.sendBatch(ctx, batch)
}

// checkStandby returns an error that wraps [audit.ErrNoStandby] if a commit waits for a standby, or if none of those that it would wait
// for is connected. An ordinary role sees the names of the standbys, but not their states.
func (s *Store) checkStandby(ctx context.Context) error {
	const query = `SELECT names, names <> '' AND current_setting('max_wal_senders') <> '0' AND (
			NOT EXISTS (SELECT FROM pg_stat_replication WHERE strpos(names, '*') > 0 OR strpos(lower(names), lower(application_name)) > 0)
			OR EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND state_change < clock_timestamp() - interval '1 s'))
		FROM current_setting('synchronous_standby_names') AS names`

	var names string
	var missing bool
	if err := s.db.One(ctx, []any{&names, &missing}, query); err != nil {
		return err
	}
	if missing {
		return fmt.Errorf("%w (synchronous_standby_names = '%s')", audit.ErrNoStandby, names)
	}
	return nil
}

// MissingStandby returns an error that wraps [audit.ErrNoStandby] while that is why this node's commit waits. It does not wait itself.
func (s *Store) MissingStandby() error {
	if cause := s.stallCause.Load(); cause != nil && errors.Is(*cause, audit.ErrNoStandby) {
		return *cause
	}
	return nil
}

// CheckCommits returns why a server could not commit, as far as that can be seen without a write. without is as in [Open].
func (s *Store) CheckCommits(ctx context.Context, without []string) error {
	if !s.db.Postgres() {
		return nil
	}
	if _, err := checkDurable(ctx, s.db.rodb, without); err != nil {
		return err
	}
	return s.checkStandby(ctx)
}
