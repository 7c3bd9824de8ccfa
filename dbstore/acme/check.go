package acme

import (
	"context"
	"database/sql"
	"errors"

	"chancery/dbstore"
	"chancery/dbstore/dbkey"
)

// These conditions select the rows that must have a tag. Their argument is the expiry up to which rows need none.
const (
	taggedOrders     = "(r.expires > ? OR r.status = 'processing')"
	taggedAuthzs     = "r.expires > ?"
	taggedChallenges = "NOT EXISTS (SELECT 1 FROM acme_authz a WHERE a.id = r.authz AND a.expires <= ?)"
)

// rowPointer is a pointer to a tagged row of type R.
type rowPointer[R any] interface {
	*R
	taggedRow
}

// checks find rows that no node wrote, and rows from before a revocation. They do not notice that a row is missing.
func checks() []dbstore.TableCheck {
	return []dbstore.TableCheck{
		checkRows("", func(key *dbkey.Key, r *accountRow, w revocations) bool {
			return isAuthentic(key, r) && r.Status == w.statusOf(r) && !w.replacedKeyOf(r)
		}),
		checkRows(taggedOrders, func(key *dbkey.Key, r *orderRow, _ revocations) bool { return isAuthentic(key, r) }),
		checkRows(taggedAuthzs, func(key *dbkey.Key, r *authzRow, w revocations) bool {
			return isAuthenticAuthz(key, r, w) && !w.contradict(r)
		}),
		checkRows(taggedChallenges, func(key *dbkey.Key, r *challengeRow, _ revocations) bool { return isAuthentic(key, r) }),
	}
}

// errDamaged stops a check at the first bad row.
var errDamaged = errors.New("a row is not as it was written")

// checkRows returns the check of the rows that a condition selects, or of all if that is "".
func checkRows[R any, P rowPointer[R]](tagged string, isIntact func(*dbkey.Key, P, revocations) bool) dbstore.TableCheck {
	intact := func(ctx context.Context, snap *dbstore.DB) (bool, error) {
		key := snap.RowKey()
		w := revocations{}
		if err := snap.Protected().Each(ctx, w.scan, "SELECT subject, value FROM acme_withdrawal"); err != nil {
			return false, err
		}

		r := P(new(R))
		fields := r.fields()
		query := selectFrom(r)
		var args []any
		if tagged != "" {
			query += "WHERE " + tagged
			args = append(args, w.untaggedUntil())
		}

		err := snap.Each(ctx, func(rows *sql.Rows) error {
			readable := rows.Scan(fields...) == nil // SQLite lets a column hold a value of any type
			if !readable || !isIntact(key, r, w) {
				return errDamaged
			}
			return nil
		}, query, args...)
		if errors.Is(err, errDamaged) {
			return false, ctx.Err()
		}
		return err == nil, err
	}

	return dbstore.TableCheck{Table: P(new(R)).TableName(), Intact: intact}
}
