package dbstore

import (
	"errors"
	"io"
	"net"
	"slices"

	"chancery/audit"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/mattn/go-sqlite3"
)

// IsLocalFailure reports whether an error comes from a disk, memory, permissions, a lock or a connection, and so says nothing about the
// data.
func IsLocalFailure(err error) bool {
	if failure, ok := errors.AsType[sqlite3.Error](err); ok {
		local := []sqlite3.ErrNo{
			sqlite3.ErrFull, sqlite3.ErrIoErr, sqlite3.ErrNomem, sqlite3.ErrBusy, sqlite3.ErrLocked, sqlite3.ErrCantOpen, sqlite3.ErrPerm,
		}
		return slices.Contains(local, failure.Code)
	}

	// These classes are connection exception, insufficient resources and operator intervention (PostgreSQL manual, appendix A).
	if failure, ok := errors.AsType[*pgconn.PgError](err); ok {
		return len(failure.Code) == 5 && slices.Contains([]string{"08", "53", "57"}, failure.Code[:2])
	}

	_, isNetwork := errors.AsType[*net.OpError](err)
	connectionEnded := errors.Is(err, audit.ErrUnavailable) && errors.Is(err, io.ErrUnexpectedEOF)
	return isNetwork || connectionEnded
}
