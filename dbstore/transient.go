package dbstore

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/mattn/go-sqlite3"
)

const moreConnections = "PostgreSQL has no free connection; raise max_connections, or the role's connection limit"

// IsOutOfConnections reports whether PostgreSQL has refused a connection because it has too many.
func IsOutOfConnections(err error) bool {
	pe, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pe.Code == "53300" // too_many_connections
}

// IsTransient reports whether an error of [Open] will clear once the database is up, or its disk has room: a server that starts
// before its database waits. Configuration errors (a name, a password, a privilege) do not clear.
func IsTransient(err error) bool {
	var pe *pgconn.PgError
	var dns *net.DNSError
	var op *net.OpError

	var se sqlite3.Error
	switch {
	case err == nil, IsWrongPassword(err):
		return false
	case errors.As(err, &pe):
		// connection exceptions, too many connections, shutting down or starting up
		return strings.HasPrefix(pe.Code, "08") || strings.HasPrefix(pe.Code, "53") || strings.HasPrefix(pe.Code, "57P")
	case errors.Is(err, pgconn.ErrReadOnlyConnection): // a standby, until it is promoted
		return true
	case errors.Is(err, errNoSession):
		return true
	case errors.As(err, &dns):
		return dns.IsTemporary || dns.IsTimeout
	case errors.As(err, &se):
		return se.Code == sqlite3.ErrFull
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return true
	case errors.As(err, &op) && errors.Is(err, fs.ErrNotExist): // PostgreSQL creates its socket, but not the folder
		_, missing := os.Stat(filepath.Dir(op.Addr.String()))
		return missing == nil
	case errors.As(err, &op):
		return !errors.Is(err, fs.ErrPermission)
	}

	return pgconn.Timeout(err) || connectionLost(err)
}
