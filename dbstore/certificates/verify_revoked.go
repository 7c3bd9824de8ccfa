package certificates

import (
	"context"
	"database/sql"
	"time"

	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
)

// revocations selects revocations with what their certificates, or reserved serials, say.
const revocations = `SELECT r.issuer, r.serial, r.leaf, r.reason, r.revoked_at, r.not_after, COALESCE(c.not_after, s.not_after),
	r.shard, COALESCE(c.shard, s.shard, r.shard), r.compromised_at, r.listed_until FROM revocation r
	LEFT JOIN certificate c ON c.issuer = r.issuer AND c.serial = r.serial
	LEFT JOIN serial s ON s.issuer = r.issuer AND s.serial = r.serial `

func revocationRow(scan func(...any) error) (row integrity.RevocationRow, err error) {
	var issuer []byte
	var reason ca.Reason
	var leaf, at, notAfter, since, until int64
	var expires sql.NullInt64
	if err := scan(&issuer, &row.Serial, &leaf, &reason, &at, &notAfter, &expires, &row.Shard, &row.Place, &since, &until); err != nil {
		return row, err
	}
	row.Since = timeOf(since)
	row.ListedUntil = timeOf(until)

	row.Issuer, row.Leaf, row.Reason, row.At, row.NotAfter = column.Hash32(issuer), uint64(leaf), reason.String(), time.Unix(at, 0),
		time.Unix(notAfter, 0)
	if expires.Valid {
		row.Expires = time.Unix(expires.Int64, 0)
	}

	return row, nil
}

func (s *Reader) revocationRows(ctx context.Context, fn func(integrity.RevocationRow) error, where string, args ...any) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		row, err := revocationRow(r.Scan)
		if err != nil {
			return err
		}
		return fn(row)
	}, revocations+where, args...)
}

// RevocationRows implements [integrity.RevocationReader].
func (s *Reader) RevocationRows(ctx context.Context, from, to uint64, fn func(integrity.RevocationRow) error) error {
	return s.revocationRows(ctx, fn, "WHERE r.leaf >= ? AND r.leaf < ? ORDER BY r.leaf", int64(from), int64(to))
}

// ShardRevocations implements [integrity.RevocationReader].
func (s *Reader) ShardRevocations(ctx context.Context, issuer [32]byte, shard uint64, fn func(integrity.RevocationRow) error) error {
	return s.revocationRows(ctx, fn, "WHERE "+onCRL(shard)+" ORDER BY r.leaf", issuer[:])
}

// RevocationRow implements [integrity.RevocationReader].
func (s *Reader) RevocationRow(ctx context.Context, issuer [32]byte, serial []byte) (integrity.RevocationRow, error) {
	row, err := revocationRow(s.db.QueryRow(ctx, revocations+"WHERE r.issuer = ? AND r.serial = ?", issuer[:], serial).Scan)
	return row, dbstore.MapError(err)
}

const releases = "SELECT issuer, serial, shard, leaf FROM hold_released "

func releaseRow(scan func(...any) error) (row integrity.ReleaseRow, err error) {
	var issuer []byte
	err = scan(&issuer, &row.Serial, &row.Shard, &row.Leaf)
	row.Issuer = column.Hash32(issuer)
	return row, err
}

// ReleaseRows implements [integrity.RevocationReader].
func (s *Reader) ReleaseRows(ctx context.Context, from, to uint64, fn func(integrity.ReleaseRow) error) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		row, err := releaseRow(r.Scan)
		if err != nil {
			return err
		}
		return fn(row)
	}, releases+"WHERE leaf >= ? AND leaf < ? ORDER BY leaf", int64(from), int64(to))
}

// ReleaseRow implements [integrity.RevocationReader].
func (s *Reader) ReleaseRow(ctx context.Context, issuer [32]byte, serial []byte) (integrity.ReleaseRow, error) {
	row, err := releaseRow(s.db.QueryRow(ctx, releases+"WHERE issuer = ? AND serial = ?", issuer[:], serial).Scan)
	return row, dbstore.MapError(err)
}

const blockedKeys = "SELECT spki_hash, leaf, blocked, reason FROM blocked_key "

func blockedRow(scan func(...any) error) (row integrity.BlockedRow, err error) {
	var spki []byte
	err = scan(&spki, &row.Leaf, &row.Blocked, &row.Reason)
	row.SPKI = column.Hash32(spki)
	return row, err
}

// BlockedRows implements [integrity.RevocationReader].
func (s *Reader) BlockedRows(ctx context.Context, from, to uint64, fn func(integrity.BlockedRow) error) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		row, err := blockedRow(r.Scan)
		if err != nil {
			return err
		}
		return fn(row)
	}, blockedKeys+"WHERE leaf >= ? AND leaf < ? ORDER BY leaf", int64(from), int64(to))
}

// BlockedRow implements [integrity.RevocationReader].
func (s *Reader) BlockedRow(ctx context.Context, spki [32]byte) (integrity.BlockedRow, error) {
	row, err := blockedRow(s.db.QueryRow(ctx, blockedKeys+"WHERE spki_hash = ?", spki[:]).Scan)
	return row, dbstore.MapError(err)
}

// CRLRows implements [integrity.RevocationReader].
func (s *Reader) CRLRows(ctx context.Context, fn func(integrity.CRLRow) error) error {
	var list []ca.CRLRecord
	err := s.db.Each(ctx, collectCRLs(&list), "SELECT "+crlColumns+"NULL FROM crl c ORDER BY c.issuer, c.shard")
	for _, r := range list {
		if err := fn(integrity.CRLRow{
			Issuer: r.Issuer,
			Shard:  r.Shard,
			Delta:  r.Delta,
			Begun:  r.Begun,
			Number: r.Number,
			Covers: r.Covers,
		}); err != nil {
			return err
		}
	}

	return err
}

// Unchecked is the reader for the verifier, which must see a forged CRL to say what is wrong with it, and to have it replaced.
type Unchecked struct{ *Reader }

// CRLBytes implements [integrity.RevocationReader].
func (u Unchecked) CRLBytes(ctx context.Context, issuer [32]byte, shard uint64, delta bool) (der []byte, err error) {
	err = u.db.QueryRow(ctx, "SELECT der FROM crl"+oneCRL, issuer[:], int64(shard), column.Flag(delta)).Scan(&der)
	return der, dbstore.MapError(err)
}

// CRLBytes returns the DER of the newest CRL of a shard, or nil if it has none yet.
func (s *Reader) CRLBytes(ctx context.Context, issuer [32]byte, shard uint64, delta bool) ([]byte, error) {
	r, err := s.CRL(ctx, ca.CRLKey{Issuer: issuer, Shard: shard, Delta: delta}, true)
	if err != nil {
		return nil, err
	}
	return r.DER, nil
}
