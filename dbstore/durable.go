package dbstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"chancery/internal/dburl"
)

// checkDurable refuses a server on which a commit may be lost (P1, P3). risks lists the settings that are off with the
// operator's consent.
func checkDurable(ctx context.Context, db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}, without []string) (risks []string, err error) {
	for _, want := range []struct{ name, allowed string }{
		{"fsync", "on"}, {"full_page_writes", "on"}, {"synchronous_commit", "on remote_write remote_apply local"},
	} {
		var v string
		if err := db.QueryRowContext(ctx, "SELECT current_setting($1)", want.name).Scan(&v); err != nil {
			return nil, err
		}

		switch {
		case slices.Contains(strings.Fields(want.allowed), v): // local: durable here; standbys are not waited for
		case slices.Contains(without, want.name):
			risks = append(risks, fmt.Sprintf(
				"PostgreSQL runs with %s=%s, which database_without allows: if its storage does not make each commit durable on its own, "+
					"a crash loses audit log entries", want.name, v))
		case dburl.CanBeWaived(want.name):
			return nil, fmt.Errorf(
				"PostgreSQL runs with %[1]s=%[2]s: a commit could be lost after a crash; set %[1]s=on in postgresql.conf (also for the "+
					"role and the database) and reload. If the provider guarantees that its storage makes each commit durable anyway, "+
					"set database_without: [%[1]s]", want.name, v)
		default:
			return nil, fmt.Errorf(
				"PostgreSQL runs with %[1]s=%[2]s: a commit could be lost after a crash; set %[1]s=on in postgresql.conf (also for the "+
					"role and the database) and reload", want.name, v)
		}
	}

	return risks, nil
}
