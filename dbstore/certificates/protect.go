package certificates

import (
	"context"
	"database/sql"
	"math"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/internal/evidence"
	"chancery/dbstore/internal/tagged"
)

var protectedTables = []dbstore.Table{
	{Name: "issuer", Review: "CAs"},
	{Name: "issuer_pending"},
	{Name: "issuer_cross", Key: []string{"leaf"}},
	{Name: "issuer_adopted"},
	{Name: "subordinate", Review: "subordinate CAs"},
	{Name: "revocation", Review: "revocations", InBulk: true},
	{Name: "hold_released"},
	{Name: "blocked_key", Review: "blocked keys", InBulk: true},
	{Name: "lasting_certificate"},
	{Name: "crl_state", Derived: true},
}

var (
	certificateTable = tagged.Table{
		Name:    "certificate",
		Columns: "issuer, serial, done, intent, profile, requester, names, not_before, not_after, spki_hash, der, shard",
	}
	serialTable  = tagged.Table{Name: "serial", Columns: "issuer, serial, intent, not_after, evidence, shard"}
	foreignTable = tagged.Table{Name: "foreign_certificate", Columns: "issuer, serial, not_after, der"}
	requestTable = tagged.Table{Name: "api_request", Columns: "key, body, issuer, serial, created"}
)

// tableChecks find forged rows by their tags. A deleted certificate is found by its serial, and the reverse. If both are gone, only the
// audit log's verifier can tell.
func tableChecks() []dbstore.TableCheck {
	const (
		withoutCertificate = `SELECT 1 FROM serial s WHERE NOT EXISTS (SELECT 1 FROM certificate c WHERE c.intent = s.intent)
			AND EXISTS (SELECT 1 FROM ledger_leaf l WHERE l.closes = s.intent AND l.kind = ?) LIMIT 1`
		withoutSerial = `SELECT 1 FROM certificate c
			WHERE NOT EXISTS (SELECT 1 FROM serial s WHERE s.issuer = c.issuer AND s.serial = c.serial) LIMIT 1`
	)

	return []dbstore.TableCheck{
		andFindsNothing(certificateTable.Check(), withoutCertificate, int(audit.KindDone)),
		andFindsNothing(serialTable.Check(), withoutSerial),
		evidence.Check(),
		foreignTable.Check(),
		requestTable.Check(),
		{Table: "crl", Intact: crlsMatchState},
	}
}

// andFindsNothing extends a check by a query that must have no result.
func andFindsNothing(check dbstore.TableCheck, query string, args ...any) dbstore.TableCheck {
	return dbstore.TableCheck{Table: check.Table, Intact: func(ctx context.Context, snap *dbstore.DB) (bool, error) {
		found, err := snap.Numbers(ctx, query, args...)
		if err != nil {
			return false, err
		}
		if len(found) > 0 {
			return false, nil
		}
		return check.Intact(ctx, snap)
	}}
}

// adopt takes the existing rows as they are.
func adopt(t *dbstore.Tx) error {
	if err := adoptCRLs(t); err != nil {
		return err
	}
	if t.KeepsProtected() {
		return nil
	}
	return adoptRevokedKeys(t)
}

func tagAll(t *dbstore.Tx, previous *dbkey.Key) error {
	for _, table := range []tagged.Table{certificateTable, serialTable, foreignTable, requestTable} {
		if err := table.TagAll(t, previous); err != nil {
			return err
		}
	}
	return nil
}

// adoptRevokedKeys gives the revocations of earlier releases the keys of their certificates. Each revocation has an entry of its own.
func adoptRevokedKeys(t *dbstore.Tx) error {
	const next = `SELECT r.leaf, r.issuer, r.serial, (SELECT c.der FROM certificate c WHERE c.issuer = r.issuer AND c.serial = r.serial)
		FROM revocation r WHERE r.leaf > ? ORDER BY r.leaf LIMIT 2000`

	after := int64(math.MinInt64)
	for more := true; more; {
		more = false
		var updates [][]any
		err := t.Each(func(rows *sql.Rows) error {
			var issuer, serial, der []byte
			if err := rows.Scan(&after, &issuer, &serial, &der); err != nil {
				return err
			}

			more = true
			if id, client := revokedKey(parseOrNil(der)); id != nil {
				updates = append(updates, []any{id, client, issuer, serial})
			}
			return nil
		}, next, after)
		if err != nil {
			return err
		}

		for _, args := range updates {
			if err := t.Put("UPDATE revocation SET key_id = ?, client = ? WHERE issuer = ? AND serial = ?", args...); err != nil {
				return err
			}
		}
	}

	return nil
}
