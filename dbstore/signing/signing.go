// Package signing has the SQL of signed files: the requests in progress, and the signatures, which are kept so that a repeated request
// gets the same one. The quotas of signing keys are in package uses.
package signing

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"time"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/dbstore/uses"
	"chancery/hsmstore/gather"
	"chancery/internal/certfile"
	"chancery/signing"
)

// Noun declares the projections that this package stores.
func Noun() dbstore.Noun {
	return dbstore.Noun{
		Protected: []dbstore.Table{
			{Name: "signing_check"},
		},
		Writers: []dbstore.Writer{
			dbstore.WriteAt(beginSignature).KeepsCache(),
			dbstore.WriteAt(putSignature).KeepsCache(),
			dbstore.Write(putList).KeepsCache(),
			dbstore.Write(putChecks).KeepsCache(),
		},
	}
}

// Reader implements [signing.Storage].
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

func beginSignature(t *dbstore.Tx, p signing.Begin, at *audit.StoredLeaf) error {
	var made int
	if err := t.Row([]any{&made}, "SELECT count(*) FROM document_signature WHERE request = ?", p.ID[:]); err != nil {
		return err
	}
	if made > 0 {
		return audit.ErrConflict
	}

	// An earlier attempt is replaced only if it failed. One of this same transaction is beyond the head: on PostgreSQL it is not
	// in ledger_open yet.
	if err := t.CAS(`INSERT INTO signing_request (request, wanted, intent) VALUES (?, ?, ?)
		ON CONFLICT (request) DO UPDATE SET wanted = excluded.wanted, intent = excluded.intent
		WHERE NOT EXISTS (SELECT 1 FROM ledger_open AS o WHERE o.idx = signing_request.intent)
		AND signing_request.intent < (SELECT size FROM ledger_head WHERE id = 1)`,
		p.ID[:], p.Order[:], int64(at.Index)); err != nil {
		return err
	}

	return uses.Spend(t, gather.Spend{Quota: gather.Quota{Counter: p.Key, PerHour: p.PerHour, Total: p.Total}, Uses: 1, At: p.At})
}

// putSignature stores a signature in the place of its request.
func putSignature(t *dbstore.Tx, p signing.PutSignature, at *audit.StoredLeaf) error {
	_, err := t.Exec(
		"INSERT INTO document_signature (done, key_name, digest, signed_at, cms, request, wanted, format, chain, stamped) VALUES (?, "+
			"?, ?, ?, ?, ?, ?, ?, ?, ?)",
		int64(at.Index), p.Key, p.Digest[:], p.At.Unix(), p.Value, p.ID[:], p.Order[:], p.Format, bytes.Join(p.Chain, nil),
		column.Flag(p.Stamped))
	if err != nil {
		return err
	}

	_, err = t.Exec("DELETE FROM signing_request WHERE request = ?", p.ID[:])
	return err
}

// Signature implements [signing.Storage].
func (s *Reader) Signature(ctx context.Context, id [32]byte) (*signing.Stored, error) {
	out := signing.Stored{PutSignature: signing.PutSignature{ID: id}}
	var digest, wanted, chain []byte
	var done, at int64
	var stamped, open int

	// A request loses its row when it gets its signature: read in this order, one of them is always seen.
	err := dbstore.MapError(s.db.QueryRow(ctx,
		"SELECT wanted, (SELECT count(*) FROM ledger_open WHERE idx = r.intent) FROM signing_request AS r WHERE request = ?", id[:]).
		Scan(&wanted, &open))
	if !errors.Is(err, audit.ErrNotFound) {
		out.Order, out.Open = column.Hash32(wanted), open > 0
		return &out, err
	}

	err = dbstore.MapError(s.db.QueryRow(ctx,
		`SELECT d.done, d.key_name, d.digest, d.signed_at, d.cms, d.wanted, d.format, d.chain, d.stamped
		FROM document_signature AS d WHERE d.request = ?`, id[:]).
		Scan(&done, &out.Key, &digest, &at, &out.Value, &wanted, &out.Format, &chain, &stamped))
	if err != nil {
		return nil, err
	}

	err = s.db.Ledger().Leaves(ctx, uint64(done), uint64(done)+1, func(_ uint64, leaf []byte) error { out.Leaf = leaf; return nil })
	if err != nil {
		return nil, err
	}

	out.Done, out.Digest, out.Order, out.At, out.Stamped = uint64(done), column.Hash32(digest), column.Hash32(wanted), time.Unix(at, 0).
		UTC(), stamped != 0
	certs, err := certfile.ParseAll(chain)
	if err != nil {
		return nil, fmt.Errorf("%w: the chain of signature %d cannot be read: %w", audit.ErrTampered, done, err)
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
