package acme

import (
	"database/sql"
	"fmt"
	"strconv"
	"time"

	"chancery/dbstore"
	"chancery/dbstore/dbkey"
)

func adopt(t *dbstore.Tx) error {
	if err := noteUntagged(t, time.Now()); err != nil {
		return fmt.Errorf("looking for expired orders: %w", err)
	}
	if err := reconcileRevocations(t); err != nil {
		return fmt.Errorf("adopting ACME revocations: %w", err)
	}
	return nil
}

// tagAll tags all accounts, and the orders and authorizations that had not expired when they were adopted. The others can be millions,
// and give nothing.
func (w writer) tagAll(t *dbstore.Tx, previous *dbkey.Key) error {
	t.AfterCommit(func() {
		w.cache.accounts.Clear()
		w.cache.authzs.Clear()
		w.cache.revocations.Clear()
	})

	noted, err := adoptedBounds(t, previous)
	if err != nil {
		return err
	}
	until := noted.untaggedUntil()

	trusted := func(r taggedRow) bool {
		if authz, isAuthz := r.(*authzRow); isAuthz && previous != nil {
			return isAuthenticAuthz(previous, authz, noted)
		}
		return isAuthentic(previous, r)
	}

	if err := tagRows[accountRow](t, trusted, "TRUE"); err != nil {
		return err
	}
	if err := tagRows[orderRow](t, trusted, taggedOrders, until); err != nil {
		return err
	}
	if err := tagRows[authzRow](t, trusted, taggedAuthzs, until); err != nil {
		return err
	}
	return tagRows[challengeRow](t, trusted, taggedChallenges, until)
}

// adoptedBounds returns the era, and the expiry up to which rows have no tag. If there is a previous secret, it vouches for both.
func adoptedBounds(t *dbstore.Tx, previous *dbkey.Key) (revocations, error) {
	noted := revocations{}
	if previous == nil {
		err := t.Each(noted.scan, "SELECT subject, value FROM acme_withdrawal WHERE subject IN (?, ?)", ofEra, ofUntagged)
		return noted, err
	}

	for _, subject := range []string{ofEra, ofUntagged} {
		noted[subject], _ = t.SalvagedRow("acme_withdrawal", subject)["value"].(string)
	}
	return noted, nil
}

// noteUntagged records the expiry up to which rows get no tag.
func noteUntagged(t *dbstore.Tx, now time.Time) error {
	var latest sql.NullInt64
	if err := t.Row([]any{&latest}, `SELECT max(expires) FROM
		(SELECT expires FROM acme_order UNION ALL SELECT expires FROM acme_authz) AS x WHERE expires <= ?`, micros(now)); err != nil {
		return err
	}

	if !latest.Valid {
		return t.Put("DELETE FROM acme_withdrawal WHERE subject = ?", ofUntagged)
	}
	return t.Put(setRevocation, ofUntagged, strconv.FormatInt(latest.Int64, 10), 0)
}

// reconcileRevocations makes the rows and the revocations agree. Whatever either shows as revoked stays revoked, and an account whose row
// has a replaced key is revoked, because its present key is lost.
func reconcileRevocations(t *dbstore.Tx) error {
	const (
		noted   = "SELECT w.value FROM acme_withdrawal w WHERE w.subject = "
		ended   = "(" + noted + "'" + ofAccount + "' || acme_account.id)"
		current = "(" + noted + "'" + ofKey + "' || acme_account.id)"
	)

	for _, query := range []string{
		"UPDATE acme_account SET status = 'deactivated' WHERE status <> 'revoked' AND " +
			"(status <> 'valid' OR " + ended + " <> '' OR " + current + " <> thumbprint)",
		"DELETE FROM acme_withdrawal WHERE subject IN (SELECT '" + ofKey + "' || id FROM acme_account WHERE status <> 'valid')",
		"INSERT INTO acme_withdrawal (subject, value, expires) SELECT '" + ofAccount + "' || id, status, 0 FROM acme_account " +
			"WHERE status <> 'valid' ON CONFLICT (subject) DO UPDATE SET value = excluded.value, expires = 0",
		"UPDATE acme_authz SET status = 'deactivated' WHERE status IN ('pending', 'valid') AND " +
			"(era <> coalesce((" + noted + "'" + ofEra + "'), '') OR " +
			"'" + ofAuthz + "' || account || '/' || id IN (SELECT subject FROM acme_withdrawal))",
	} {
		if _, err := t.Exec(query); err != nil {
			return err
		}
	}
	return nil
}

// adoptPage is how many rows are held in memory.
const adoptPage = 1000

// tagRows vouches for the rows that a condition selects.
func tagRows[R any, P rowPointer[R]](t *dbstore.Tx, trusted func(taggedRow) bool, where string, args ...any) error {
	key := t.RowKey()
	table := P(new(R)).TableName()
	rest := " ? AND " + where + " ORDER BY r.id LIMIT " + strconv.Itoa(adoptPage)

	// The first page includes the lowest of all IDs, the empty one.
	compare := ">="
	for from := ""; ; compare = ">" {
		query := selectFrom(P(new(R))) + "WHERE r.id " + compare + rest
		var page []P
		err := t.Each(func(rows *sql.Rows) error {
			r := P(new(R))
			page = append(page, r)
			return rows.Scan(r.fields()...)
		}, query, append([]any{from}, args...)...)
		if err != nil {
			return fmt.Errorf("reading %s: %w", table, err)
		}

		for _, r := range page {
			if !trusted(r) {
				return dbstore.NotAdopted(table)
			}

			from, _, _ = r.stored()
			if err := t.Put("UPDATE "+table+" SET tag = ?, proof = ? WHERE id = ?", r.tag(key), r.proof(key), from); err != nil {
				return fmt.Errorf("tagging %s: %w", table, err)
			}
		}
		if len(page) < adoptPage {
			return nil
		}
	}
}
