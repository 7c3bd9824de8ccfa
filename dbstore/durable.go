package dbstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
)

// durableSettings must be on. A session cannot set them for itself, as it does synchronous_commit, and a reload can turn them off.
var durableSettings = []string{"fsync", "full_page_writes"}

// durableCondition returns the SQL that holds while [checkDurable] would pass. Each transaction evaluates it as it locks the head row.
func durableCondition(without []string) string {
	condition := "true"
	for _, name := range durableSettings {
		if !slices.Contains(without, name) {
			condition += fmt.Sprintf(" AND current_setting('%s') = 'on'", name)
		}
	}
	return condition
}

// checkDurable refuses a server on which a commit may be lost (P1, P3). risks lists the settings that are off with the
// operator's consent.
func checkDurable(ctx context.Context, db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}, without []string) (risks []string, err error) {
	for _, name := range durableSettings {
		var v string
		if err := db.QueryRowContext(ctx, "SELECT current_setting($1)", name).Scan(&v); err != nil {
			return nil, err
		}

		switch {
		case v == "on":
		case slices.Contains(without, name):
			risks = append(risks, fmt.Sprintf(
				"PostgreSQL runs with %s=%s, which database_without allows: if its storage does not make each commit durable on its own, "+
					"a crash loses audit log entries", name, v))
		default:
			return nil, fmt.Errorf(
				"PostgreSQL runs with %[1]s=%[2]s: a commit could be lost after a crash; set %[1]s=on in postgresql.conf and reload. "+
					"If the provider guarantees that its storage makes each commit durable anyway, set database_without: [%[1]s]", name, v)
		}
	}

	return risks, nil
}
