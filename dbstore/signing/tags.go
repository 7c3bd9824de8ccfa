package signing

import (
	"context"
	"crypto/hmac"
	"database/sql"

	"chancery/dbstore"
	"chancery/dbstore/dbkey"
)

// signatureRow is a row of document_signature. It has a tag because callers get it as the server's word: one of these rows is the
// OpenPGP certificate of a key, which people install as trusted.
type signatureRow struct {
	done, signedAt, stamped               int64
	key, format                           string
	digest, value, request, wanted, chain []byte
	tag                                   []byte
}

const signatureColumns = "done, key_name, digest, signed_at, cms, request, wanted, format, chain, stamped"

// fields are those of signatureColumns, and then the tag.
func (r *signatureRow) fields() []any {
	return []any{&r.done, &r.key, &r.digest, &r.signedAt, &r.value, &r.request, &r.wanted, &r.format, &r.chain, &r.stamped, &r.tag}
}

// values are those of signatureColumns.
func (r *signatureRow) values() []any {
	return []any{r.done, r.key, r.digest, r.signedAt, r.value, r.request, r.wanted, r.format, r.chain, r.stamped}
}

func (r *signatureRow) tagUnder(key *dbkey.Key) []byte {
	return key.Tag("document_signature", r.values()...)
}

func (r *signatureRow) isAuthentic(key *dbkey.Key) bool {
	return key == nil || hmac.Equal(r.tag, r.tagUnder(key))
}

func signaturesIntact(ctx context.Context, snap *dbstore.DB) (bool, error) {
	intact := true
	err := snap.Each(ctx, func(rows *sql.Rows) error {
		var r signatureRow
		readable := rows.Scan(r.fields()...) == nil
		intact = intact && readable && r.isAuthentic(snap.RowKey())
		return nil
	}, "SELECT "+signatureColumns+", tag FROM document_signature")
	return intact, err
}

func tagSignatures(t *dbstore.Tx) error {
	for last := int64(-1); ; {
		tags := map[int64][]byte{}
		err := t.Each(func(rows *sql.Rows) error {
			var r signatureRow
			err := rows.Scan(r.fields()...)
			tags[r.done] = r.tagUnder(t.RowKey())
			last = r.done
			return err
		}, "SELECT "+signatureColumns+", tag FROM document_signature WHERE done > ? ORDER BY done LIMIT 1000", last)
		if err != nil {
			return err
		}
		if len(tags) == 0 {
			return nil
		}

		for done, tag := range tags {
			if err := t.Put("UPDATE document_signature SET tag = ? WHERE done = ?", tag, done); err != nil {
				return err
			}
		}
	}
}
