package local

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/ops/health"
)

// damagedTables is the error for tables that somebody else has written to.
type damagedTables []string

func (d damagedTables) Error() string {
	return fmt.Sprintf("somebody else has written to these tables of the database: %s; see %s",
		strings.Join(d, ", "), health.ProtectionPage)
}

func (damagedTables) Unwrap() error { return audit.ErrTampered }

// tableCheck checks the tables of a snapshot. marked is the node's mark from before the snapshot.
type tableCheck func(ctx context.Context, cfg *config.Config, snapshot *tables.Store, marked protection.Position) error

// checkAllTables is a [tableCheck]. It passes a copy on another machine, which has neither the secret nor a mark.
func checkAllTables(ctx context.Context, cfg *config.Config, snapshot *tables.Store, marked protection.Position) error {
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
		return damagedTables(damaged)
	}
	return nil
}

// checkRecoverable is the [tableCheck] of a recovery. That reads the protected copy of the rows, or tells the officers that it cannot.
// So damage of other tables is only noted.
func (db *leftDatabase) checkRecoverable(ctx context.Context, cfg *config.Config, snapshot *tables.Store, _ protection.Position) error {
	err := checkAllTables(ctx, cfg, snapshot, protection.Position{})
	if errors.Is(err, protection.ErrOtherSecret) {
		return nil
	}

	damaged, isDamage := errors.AsType[damagedTables](err)
	copyIsIntact := isDamage && !slices.Contains(damaged, "ledger_head") && !slices.Contains(damaged, "protected_change")
	if !copyIsIntact {
		return err
	}

	db.damaged = damaged
	return nil
}

// hasCheckedTables reports whether [checkAllTables] had anything to go by.
func hasCheckedTables(ctx context.Context, cfg *config.Config, snapshot *tables.Store) bool {
	secret, _ := cfg.DatabaseSecret() // without it, the state is not protected
	state, err := snapshot.ProtectionBy(ctx, secret)
	return err == nil && state.Protected()
}
