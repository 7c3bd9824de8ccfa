package dbstore

import (
	"context"
	"crypto/tls"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
	"golang.org/x/sys/unix"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"chancery/audit"
	"chancery/dbstore/internal/pool"
	"chancery/migrations"
)

func postgresDialect() dialect {
	return dialect{name: "postgres", rebind: NumberPlaceholders}
}

// NumberPlaceholders writes ? as $1, $2 …. No statement here holds a question mark otherwise.
func NumberPlaceholders(query string) string {
	var b strings.Builder
	for n := 1; ; n++ {
		before, after, found := strings.Cut(query, "?")
		b.WriteString(before)
		if !found {
			return b.String()
		}
		b.WriteByte('$')
		b.WriteString(strconv.Itoa(n))
		query = after
	}
}

// openPostgres opens a database, checks that a commit there is durable and that the role can only append to the audit log, and brings the
// schema up to date under an advisory lock. Pools are bounded, and close only connections that have been idle for a while.
func openPostgres(ctx context.Context, dsn string, without []string) (*Store, error) {
	s := newStore(postgresDialect())
	s.without = without
	s.durable = durableCondition(without)
	err := s.openPostgres(ctx, dsn)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("database: %w", explainConnection(dsn, err)), s.Close())
	}

	s.stopHeartbeat = startHeartbeat(s.watchWriter)
	return s, nil
}

func (s *Store) openPostgres(ctx context.Context, dsn string) error {
	var err error
	if s.db.rwdb, err = openPool(dsn, writingLease); err != nil {
		return err
	}

	s.db.rwdb.SetMaxOpenConns(4) // the writing connection, locks; migrations and their lock
	if err := checkSession(ctx, s.db.rwdb); err != nil {
		return err
	}
	if s.risks, err = checkDurable(ctx, s.db.rwdb, s.without); err != nil {
		return err
	}
	if err := checkNotSuperuser(ctx, s.db.rwdb); err != nil {
		return err
	}

	// seconds, attempts: nodes that start together wait for the first
	locker, err := lock.NewPostgresSessionLocker(lock.WithLockTimeout(1, 300))
	if err != nil {
		return err
	}

	files, err := fs.Sub(migrations.Postgres, "postgres")
	if err != nil {
		return err
	}
	if s.schema, err = migrate(ctx, s.db.rwdb, goose.DialectPostgres, files, goose.WithSessionLocker(locker)); err != nil {
		return err
	}
	if err := checkRole(ctx, s.db.rwdb); err != nil {
		return err
	}

	s.db.parts = true
	s.db.quiet = &quietPeriod{}
	if err := s.connect(ctx); err != nil {
		return err
	}

	size, err := readPoolSize(ctx, s.conn)
	if err != nil {
		return err
	}
	err = s.withDriver(func(conn *pgx.Conn) (err error) {
		s.pooled, err = isPooled(ctx, conn)
		return err
	})
	if err != nil {
		return err
	}

	reading := readingLease
	if s.pooled {
		size = pooledSize
		reading.idle = idleTime // a pooler has few sessions to spare
	}
	db, err := openPool(dsn, reading)
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	s.db.rodb = reads{ConnPool: db, db: db, rebind: s.db.rebind}
	s.db.ro, err = gorm.Open(postgres.New(postgres.Config{Conn: s.db.rodb}), gormConfig(false)) // pgx keeps prepared statements itself
	return err
}

// distantPoolSize is for connections that mostly wait for the network. Sixteen make 800 reads a second from 20 ms away.
const distantPoolSize = 16

// readPoolSize returns the number of connections for reading. Beyond [poolSize], a node takes at most a sixth of the connections that its
// role may have, which leaves room for other nodes and for commands.
func readPoolSize(ctx context.Context, conn *sql.Conn) (int, error) {
	const limit = `SELECT least(current_setting('max_connections')::int, nullif(r.rolconnlimit, -1), nullif(d.datconnlimit, -1))
		FROM pg_roles r, pg_database d WHERE r.rolname = session_user AND d.datname = current_database()`

	var allowed int
	if err := conn.QueryRowContext(ctx, limit).Scan(&allowed); err != nil {
		return 0, err
	}
	return max(poolSize(), min(distantPoolSize, allowed/6)), nil
}

// Timeouts for an unreachable PostgreSQL: a host that does not answer when it is dialled, and a host that stopped answering.
const (
	dialTime = 3 * time.Second
	deadTime = 8 * time.Second
)

// serverSide has PostgreSQL notice as soon as we do that the other side is gone: by default it waits two hours, and until
// then the node's locks are not free.
var serverSide = fmt.Sprintf(
	"SET tcp_keepalives_idle = %d; SET tcp_keepalives_interval = %d; SET tcp_keepalives_count = 4; SET tcp_user_timeout = %d",
	int((deadTime / 2).Seconds()), int((deadTime / 8).Seconds()), deadTime.Milliseconds())

// noJIT disables JIT. These queries take milliseconds, but when the planner guesses wrong it would first compile for half a
// second.
const noJIT = "SET jit = off"

// byKeys is for the writing connection, whose statements all find their rows by a key. A plan that was made while a table was small would
// scan it under the audit log's lock until the next ANALYZE.
const byKeys = "SET enable_seqscan = off"

// connectionConfig reads a URL and the files that belong to it. The URL may name several hosts: connections go to the host that accepts
// writes, so that a promoted standby is found.
func connectionConfig(dsn string) (*pgx.ConnConfig, error) {
	c, err := parseURL(dsn)
	if err != nil {
		return nil, err
	}
	if c.ConnectTimeout == 0 {
		c.ConnectTimeout = dialTime
	}
	c.ValidateConnect = acceptsWrites
	c.OnNotice = noteUnreplicated

	c.DialFunc = (&net.Dialer{Control: func(network, _ string, raw syscall.RawConn) (err error) {
		if !strings.HasPrefix(network, "tcp") {
			return nil
		}
		if cerr := raw.Control(func(fd uintptr) {
			err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadTime.Milliseconds()))
		}); cerr != nil {
			return cerr
		}
		return err
	}, KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: deadTime / 2, Interval: deadTime / 8, Count: 4}}).DialContext
	return c, nil
}

// openPool makes a pool whose sessions have a lease. It closes an idle connection before PostgreSQL would.
func openPool(dsn string, l lease) (*sql.DB, error) {
	c, err := connectionConfig(dsn)
	if err != nil {
		return nil, err
	}

	// As with libpq, each connection reads the password file and the certificates again, so that they can be rotated.
	beforeConnect := stdlib.OptionBeforeConnect(func(_ context.Context, c *pgx.ConnConfig) error {
		current, err := connectionConfig(dsn)
		if err != nil {
			return audit.Unavailable(withoutSecret(err))
		}
		*c = *current
		return nil
	})

	begin := strings.Join([]string{l.statement(), serverSide, noJIT}, "; ")
	afterConnect := stdlib.OptionAfterConnect(func(ctx context.Context, conn *pgx.Conn) error {
		if err := checkEncoding(conn.PgConn()); err != nil {
			return errors.Join(err, conn.Close(ctx))
		}
		_, err := conn.Exec(ctx, begin, pgx.QueryExecModeSimpleProtocol)
		return err
	})

	// By default, a connection that has been idle for a second costs a round trip more.
	shouldPing := stdlib.OptionShouldPing(func(_ context.Context, p stdlib.ShouldPingParams) bool {
		return p.IdleDuration > time.Second && mayBeClosed(p.Conn)
	})

	db := pool.Open(stdlib.GetConnector(*c, beforeConnect, afterConnect, shouldPing))
	db.SetConnMaxIdleTime(l.idle / 2)
	return db, nil
}

// mayBeClosed reports, without a round trip, whether anything has arrived on an idle connection. That is mostly the end of its session,
// or the failure of its keepalive probes.
func mayBeClosed(conn *pgx.Conn) bool {
	socket := conn.PgConn().Conn()
	if encrypted, ok := socket.(*tls.Conn); ok {
		socket = encrypted.NetConn()
	}

	withDescriptor, ok := socket.(syscall.Conn)
	if !ok {
		return true
	}
	raw, err := withDescriptor.SyscallConn()
	if err != nil {
		return true
	}

	var peeked error
	err = raw.Control(func(fd uintptr) {
		_, _, peeked = unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
	})
	return err != nil || !errors.Is(peeked, unix.EAGAIN)
}

const createDatabase = "CREATE DATABASE chancery OWNER chancery ENCODING 'UTF8' TEMPLATE template0"

// checkEncoding refuses a session that is not in UTF-8. By default, a session has the encoding of its database.
func checkEncoding(conn *pgconn.PgConn) error {
	switch database := conn.ParameterStatus("server_encoding"); {
	case conn.ParameterStatus("client_encoding") == "UTF8":
		return nil
	case database == "UTF8":
		return errors.New("the client encoding must be UTF8; add client_encoding=UTF8 to the URL")
	default:
		return fmt.Errorf("its encoding is %s, and must be UTF8; drop it, and run: %s LOCALE 'C'", database, createDatabase)
	}
}

// Risks are settings of the database that an operator should know of at start.
func (s *Store) Risks(ctx context.Context) (out []string, err error) {
	if !s.db.parts && !s.db.Postgres() {
		return []string{
			"substring searches have no index, as this program was built without the tag sqlite_fts5: " +
				"with many certificates they stop early and continue page by page; build with make",
		}, nil
	}
	if !s.db.Postgres() {
		return nil, nil
	}

	out = slices.Clone(s.risks)
	if err := s.checkStandby(ctx); errors.Is(err, audit.ErrNoStandby) {
		out = append(out, err.Error())
	} else if err != nil {
		return nil, err
	}

	const query = "SELECT current_setting('synchronous_standby_names') = '' AND EXISTS (SELECT FROM pg_stat_replication)"
	var asynchronous bool
	if err := s.db.One(ctx, []any{&asynchronous}, query); err != nil {
		return nil, err
	}
	if asynchronous {
		out = append(out, "PostgreSQL has standbys and does not wait for them (synchronous_standby_names is empty): "+
			"a failover would lose the newest entries, and the audit log would have to be recovered")
	}

	return out, nil
}

func snapshotPostgres(ctx context.Context, dsn string) (*Store, error) {
	s := newStore(postgresDialect())
	db, err := openPool(dsn, endlessLease)
	if err != nil {
		return nil, fmt.Errorf("database: %w", explainConnection(dsn, err))
	}
	s.db.rwdb = db // closed by Close, after the connection

	if s.conn, err = db.Conn(ctx); err == nil {
		_, err = s.conn.ExecContext(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
	}
	if err == nil {
		s.db.rodb = reads{ConnPool: s.conn, rebind: s.db.rebind}
		s.db.ro, err = gorm.Open(postgres.New(postgres.Config{Conn: s.conn}), gormConfig(false))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("database: %w", explainConnection(dsn, err)), s.Close())
	}

	return s, nil
}

// withoutSecret keeps a password that appears in the URL out of the message.
func withoutSecret(err error) error {
	if _, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		if file, isAboutFile := errors.AsType[*fs.PathError](err); isAboutFile {
			return fmt.Errorf("a file that the URL names cannot be read: %w", file)
		}
		return errors.New(
			"the URL cannot be read; write postgres://user@host/database?host=/run/postgresql, the password in a .pgpass file")
	}
	if errors.Is(err, pgconn.ErrReadOnlyConnection) {
		return fmt.Errorf("no host in the URL accepts writes; check that the primary is in the URL, and reachable: %w", errors.Unwrap(err))
	}
	var connect *pgconn.ConnectError
	if errors.As(err, &connect) && IsOutOfConnections(err) {
		return fmt.Errorf("cannot connect: %s: %w", moreConnections, errors.Unwrap(connect))
	}
	if errors.As(err, &connect) {
		return fmt.Errorf("cannot connect: %w", errors.Unwrap(connect))
	}
	return err
}

// checkNotSuperuser runs before the migrations, whose tables would otherwise belong to the refused role.
func checkNotSuperuser(ctx context.Context, db *sql.DB) error {
	var super bool
	if err := db.QueryRowContext(ctx, "SELECT rolsuper FROM pg_roles WHERE rolname = current_user").Scan(&super); err != nil {
		return err
	}
	if super {
		return errors.New(
			"the role is a superuser, who can change the audit log; make one for the service: CREATE ROLE chancery LOGIN; " +
				createDatabase)
	}
	return nil
}

// checkRole refuses a role that could change what is in the audit log.
func checkRole(ctx context.Context, db *sql.DB) error {
	for _, table := range []string{"ledger_leaf", "ledger_tile"} {
		for _, right := range []string{"UPDATE", "DELETE", "TRUNCATE"} {
			var has bool
			if err := db.QueryRowContext(ctx, "SELECT has_table_privilege(current_user, $1, $2)", table, right).Scan(&has); err != nil {
				return err
			}
			if has {
				return fmt.Errorf(
					"the role may %s rows of %s, which must be append-only; revoke the privilege: REVOKE UPDATE, DELETE, "+
						"TRUNCATE ON ledger_leaf, ledger_tile FROM CURRENT_USER", right, table)
			}
		}
	}

	return nil
}

func postgresError(err error) error {
	var pe *pgconn.PgError
	var ce *pgconn.ConnectError
	switch {
	case errors.As(err, &pe):
		switch {
		case pe.Code == "23505": // unique_violation
			return audit.ErrExists
		case pe.Code == "53100": // disk_full
			return fmt.Errorf("%w: %w: %w", audit.ErrUnavailable, audit.ErrDiskFull, err)
		case IsOutOfConnections(err):
			return fmt.Errorf("%w: %s: %w", audit.ErrUnavailable, moreConnections, err)
		case IsWrongPassword(err):
			return fmt.Errorf("%w: %s: %w", audit.ErrUnavailable, currentPassword, err)
		case strings.HasPrefix(pe.Code, "08"), strings.HasPrefix(pe.Code, "53"), strings.HasPrefix(pe.Code, "57"),
			strings.HasPrefix(pe.Code, "58"),
			// connection, resources, operator, system, read-only, rollback, idle
			pe.Code == "25006", strings.HasPrefix(pe.Code, "40"), pe.Code == "25P02", pe.Code == "25P03", pe.Code == oldPlan:
			return fmt.Errorf("%w: %w", audit.ErrUnavailable, err)
		}

		if pe.Code == "42703" || pe.Code == "42P01" { // undefined_column, undefined_table
			return fmt.Errorf("%w: %w", audit.ErrSchema, err)
		}

		return err

	case errors.As(err, &ce), errors.Is(err, sql.ErrConnDone), pgconn.Timeout(err), connectionLost(err):
		return fmt.Errorf("%w: %w", audit.ErrUnavailable, err)
	}

	return nil
}

// isFailedCondition reports whether a statement has raised the error of a [statementForm].
func isFailedCondition(err error) bool {
	pe, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pe.Code == "22P02" // invalid_text_representation
}

// oldPlan is the code of "cached plan must not change result type": another node has changed a table since the statement was
// prepared. Preparing it again fixes that.
const oldPlan = "0A000"

// connectionLost reports whether a PostgreSQL connection was lost during a statement.
func connectionLost(err error) bool {
	var pe *pgconn.PgError
	var ne *net.OpError
	switch {
	case err == nil:
		return false
	case errors.As(err, &pe):
		return strings.HasPrefix(pe.Code, "57P") || strings.HasPrefix(pe.Code, "08") // admin_shutdown, crash_shutdown, …
	}

	return errors.Is(err, driver.ErrBadConn) || pgconn.SafeToRetry(err) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.As(err, &ne) ||
		strings.Contains(err.Error(), "conn closed") // pgx has no sentinel for it
}
