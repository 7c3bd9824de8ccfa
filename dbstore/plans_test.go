package dbstore_test

import (
	"context"
	"database/sql"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"gorm.io/gorm"

	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/ops/notifications"
)

// Certificates have no index by serial alone or by names. What looks for these must not read the table, or all of one issuer.
func TestCertificatePlans(t *testing.T) {
	url := ready(t)
	if !strings.HasPrefix(url, "sqlite:") {
		t.Skip("one database suffices: the plans of a small table in PostgreSQL say nothing")
	}

	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	s.Inventory().ScaleDown(smallSteps)
	randomCertificates(t, s, rand.New(rand.NewPCG(1, 2)))
	var plan string
	pool := dbstore.ForTest(s.Store).ReadPool()
	*pool = explaining{*pool, func(step string) { plan += step + "\n" }}

	unbounded := regexp.MustCompile(`SCAN (certificate|inventory|serial|revocation|[cilr])\b|\(issuer=\?\)`)
	check := func(what string, err error, want string) {
		t.Helper()
		if err != nil {
			t.Fatalf("querying %s: %v", what, err)
		}
		if unbounded.MatchString(plan) || !strings.Contains(plan, want) {
			t.Errorf("%s must use %q and scan nothing:\n%s", what, want, plan)
		}
		plan = ""
	}

	for _, text := range []string{"serial:aabbcc", "serial:aabbcc*", "serial:aabbcc,aabbdd", "serial:123456"} {
		terms, err := certsearch.Parse(text, benchNow)
		if err != nil {
			t.Fatal(err)
		}
		_, _, err = s.Inventory().Certificates(t.Context(), ca.Query{Limit: 5, Terms: terms, At: benchNow})
		check(text, err, "certificate_3 (issuer=? AND serial")
	}

	// Every renewal and every revocation asks these.
	serial := strings.Repeat("4f", 16)
	_, err = s.CA().RenewalLinks(t.Context(), []string{serial}, benchNow)
	check("the links of a chain", err, "serial_renewal (<expr>=?")
	_, err = s.CA().ChainRevocations(t.Context(), serial, benchNow)
	check("the revocations of a chain", err, "serial_renewal (<expr>=?")
	_, err = s.CA().UnexpiredRenewals(t.Context(), benchNow)
	check("all renewals", err, "serial_renewal")

	check("reminders", s.Notifications().DueForReminder(t.Context(), notifications.ReminderQuery{}, nil), "inventory_chain (chain=?)")
}

// explaining is a pool that reports SQLite's plan of each query.
type explaining struct {
	gorm.ConnPool
	step func(step string)
}

func (e explaining) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if err := e.explain(ctx, query, args); err != nil {
		return nil, err
	}
	return e.ConnPool.QueryContext(ctx, query, args...)
}

func (e explaining) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	_ = e.explain(ctx, query, args) // the query fails in the same way
	return e.ConnPool.QueryRowContext(ctx, query, args...)
}

func (e explaining) explain(ctx context.Context, query string, args []any) error {
	rows, err := e.ConnPool.QueryContext(ctx, "EXPLAIN QUERY PLAN "+query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		var unused int
		var step string
		if err := rows.Scan(&unused, &unused, &unused, &step); err != nil {
			return err
		}
		e.step(step)
	}

	return rows.Err()
}
