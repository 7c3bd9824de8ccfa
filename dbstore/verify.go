package dbstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"database/sql"

	"gorm.io/gorm"

	"chancery/audit"
	"chancery/audit/verify"
	"chancery/dbstore/history"
	"chancery/internal/certfile"
)

// VerifySource returns the readers that a verification of this database needs.
func (s *Store) VerifySource() verify.Source {
	return verify.Source{Ledger: s, Certificates: s.CA(), Revocations: s.CA(), Cluster: s.Cluster(), Approvals: s.Admin(),
		Uses: s.Uses(), Ranges: s, Archive: History(s)}
}

// StoredLeaves implements [verify.LedgerReader].
func (s *Store) StoredLeaves(ctx context.Context, from, to uint64, fn func(audit.StoredLeaf) error) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var l audit.StoredLeaf
		var closes sql.NullInt64
		if err := r.Scan(&l.Index, &l.Kind, &closes, &l.Bytes); err != nil {
			return err
		}
		l.Closes = audit.NoIndex
		if closes.Valid {
			l.Closes = uint64(closes.Int64)
		}
		return fn(l)
	}, "SELECT idx, kind, closes, leaf FROM ledger_leaf WHERE idx >= ? AND idx < ? ORDER BY idx", int64(from), int64(to))
}

// OpenRows implements [verify.LedgerReader].
func (s *Store) OpenRows(ctx context.Context, fn func(uint64, string) error) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var index int64
		var node string
		if err := r.Scan(&index, &node); err != nil {
			return err
		}
		return fn(uint64(index), node)
	}, "SELECT idx, node FROM ledger_open ORDER BY idx")
}

// Checkpoints implements [verify.LedgerReader].
func (s *Store) Checkpoints(ctx context.Context, fn func(size uint64, body, note string) error) error {
	archived, err := History(s).EachCheckpoint(ctx, fn)
	if err != nil {
		return err
	}
	return eachCheckpoint(ctx, s, fn, "SELECT size, body, note FROM ledger_checkpoint WHERE size > ? OR size <= 0 ORDER BY size",
		int64(archived))
}

func eachCheckpoint(ctx context.Context, s *Store, fn func(size uint64, body, note string) error, query string, args ...any) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var size int64
		var body, note string
		if err := r.Scan(&size, &body, &note); err != nil {
			return err
		}
		return fn(uint64(size), body, note)
	}, query, args...)
}

// Artefacts implements [verify.CertificateReader].
func (s *CAReader) Artefacts(ctx context.Context, from, to uint64, fn func(verify.Artefact) error) error {
	return s.each(ctx, func(rows *sql.Rows) error {
		var r certificateRow
		if err := rows.Scan(&r.Done, &r.Intent, &r.Issuer, &r.Serial, &r.Requester, &r.Names, &r.NotBefore, &r.NotAfter, &r.SpkiHash,
			&r.Der, &r.Shard); err != nil {
			return err
		}
		a := verify.Artefact{
			Done:      uint64(r.Done),
			Intent:    uint64(r.Intent),
			Serial:    r.Serial,
			Shard:     uint64(r.Shard),
			Requester: r.Requester,
			Hash:      hashOf(r.Der),
			Odd:       "der",
		}
		copy(a.Issuer[:], r.Issuer)
		if c, err := certfile.Parse(r.Der); err == nil {
			a.TBS, a.CA, a.Odd = hashOf(c.RawTBSCertificate), c.IsCA, oddColumn(r, c)
			a.Brief, a.NotAfter = verify.IsBriefCA(c), c.NotAfter
		}
		return fn(a)
	},
		"SELECT done, intent, issuer, serial, requester, names, not_before, not_after, spki_hash, der, shard FROM certificate WHERE done "+
			">= ? AND done < ? ORDER BY done", int64(from), int64(to))
}

// oddColumn names a column that disagrees with the certificate, or "".
func oddColumn(r certificateRow, c *x509.Certificate) string {
	spki := hashOf(c.RawSubjectPublicKeyInfo)
	switch {
	case r.NotBefore != c.NotBefore.Unix():
		return "not_before"
	case r.NotAfter != c.NotAfter.Unix():
		return "not_after"
	case string(r.SpkiHash) != string(spki[:]):
		return "spki_hash"
	case uint64(r.Shard) != audit.ShardOf(c):
		return "shard"
	case !history.NamesAgree(r.Names, c):
		return "names"
	}
	return ""
}

// SerialRows implements [verify.CertificateReader].
func (s *CAReader) SerialRows(ctx context.Context, fn func(verify.SerialRow) error) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var row verify.SerialRow
		var issuer []byte
		if err := r.Scan(&issuer, &row.Serial, &row.Intent, &row.Evidence, &row.Shard); err != nil {
			return err
		}
		row.Issuer = hash32(issuer)
		return fn(row)
	}, "SELECT issuer, serial, intent, evidence, shard FROM serial")
}

// IssuerRows implements [verify.CertificateReader].
func (s *CAReader) IssuerRows(ctx context.Context, fn func(verify.IssuerRow) error) error {
	recs, err := s.Issuers(ctx)
	for _, r := range recs {
		row := verify.IssuerRow{Name: r.Name, SPKI: r.SPKI, DER: r.DER, CRLNumber: r.CRLNumber}
		if r.Adoption != nil {
			row.Above = bytes.Join(r.Adoption.Above, nil)
		}
		if err := fn(row); err != nil {
			return err
		}
	}
	return err
}

// KeyRows implements [verify.ClusterReader].
func (s *ClusterReader) KeyRows(ctx context.Context, fn func(verify.KeyRow) error) error {
	keys, err := s.Keys(ctx)
	for _, k := range keys {
		if err := fn(verify.KeyRow{Name: k.Name, Purpose: k.Purpose, SPKI: k.SPKI, State: string(k.State)}); err != nil {
			return err
		}
	}
	return err
}

// MemberRows implements [verify.ClusterReader].
func (s *ClusterReader) MemberRows(ctx context.Context, fn func(verify.MemberRow) error) error {
	members, err := s.Members(ctx)
	for _, m := range members {
		if err := fn(verify.MemberRow{Name: m.Name, Serial: m.Serial, Role: string(m.Role), Standing: string(m.Standing)}); err != nil {
			return err
		}
	}
	return err
}

// RecipientRows implements [verify.ClusterReader].
func (s *ClusterReader) RecipientRows(ctx context.Context, fn func(verify.RecipientRow) error) error {
	all, err := s.Recipients(ctx)
	for _, r := range all {
		if err := fn(verify.RecipientRow{Name: r.Name, Serial: r.Serial, Leaf: r.Leaf, Removed: r.Removed}); err != nil {
			return err
		}
	}
	return err
}

// BackupRows implements [verify.ClusterReader].
func (s *ClusterReader) BackupRows(ctx context.Context, fn func(verify.BackupRow) error) error {
	return s.each(ctx, func(rows *sql.Rows) error {
		var b verify.BackupRow
		var hash, blob []byte
		if err := rows.Scan(&hash, &b.Recipient, &blob, &b.Leaf); err != nil {
			return err
		}
		b.Key, b.Blob = hash32(hash), sha256.Sum256(blob)
		return fn(b)
	}, "SELECT k.spki_hash, b.recipient, b.blob, b.leaf FROM hsm_backup b LEFT JOIN hsm_key k ON k.id = b.key_id ORDER BY b.leaf")
}

// Beyond implements [verify.LedgerReader].
func (s *Store) Beyond(ctx context.Context, size uint64) (n int, err error) {
	err = s.rodb.QueryRowContext(ctx, `SELECT (SELECT count(*) FROM ledger_leaf WHERE idx >= ? OR idx < 0)
		+ (SELECT count(*) FROM ledger_tile WHERE n < 0 OR level < 0 OR level > 6 OR ((n + 1) << (8 * (level + 1))) > ?)
		+ (SELECT count(*) FROM revocation WHERE leaf >= ? OR leaf < 0) + (SELECT count(*) FROM hold_released WHERE leaf >= ? OR leaf < 0)
		+ (SELECT count(*) FROM blocked_key WHERE leaf >= ? OR leaf < 0)`, int64(size), int64(size), int64(size), int64(size), int64(size)).
		Scan(&n)
	return n, mapError(err)
}

func hash32(b []byte) (h [32]byte) {
	copy(h[:], b)
	return h
}

var _ verify.Snapshotter = (*Store)(nil)

// Snapshot implements [verify.Snapshotter].
func (s *Store) Snapshot(ctx context.Context, fn func(verify.Source) error) error {
	return s.rodb.snapshot(ctx, func(snap reads) error {
		ro := s.ro.Session(&gorm.Session{NewDB: true, Context: ctx})
		ro.Statement.ConnPool = snap
		return fn((&Store{pools: pools{dialect: s.dialect, ro: ro, rodb: snap, Archive: s.Archive}}).VerifySource())
	})
}

// CheckpointsBetween implements [verify.RangeReader].
func (s *Store) CheckpointsBetween(ctx context.Context, from, to uint64, fn func(size uint64, body, note string) error) error {
	return eachCheckpoint(ctx, s, fn, "SELECT size, body, note FROM ledger_checkpoint WHERE size >= ? AND size <= ? ORDER BY size",
		int64(from), int64(to))
}

// Unreserved implements [verify.RangeReader].
func (s *Store) Unreserved(ctx context.Context, from, to uint64, fn func(done uint64, serial []byte) error) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var done int64
		var serial []byte
		if err := r.Scan(&done, &serial); err != nil {
			return err
		}
		return fn(uint64(done), serial)
	}, `SELECT c.done, c.serial FROM certificate c LEFT JOIN serial s ON s.issuer = c.issuer AND s.serial = c.serial
		WHERE c.done >= ? AND c.done < ? AND (s.intent IS NULL OR s.intent <> c.intent OR s.shard <> c.shard) ORDER BY c.done`,
		int64(from), int64(to))
}
