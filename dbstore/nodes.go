package dbstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"chancery/audit"
	"chancery/dbstore/internal/pool"
)

// Classes of advisory locks.
const (
	nodeLock      = 0x43485259 // held by a live node, on its committing connection
	exclusiveLock = 0x4348525a // work that one node at a time does
	versionLock   = 0x4348525b // shared, beside nodeLock; its key is the newest migration that the node knows
	secretLock    = 0x4348525c // the same, with the fingerprint of the node's database secret
)

// Shared reports whether other nodes can use the database at the same time.
func (s *Store) Shared() bool { return s.db.Postgres() }

func lockKey(name string) int32 {
	h := fnv.New32a()
	h.Write([]byte(name))
	return int32(h.Sum32())
}

// EachDeadNode implements [audit.Storage].
func (s *Store) EachDeadNode(ctx context.Context, self string, fn func(node string) error) error {
	nodes, err := s.openNodes(ctx)
	if err != nil {
		return fmt.Errorf("reading whose intents are open: %w", err)
	}

	ifDead := func(node string) error {
		release, dead, err := s.HoldStoppedNode(ctx, node)
		if err != nil || !dead {
			return err
		}
		defer release()
		return fn(node)
	}

	for _, node := range nodes {
		if node == self {
			continue
		}
		if err := ifDead(node); err != nil {
			return fmt.Errorf("node %s: %w", node, err)
		}
	}

	return nil
}

// HoldStoppedNode takes the lock of another node if that node is not running.
func (s *Store) HoldStoppedNode(ctx context.Context, node string) (release func(), dead bool, err error) {
	if !s.db.Postgres() { // this process holds the lock of the intent journal: there is no other
		return func() {}, true, nil
	}
	return s.tryLock(ctx, nodeLock, node)
}

// Exclusive waits until no other node is doing the work of that name, and locks them out until release is called or this
// process ends. The error wraps [audit.ErrBusy] only if the lock was taken.
func (s *Store) Exclusive(ctx context.Context, work string) (release func(), err error) {
	if !s.db.Postgres() {
		return func() {}, nil
	}

	release, ok, err := s.tryLock(ctx, exclusiveLock, work)
	for err == nil && !ok {
		select {
		case <-time.After(200 * time.Millisecond):
			release, ok, err = s.tryLock(ctx, exclusiveLock, work)
		case <-ctx.Done():
		}

		// The wait may also end during a query.
		if !ok && ctx.Err() != nil {
			return nil, fmt.Errorf("%w: another node is busy with %s: %w", audit.ErrBusy, work, ctx.Err())
		}
	}
	return release, err
}

// tryLock takes an advisory lock on a connection of its own, if it is free.
func (s *Store) tryLock(ctx context.Context, class int, name string) (release func(), ok bool, err error) {
	conn, err := s.db.rwdb.Conn(ctx)
	if err != nil {
		return nil, false, MapError(err)
	}
	if err = conn.QueryRowContext(ctx, "SELECT pg_try_advisory_lock($1, $2)", class, lockKey(name)).Scan(&ok); err != nil || !ok {
		return nil, false, errors.Join(MapError(err), conn.Close())
	}

	stopHeartbeat := startHeartbeat(func(ctx context.Context) { _ = conn.PingContext(ctx) }) // a lost session is beyond help
	return func() {
		stopHeartbeat()

		// The end of the session frees the lock, whatever state the connection is in.
		_ = conn.Raw(func(any) error { return driver.ErrBadConn })
		conn.Close()
	}, true, nil
}

// LockNode takes the lock of a node on the connection that commits, and waits while another session has it: after kill -9 of a server its
// backend may still commit, and its open intents may be evaluated only after that (AUD-12). Two servers with one node_id never write at the
// same time. SQLite needs no such lock: the intent journal's lock is enough on one machine.
func (s *Store) LockNode(ctx context.Context, node string) error {
	if !s.db.Postgres() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.node = node
	if s.conn == nil {
		return s.connect(ctx)
	}
	return s.takeNodeLock(ctx)
}

func (s *Store) takeNodeLock(ctx context.Context) error {
	if s.node == "" {
		return nil
	}

	wait, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	const lock = "SELECT pg_advisory_lock_shared($1, $2), pg_advisory_lock($3, $4)"
	if _, err := s.conn.ExecContext(wait, lock, versionLock, s.schema.newest(), nodeLock, lockKey(s.node)); err != nil {
		if errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("%w: another server with node_id %q is running; give each its own, or stop the other",
				audit.ErrUnavailable, s.node)
		}
		return MapError(err)
	}

	return s.announceSecret(ctx)
}

// announceSecret lets other nodes see that this one could use a protected database.
func (s *Store) announceSecret(ctx context.Context) error {
	secret := s.db.protector.secret
	if s.node == "" || s.conn == nil || secret == nil {
		return nil
	}
	_, err := s.conn.ExecContext(ctx, "SELECT pg_advisory_lock_shared($1, $2)", secretLock, secret.Fingerprint())
	return MapError(err)
}

// nodesLackingSecret counts the running nodes that have not announced this node's secret.
func (s *Store) nodesLackingSecret(ctx context.Context) (int, error) {
	fingerprint := int64(s.db.protector.secret.Fingerprint())
	return s.nodesWithoutLock(ctx, secretLock, fingerprint, fingerprint)
}

// OlderNodes counts the running nodes that know fewer migrations than this one.
func (s *Store) OlderNodes(ctx context.Context) (int, error) {
	return s.nodesBelow(ctx, s.schema.newest())
}

// RunningNodes counts the nodes that use a PostgreSQL database now.
func (s *Store) RunningNodes(ctx context.Context) (int, error) {
	return s.nodesBelow(ctx, math.MaxInt32)
}

// nodesBelow counts the running nodes that do not know a migration.
func (s *Store) nodesBelow(ctx context.Context, migration int64) (int, error) {
	return s.nodesWithoutLock(ctx, versionLock, migration, math.MaxInt64)
}

// nodesWithoutLock counts the running nodes that hold no lock of a class with a key in a range.
func (s *Store) nodesWithoutLock(ctx context.Context, class int, least, most int64) (n int, err error) {
	if !s.db.Postgres() {
		return 0, nil
	}
	const count = `WITH held AS (SELECT pid, classid::bigint AS class, objid::bigint AS key FROM pg_locks
		WHERE locktype = 'advisory' AND granted AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
		SELECT count(*) FROM held WHERE class = ? AND pid NOT IN (SELECT pid FROM held WHERE class = ? AND key BETWEEN ? AND ?)`
	err = s.db.QueryRow(ctx, count, nodeLock, class, least, most).Scan(&n)
	return n, MapError(err)
}

// ensureConnected replaces a writing connection that is missing, or that has broken while it was idle. Otherwise the next commit would
// find that out, and its outcome would be unknown.
func (s *Store) ensureConnected(ctx context.Context) error {
	if s.conn == nil {
		return s.connect(ctx)
	}

	err := s.withDriver(func(conn *pgx.Conn) error {
		if !mayBeClosed(conn) {
			return nil
		}
		return conn.Ping(context.WithoutCancel(ctx))
	})
	if err == nil {
		return nil
	}

	s.disconnect()
	return s.connect(ctx)
}

// withDriver calls fn with the writing connection as pgx has it.
func (s *Store) withDriver(fn func(*pgx.Conn) error) error {
	return pool.Raw(s.conn, func(c *stdlib.Conn) error { return fn(c.Conn()) })
}

// connect makes the writing connection, with the node's lock on it.
func (s *Store) connect(ctx context.Context) error {
	if s.pooled { // it may have been restarted in another mode
		check, cancel := context.WithTimeout(ctx, deadTime) // the holder of another connection may be waiting for this one
		defer cancel()
		if err := checkSession(check, s.db.rwdb); err != nil {
			return MapError(err)
		}
	}

	conn, err := s.db.rwdb.Conn(ctx)
	if err != nil {
		return MapError(err)
	}
	s.conn = conn
	if _, err := checkDurable(ctx, conn, s.without); err != nil { // it may be a different server by now
		s.disconnect()
		return err
	}

	if _, err := conn.ExecContext(ctx, byKeys); err != nil {
		s.disconnect()
		return MapError(err)
	}
	if err := s.takeNodeLock(ctx); err != nil {
		s.disconnect()
		return err
	}

	return nil
}

// disconnect closes the write connection and its session.
func (s *Store) disconnect() {
	for _, st := range s.stmts {
		st.Close()
	}
	clear(s.stmts)
	if s.conn != nil {
		_ = s.conn.Raw(func(any) error { return driver.ErrBadConn }) // the pool drops it
		s.conn.Close()
		s.conn = nil
	}
}

// Reconnect implements [audit.Storage]. The lock of the node is free only when its old backend has ended. What that has committed may
// not have reached the standby yet.
func (s *Store) Reconnect(ctx context.Context) error {
	if !s.db.Postgres() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	err := s.ensureConnected(ctx)
	if err == nil {
		err = s.awaitStandby(ctx)
	}
	if err == nil {
		return nil
	}
	s.disconnect()

	closed := errors.Is(err, sql.ErrConnDone) || strings.Contains(err.Error(), "database is closed") // database/sql has no sentinel for it
	if closed {
		return err
	}
	return audit.Unavailable(err)
}

// Clock returns the time of the PostgreSQL server.
func (s *Store) Clock(ctx context.Context) (at time.Time, err error) {
	err = s.db.One(ctx, []any{&at}, "SELECT clock_timestamp()")
	return at, err
}
