package selfcheck

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/ops/health"
)

// DamagedTables is the error for tables that somebody else has written to.
type DamagedTables []string

func (d DamagedTables) Error() string {
	return fmt.Sprintf("somebody else has written to these tables of the database: %s; see %s",
		strings.Join(d, ", "), health.ProtectionPage)
}

func (DamagedTables) Unwrap() error { return audit.ErrTampered }

// TableCheck checks the tables of a snapshot. marked is the node's mark from before the snapshot.
type TableCheck func(ctx context.Context, cfg *config.Config, snapshot *tables.Store, marked protection.Position) error

// CheckAllTables is a [TableCheck]. It passes a copy on another machine, which has neither the secret nor a mark.
func CheckAllTables(ctx context.Context, cfg *config.Config, snapshot *tables.Store, marked protection.Position) error {
	secret, err := cfg.DatabaseSecret()
	if err != nil {
		return err
	}

	damaged, err := snapshot.DamagedSnapshot(ctx, secret, marked)
	switch {
	case errors.Is(err, protection.ErrOtherSecret) && secret == nil && !marked.Protected():
		return nil
	case errors.Is(err, protection.ErrOtherSecret):
		return exit.With(exit.Verify, err)
	case err != nil:
		return err
	case len(damaged) > 0:
		return DamagedTables(damaged)
	}
	return nil
}
