package sshcerts

import (
	"context"
	"database/sql"
	"math"

	"chancery/dbstore"
	"chancery/dbstore/dbkey"
)

const (
	table    = "ssh_certificate"
	tagLabel = "ssh certificate"
	columns  = "serial, type, principals, words, fingerprint, ends, overdue, ca, role, issuer, requester, evidence, entry, certificate"
)

// row is a stored certificate. It never changes, so one tag covers it. That includes the columns by which it is searched, since a
// change of those would hide it.
type row struct {
	serial      int64
	kind        string
	principals  string
	words       string
	fingerprint string
	ends        int64
	overdue     int64
	ca          string
	role        string
	issuer      string
	requester   string
	evidence    string
	entry       int64
	wire        []byte
	tag         []byte
}

// values are in the order of columns.
func (r *row) values() []any {
	return []any{r.serial, r.kind, r.principals, r.words, r.fingerprint, r.ends, r.overdue, r.ca, r.role, r.issuer, r.requester,
		r.evidence, r.entry, r.wire}
}

// scan reads columns and the tag.
func (r *row) scan(rows *sql.Rows) error {
	return rows.Scan(&r.serial, &r.kind, &r.principals, &r.words, &r.fingerprint, &r.ends, &r.overdue, &r.ca, &r.role, &r.issuer,
		&r.requester, &r.evidence, &r.entry, &r.wire, &r.tag)
}

func (r *row) isAuthentic(key *dbkey.Key) bool { return key.Authentic(r.tag, tagLabel, r.values()...) }

// selectRows begins a query for [row.scan]. Without a key, the database may be the snapshot of a schema that has no tags.
func selectRows(key *dbkey.Key) string {
	if key == nil {
		return "SELECT " + columns + ", NULL FROM ssh_certificate c "
	}
	return "SELECT " + columns + ", tag FROM ssh_certificate c "
}

type rowList []row

func (l *rowList) scan(rows *sql.Rows) error {
	var r row
	if err := r.scan(rows); err != nil {
		return err
	}
	*l = append(*l, r)
	return nil
}

// allAuthentic reports whether a node wrote each certificate's row. It does not notice that a row is missing.
func allAuthentic(ctx context.Context, snap *dbstore.DB) (bool, error) {
	key := snap.RowKey()
	intact := true
	err := snap.Each(ctx, func(rows *sql.Rows) error {
		var r row
		readable := r.scan(rows) == nil // SQLite lets a column hold a value of any type
		intact = intact && readable && r.isAuthentic(key)
		return ctx.Err()
	}, selectRows(key))
	return intact, err
}

// adoptPage is how many rows an adoption holds in memory.
const adoptPage = 1000

// tagCertificates tags the expired ones too, because a renewal follows its line back through them.
func tagCertificates(t *dbstore.Tx, previous *dbkey.Key) error {
	key := t.RowKey()
	for after := int64(math.MinInt64); ; {
		var page rowList
		if err := t.Each(page.scan, selectRows(key)+"WHERE serial > ? ORDER BY serial LIMIT ?", after, adoptPage); err != nil {
			return err
		}

		for _, r := range page {
			if !r.isAuthentic(previous) {
				return dbstore.NotAdopted(table)
			}

			after = r.serial
			if err := t.Put("UPDATE ssh_certificate SET tag = ? WHERE serial = ?", key.Tag(tagLabel, r.values()...), r.serial); err != nil {
				return err
			}
		}
		if len(page) < adoptPage {
			return nil
		}
	}
}
