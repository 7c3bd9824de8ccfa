// Package signing has the SQL of signed files: the requests in progress, and the signatures, which are kept so that a repeated request
// gets the same one. The quotas of signing keys are in package keyusage.
package signing

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/dbstore/internal/tagged"
	"chancery/dbstore/keyusage"
	"chancery/hsmstore/batching"
	"chancery/internal/certfile"
	"chancery/signing"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "signing_check"},
		},
		Checks:     []dbstore.TableCheck{signatureTable.Check()},
		Restorable: []dbstore.Restorable{signatureTable.Restorable("done")},
		Tag:        signatureTable.TagAll,
		Writers: []dbstore.Writer{
			dbstore.WriteAt(beginSignature).KeepsCache(),
			dbstore.WriteAt(putSignature).KeepsCache(),
			dbstore.Write(putList).KeepsCache(),
			dbstore.Write(putChecks).KeepsCache(),
			dbstore.Write(putMismatches).KeepsCache(),
		},
	}
}

// Reader implements [signing.Storage].
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

func beginSignature(t *dbstore.Tx, p signing.Begin, at *audit.StoredLeaf) error {
	made := func() error { return audit.ErrConflict }
	if err := t.Forbid([]any{new(int)}, made, "SELECT 1 FROM document_signature WHERE request = ?", p.ID[:]); err != nil {
		return err
	}

	// An earlier attempt is replaced only if it failed. An attempt of this same transaction is beyond the head: on PostgreSQL it is not in
	// ledger_open yet.
	if err := t.Swap(`INSERT INTO signing_request (request, wanted, intent) VALUES (?, ?, ?)
		ON CONFLICT (request) DO UPDATE SET wanted = excluded.wanted, intent = excluded.intent
		WHERE NOT EXISTS (SELECT 1 FROM ledger_open AS o WHERE o.idx = signing_request.intent)
		AND signing_request.intent < (SELECT size FROM ledger_head WHERE id = 1)`,
		p.ID[:], p.Order[:], int64(at.Index)); err != nil {
		return err
	}

	return keyusage.Spend(t, batching.Spend{Counter: p.Key, PerHour: p.PerHour, Total: p.Total, Uses: 1, At: p.At})
}

// putSignature stores a signature in the place of its request.
func putSignature(t *dbstore.Tx, p signing.PutSignature, at *audit.StoredLeaf) error {
	row := signatureRow{
		done: int64(at.Index), key: p.Key, digest: p.Digest[:], signedAt: p.At.Unix(), value: p.Value, request: p.ID[:],
		wanted: p.Order[:], format: p.Format, chain: bytes.Join(p.Chain, nil), stamped: int64(column.Flag(p.Stamped)),
	}
	err := t.Put("INSERT INTO document_signature ("+signatureTable.Columns+", tag) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
		append(row.values(), signatureTable.Tag(t.RowKey(), row.values()...))...)
	if err != nil {
		return err
	}

	return t.Put("DELETE FROM signing_request WHERE request = ?", p.ID[:])
}

// Signature implements [signing.Storage].
func (s *Reader) Signature(ctx context.Context, id [32]byte) (*signing.Stored, error) {
	out := signing.Stored{ID: id}
	var wanted []byte
	var open int

	// A request loses its row when it gets its signature: read in this order, one of the two rows is always seen.
	err := dbstore.MapError(s.db.QueryRow(ctx,
		"SELECT wanted, (SELECT count(*) FROM ledger_open WHERE idx = r.intent) FROM signing_request AS r WHERE request = ?", id[:]).
		Scan(&wanted, &open))
	if !errors.Is(err, audit.ErrNotFound) {
		out.Order, out.Open = column.Hash32(wanted), open > 0
		return &out, err
	}

	key := s.db.RowKey()
	var row signatureRow
	query := "SELECT " + signatureTable.Columns + ", " + tagged.Column(key, "tag") + " FROM document_signature WHERE request = ?"
	if err := s.db.One(ctx, row.fields(), query, id[:]); err != nil {
		return nil, err
	}
	if !bytes.Equal(row.request, id[:]) || !signatureTable.Authentic(key, row.tag, row.values()...) {
		return nil, s.db.Forged("document_signature")
	}

	out.Done = uint64(row.done)
	out.PutSignature = signing.PutSignature{
		ID: id, Order: column.Hash32(row.wanted), Key: row.key, Format: row.format, Digest: column.Hash32(row.digest),
		At: time.Unix(row.signedAt, 0).UTC(), Value: row.value, Stamped: row.stamped != 0,
	}
	err = s.db.Ledger().Leaves(ctx, out.Done, out.Done+1, func(_ uint64, leaf []byte) error { out.Leaf = leaf; return nil })
	if err != nil {
		return nil, err
	}

	certs, err := certfile.ParseAll(row.chain)
	if err != nil {
		return nil, fmt.Errorf("%w: the chain of signature %d cannot be read: %w", audit.ErrTampered, out.Done, err)
	}

	for _, c := range certs {
		out.Chain = append(out.Chain, c.Raw)
	}

	return &out, nil
}

// SignatureEntry implements [signing.Storage].
func (s *Reader) SignatureEntry(ctx context.Context, value []byte) (uint64, error) {
	const tail = 32 // bytes, as the index has them
	if len(value) < tail {
		return 0, audit.ErrNotFound
	}
	var done int64
	err := dbstore.MapError(s.db.QueryRow(ctx,
		"SELECT done FROM document_signature WHERE substr(cms, length(cms) - 31) = ? AND cms = ? ORDER BY done LIMIT 1",
		value[len(value)-tail:], value).Scan(&done))
	return uint64(done), err
}

// Unstamped implements [signing.Storage]. Its queries run on the schema of every release.
func (s *Reader) Unstamped(ctx context.Context) (all []signing.Unstamped, err error) {
	var formats []any
	for _, format := range signing.StampableFormats() {
		formats = append(formats, format)
	}
	query := `SELECT u.key_name, u.signatures, oldest.chain, newest.chain
		FROM (SELECT key_name, count(*) AS signatures, min(done) AS first_done, max(done) AS last_done FROM document_signature
			WHERE stamped = 0 AND format IN (?` + strings.Repeat(", ?", len(formats)-1) + `) GROUP BY key_name) AS u
		JOIN document_signature AS oldest ON oldest.done = u.first_done
		JOIN document_signature AS newest ON newest.done = u.last_done ORDER BY u.key_name`

	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var u signing.Unstamped
		var oldest, newest []byte
		if err := rows.Scan(&u.Key, &u.Signatures, &oldest, &newest); err != nil {
			return err
		}

		u.First = expiryOf(oldest)
		u.Last = expiryOf(newest)
		all = append(all, u)
		return nil
	}, query, formats...)
	return all, err
}

// expiryOf returns when the first certificate of a stored chain expires, or zero if there is none.
func expiryOf(chain []byte) time.Time {
	certs, err := certfile.ParseAll(chain)
	if err != nil || len(certs) == 0 {
		return time.Time{}
	}
	return certs[0].NotAfter
}

// Signatures implements [signing.Storage].
func (s *Reader) Signatures(ctx context.Context, before uint64, limit int) (out []signing.Made, err error) {
	if before == 0 {
		before = math.MaxInt64
	}

	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var m signing.Made
		var done, at int64
		var digest []byte
		var stamped int
		if err := rows.Scan(&done, &m.Key, &m.Format, &digest, &at, &stamped); err != nil {
			return err
		}
		m.Done, m.Digest, m.At, m.Stamped = uint64(done), column.Hash32(digest), time.Unix(at, 0).UTC(), stamped != 0
		out = append(out, m)
		return nil
	}, "SELECT done, key_name, format, digest, signed_at, stamped FROM document_signature WHERE done < ? ORDER BY done DESC LIMIT ?",
		int64(before), limit)

	return out, err
}
