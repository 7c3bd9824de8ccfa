package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A pooler or a TCP proxy answers PostgreSQL's keepalive probes itself, and may keep the session of a node that is gone for hours, with its
// locks. So sessions are leases: PostgreSQL ends those that send nothing, and a session that holds a lock sends a heartbeat.

// lease is how long PostgreSQL waits for the next statement of a session. Zero is forever.
type lease struct {
	idle          time.Duration
	inTransaction time.Duration
}

// idleTime is how long a session with a lock may wait for its node: a node that hangs or whose machine is gone must stop neither the
// other nodes nor its own successor.
const idleTime = 10 * time.Second

// heartbeatInterval is short enough for a stall to be explained before a health report gives up on it.
const heartbeatInterval = 1500 * time.Millisecond

var (
	writingLease = lease{idle: idleTime, inTransaction: idleTime}
	readingLease = lease{idle: time.Minute, inTransaction: 15 * time.Minute}
	endlessLease = lease{} // for a snapshot or a load, whose time grows with the database
)

// statement sets up a session. What a session sets outranks the server's, the database's and the role's settings, and so any reload.
//
// The administrator's timeouts would end backups, restores, migrations and checks once a table is large; pg_dump turns them off too.
// client_min_messages is for [noteUnreplicated]. transaction_timeout exists from PostgreSQL 17 on.
func (l lease) statement() string {
	return fmt.Sprintf(`SELECT set_config(name, value, false) FROM (VALUES
		('synchronous_commit', 'on'), ('client_min_messages', 'warning'),
		('statement_timeout', '0'), ('lock_timeout', '0'), ('transaction_timeout', '0'),
		('idle_session_timeout', '%d'), ('idle_in_transaction_session_timeout', '%d')
	) AS wanted (name, value) WHERE current_setting(name, true) IS NOT NULL`, l.idle.Milliseconds(), l.inTransaction.Milliseconds())
}

// startHeartbeat calls beat at each interval. stop cancels the context of beat, and waits for it.
func startHeartbeat(beat func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var beating sync.WaitGroup
	beating.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(heartbeatInterval):
				beat(ctx)
			}
		}
	})

	return func() {
		cancel()
		beating.Wait()
	}
}

// watchWriter is the heartbeat of the writing connection. If that connection is stuck, it looks for the cause.
func (s *Store) watchWriter(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, deadTime)
	defer cancel()

	var cause error
	switch {
	case s.committed.Swap(false): // a commit renews the lease too
	case s.mu.TryLock():
		if s.conn != nil && s.conn.PingContext(ctx) != nil {
			s.disconnect()
		}
		s.mu.Unlock()
	default:
		s.endAbandonedSessions(ctx)
		cause = s.checkStandby(ctx)
	}
	s.stallCause.Store(&cause)
}

// endAbandonedSessions ends the sessions of nodes that have sent a part of a pipeline, and then nothing. Such a session has the lock on the
// head row, and counts as active, so its lease does not run.
func (s *Store) endAbandonedSessions(ctx context.Context) {
	const end = `SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
		WHERE datname = current_database() AND usename = session_user AND state = 'active' AND wait_event = 'ClientRead'
		AND state_change < clock_timestamp() - make_interval(secs => ?)
		AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND classid::bigint = ?)`
	_ = s.db.One(ctx, []any{new(int)}, end, idleTime.Seconds(), nodeLock) // the next heartbeat tries again
}

// pooledSize is the number of connections for reading behind a pooler, which does not tell its limit. With the writing connections, three
// nodes fit into PgBouncer's default of 20 sessions, and leave room for backups and commands.
const pooledSize = 4

// isPooled reports whether a pooler is in between. PgBouncer greets each client with a random process ID (its pull request 945).
func isPooled(ctx context.Context, conn *pgx.Conn) (bool, error) {
	var backend uint32
	err := conn.QueryRow(ctx, "SELECT pg_backend_pid()", pgx.QueryExecModeSimpleProtocol).Scan(&backend)
	return backend != conn.PgConn().PID(), err
}

var errNoSession = errors.New("the login succeeded, but no session answers; if there is a pooler, check that it reaches PostgreSQL, " +
	"and allows 8 sessions for each node (PgBouncer: default_pool_size)")

// acceptsWrites is the first statement of each connection. A pooler without a free session lets a client log in, and queues its statement.
func acceptsWrites(ctx context.Context, conn *pgconn.PgConn) error {
	err := pgconn.ValidateConnectTargetSessionAttrsReadWrite(ctx, conn)
	if errors.Is(err, context.DeadlineExceeded) {
		return errNoSession // pgx would replace an error that wraps the timeout
	}
	return err
}

// checkSession refuses a pooler that gives each transaction a different PostgreSQL session (pgbouncer with pool_mode
// transaction or statement): the locks that make a node exclusive, and prepared statements, would be shared with other
// clients. Two connections that are open at the same time then share a backend, or one changes its backend.
func checkSession(ctx context.Context, db *sql.DB) error {
	var conns [2]*sql.Conn
	var backends [2]int
	for i := range conns {
		c, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		conns[i] = c
	}

	// Strict turns would keep in step with a pooler that alternates between two sessions.
	for _, i := range []int{0, 0, 1, 0, 1, 1, 0, 1} {
		var pid int
		if err := conns[i].QueryRowContext(ctx, "SELECT pg_backend_pid()", pgx.QueryExecModeSimpleProtocol).Scan(&pid); err != nil {
			return err
		}
		if backends[i] != 0 && backends[i] != pid || pid == backends[1-i] {
			return errors.New(
				"a pooler in front of PostgreSQL gives each transaction a different session; use session mode (pgbouncer: " +
					"pool_mode = session), or connect to PostgreSQL directly")
		}
		backends[i] = pid
	}

	return nil
}
