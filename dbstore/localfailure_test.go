package dbstore_test

import (
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/mattn/go-sqlite3"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/test/kit/expect"
)

func TestOnlyDamageIsNotALocalFailure(t *testing.T) {
	for what, c := range map[string]struct {
		err     error
		isLocal bool
	}{
		"a full disk":         {sqlite3.Error{Code: sqlite3.ErrFull}, true},
		"a lock":              {sqlite3.Error{Code: sqlite3.ErrBusy}, true},
		"no permission":       {sqlite3.Error{Code: sqlite3.ErrCantOpen}, true},
		"a shutdown":          {&pgconn.PgError{Code: "57P01"}, true},
		"a reset connection":  {&net.OpError{Op: "read", Err: io.ErrClosedPipe}, true},
		"a closed connection": {fmt.Errorf("%w: %w", audit.ErrUnavailable, io.ErrUnexpectedEOF), true},
		"a corrupt file":      {sqlite3.Error{Code: sqlite3.ErrCorrupt}, false},
		"a corrupt page":      {&pgconn.PgError{Code: "XX001"}, false},
		"a truncated entry":   {io.ErrUnexpectedEOF, false},
		"a changed audit log": {audit.ErrTampered, false},
	} {
		expect.Equal(t, what, dbstore.IsLocalFailure(fmt.Errorf("verifying: %w", c.err)), c.isLocal)
	}
}
