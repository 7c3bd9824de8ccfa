package certificates

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/cache"
	"chancery/dbstore/internal/column"
)

// putShard stores a shard that has no CRL yet. A predecessor's certificates may be in it up
// to a time.
func putShard(t *dbstore.Tx, issuer [32]byte, shard uint64, this, until time.Time) error {
	_, err := t.Exec("INSERT INTO "+crlTable(t.RowKey())+" ("+sharedColumns+") VALUES (?, ?, 0, ?, 0, 0, 0, 0, 0, ?, 0, 0)",
		issuer[:], int64(shard), this.Unix(), until.Unix())
	if err != nil {
		return err
	}
	return copyShard(t, issuer, int64(shard))
}

// beginCRL enforces that numbers increase across all shards of an issuer, and thisUpdate across the CRLs of a shard, unless the last CRL
// was made by a clock that had run ahead: it is dated after the intent of the next CRL. A delta CRL takes both from the newest complete
// CRL. The first intent creates the shard.
func beginCRL(t *dbstore.Tx, p ca.BeginCRL, at *audit.StoredLeaf) error {
	if err := claimCRL(t, p, at); err != nil {
		return err
	}
	return copyShard(t, p.Issuer, int64(p.Scope.Shard))
}

func claimCRL(t *dbstore.Tx, p ca.BeginCRL, at *audit.StoredLeaf) error {
	table := crlTable(t.RowKey())
	s := p.Scope
	intent, err := audit.DecodeLeaf(at.Bytes)
	if err != nil {
		return err
	}

	if s.Base != nil {
		return t.CAS("INSERT INTO "+table+" ("+sharedColumns+`)
			SELECT issuer, shard, 1, begun, 0, 0, 0, 0, 0, 0, 0, 0 FROM `+table+` WHERE issuer = ? AND shard = ? AND delta = 0
			AND number = ? AND begun = ?
			ON CONFLICT (issuer, shard, delta) DO UPDATE SET begun = excluded.begun`,
			p.Issuer[:], int64(s.Shard), int64(s.Number), s.ThisUpdate.Unix())
	}

	if err := t.CAS("UPDATE issuer SET crl_number = ? WHERE spki_hash = ? AND crl_number < ?",
		int64(s.Number), p.Issuer[:], int64(s.Number)); err != nil {
		return err
	}

	return t.CAS("INSERT INTO "+table+" ("+sharedColumns+`)
		VALUES (?, ?, 0, ?, 0, 0, 0, 0, 0, 0, 0, 0) ON CONFLICT (issuer, shard, delta) DO UPDATE SET begun = excluded.begun
		WHERE `+table+`.begun < excluded.begun OR `+table+`.begun > ?`,
		p.Issuer[:], int64(s.Shard), s.ThisUpdate.Unix(), intent.Time.Unix())
}

// putCRL stores a CRL, unless a newer CRL has been stored or begun.
func putCRL(t *dbstore.Tx, p ca.PutCRL) error {
	delta, base := 0, audit.CRLBase{}
	if p.Base != nil {
		delta, base = 1, *p.Base
	}

	if p.Base == nil && !p.Delta {
		for _, table := range []string{"crl_state", "crl"} {
			if _, err := t.Exec("DELETE FROM "+table+oneCRL, p.Issuer[:], int64(p.Shard), 1); err != nil {
				return err
			}
		}
	}

	swap := func(table, contentColumn string, content []byte) error {
		return t.CAS("UPDATE "+table+` SET number = ?, this_update = ?, next_update = ?, cover = ?, renew = ?, base_number = ?,
			base_cover = ?, `+contentColumn+" = ?"+oneCRL+" AND number < ? AND begun = ?",
			int64(p.Number), p.ThisUpdate.Unix(), p.NextUpdate.Unix(), int64(p.Covers), p.Renew.Unix(), int64(base.Number),
			int64(base.Covers), content,
			p.Issuer[:], int64(p.Shard), delta, int64(p.Number), p.ThisUpdate.Unix())
	}
	if t.RowKey() == nil {
		return swap("crl", "der", p.DER)
	}

	if err := swap("crl_state", "digest", digestOf(p.DER)); err != nil {
		return err
	}
	if err := copyShard(t, p.Issuer, int64(p.Shard)); err != nil {
		return err
	}
	return t.Put("UPDATE crl SET der = ?"+oneCRL, p.DER, p.Issuer[:], int64(p.Shard), delta)
}

// raiseCRLs moves the numbers and dates of an issuer's CRLs past the values that a recovery has lost.
func raiseCRLs(t *dbstore.Tx, p ca.RaiseCRLs) error {
	table := crlTable(t.RowKey())
	err := t.CAS(
		"UPDATE issuer SET crl_number = ? WHERE spki_hash = ? AND crl_number < ? AND NOT EXISTS (SELECT 1 FROM "+table+" WHERE "+
			"issuer = ? AND begun > ?)",
		int64(p.Number), p.Issuer[:], int64(p.Number), p.Issuer[:], p.This.Unix())
	if err != nil {
		return err
	}

	if _, err := t.Exec("UPDATE "+table+" SET begun = ? WHERE issuer = ?", p.This.Unix(), p.Issuer[:]); err != nil {
		return err
	}
	return copyStates(t, "issuer = ?", p.Issuer[:])
}

// never is the renewal time of a shard whose CRL is no longer issued.
var never = ca.Never.Unix()

// crlColumns are the columns that crlRecord scans, without the last, der.
const crlColumns = "c.issuer, c.shard, c.delta, c.begun, c.number, c.this_update, c.next_update, c.cover, c.renew, " +
	"c.base_number, c.base_cover, "

func crlRecord(scan func(...any) error) (*ca.CRLRecord, error) {
	var r ca.CRLRecord
	var issuer []byte
	var begun, this, next, renew int64
	if err := scan(&issuer, &r.Shard, &r.Delta, &begun, &r.Number, &this, &next, &r.Covers, &renew, &r.Base.Number, &r.Base.Covers,
		&r.DER); err != nil {
		return nil, dbstore.MapError(err)
	}
	at := func(s int64) time.Time { return time.Unix(s, 0).UTC() }
	r.Issuer, r.Begun, r.ThisUpdate, r.NextUpdate, r.Renew = column.Hash32(issuer), at(begun), at(this), at(next), at(renew)
	return &r, nil
}

func collectCRLs(into *[]ca.CRLRecord) func(*sql.Rows) error {
	return func(rows *sql.Rows) error {
		r, err := crlRecord(rows.Scan)
		if err == nil {
			*into = append(*into, *r)
		}
		return err
	}
}

func (s *Reader) crls(ctx context.Context, where string, args ...any) (out []ca.CRLRecord, err error) {
	query := "SELECT " + crlColumns + "NULL FROM " + s.crlTable() + " c " + where + " ORDER BY c.issuer, c.shard"
	err = s.db.Protected().Each(ctx, collectCRLs(&out), query, args...)
	return out, err
}

func (s *Reader) crlTable() string { return crlTable(s.db.RowKey()) }

// anyShard is [audit.AnyShard] in SQL.
var anyShard = strconv.FormatUint(audit.AnyShard, 10)

// onCRL returns the condition that a revocation or a released hold r of an issuer belongs on the CRL of a shard.
func onCRL(shard uint64) string {
	if shard == 0 {
		return "r.issuer = ?"
	}
	return fmt.Sprintf("r.issuer = ? AND r.shard IN (%d, %s)", shard, anyShard)
}

// DueCRLs implements [ca.CRLRows]. It examines each shard, and never its revocations one by one.
//
// A shard ends when its serials have expired, and so also while somebody hides them. The revocation of a certificate that was still
// valid then makes it due again. Shard 0 never ends, although earlier versions ended it.
func (s *Reader) DueCRLs(ctx context.Context, now time.Time) ([]ca.CRLRecord, error) {
	const (
		revoked  = "SELECT 1 FROM revocation r WHERE r.issuer = c.issuer AND r.leaf >= c.cover"
		released = "SELECT 1 FROM hold_released r WHERE r.issuer = c.issuer AND r.leaf >= c.cover"
		behind   = "c.renew <= ? OR d.number < c.number"
	)
	inShard := " AND r.shard IN (c.shard, " + anyShard + ")"

	return s.crls(ctx, "LEFT JOIN "+s.crlTable()+` d ON d.issuer = c.issuer AND d.shard = c.shard AND d.delta = 1 WHERE c.delta = 0
		AND CASE WHEN c.shard = 0 THEN c.renew = ? OR `+behind+" OR EXISTS ("+revoked+") OR EXISTS ("+released+`)
		WHEN c.renew < ? THEN `+behind+" OR EXISTS ("+revoked+inShard+") OR EXISTS ("+released+inShard+`)
		ELSE EXISTS (`+revoked+inShard+" AND r.not_after >= c.this_update) END",
		never, now.Unix(), never, now.Unix())
}

// CRLsAhead implements [ca.CRLRows].
func (s *Reader) CRLsAhead(ctx context.Context, at time.Time) ([]ca.CRLRecord, error) {
	return s.crls(ctx, "WHERE c.delta = 0 AND (c.begun > ? OR c.this_update > ?)", at.Unix(), at.Unix())
}

// CRLs implements [ca.CRLRows].
func (s *Reader) CRLs(ctx context.Context, issuer [32]byte) ([]ca.CRLRecord, error) {
	return s.crls(ctx, "WHERE c.issuer = ? AND c.delta = 0 AND c.renew < ?", issuer[:], never)
}

// CRL implements [ca.CRLRows].
func (s *Reader) CRL(ctx context.Context, k ca.CRLKey, der bool) (*ca.CRLRecord, error) {
	switch {
	case !der:
		return s.oneCRL(ctx, k, s.crlTable(), "NULL")
	case s.db.RowKey() == nil:
		return s.oneCRL(ctx, k, "crl", "c.der")
	}
	return s.authenticCRL(ctx, k)
}

// oneCRL reads the row of a CRL, with the column content as its DER.
func (s *Reader) oneCRL(ctx context.Context, k ca.CRLKey, table, content string) (*ca.CRLRecord, error) {
	query := "SELECT " + crlColumns + content + " FROM " + table + " c" + oneCRL
	return crlRecord(func(dest ...any) error {
		return s.db.Protected().One(ctx, dest, query, k.Issuer[:], int64(k.Shard), column.Flag(k.Delta))
	})
}

// OpenShard implements [ca.CRLRows].
func (s *Reader) OpenShard(ctx context.Context, issuer [32]byte, limit int) (shard uint64, n int, err error) {
	err = s.db.Protected().One(ctx, []any{&shard},
		"SELECT COALESCE(max(shard), 0) FROM "+s.crlTable()+" WHERE issuer = ? AND delta = 0 AND (number > 0 OR shard = 0)", issuer[:])
	if err != nil {
		return 0, 0, dbstore.MapError(err)
	}
	err = s.db.QueryRow(ctx, "SELECT count(*) FROM (SELECT 1 FROM serial WHERE issuer = ? AND shard = ? LIMIT ?) s",
		issuer[:], int64(shard), limit).Scan(&n)
	return shard, n, dbstore.MapError(err)
}

// ShardEnds implements [ca.CRLRows].
func (s *Reader) ShardEnds(ctx context.Context, issuer [32]byte, shard uint64) (time.Time, error) {
	var expires, listed int64
	err := s.db.One(ctx, []any{&expires}, "SELECT COALESCE(max(not_after), 0) FROM serial r WHERE "+onCRL(shard), issuer[:])
	if err != nil {
		return time.Time{}, err
	}

	query := `SELECT COALESCE(max(ends), 0) FROM (
		SELECT until AS ends FROM ` + s.crlTable() + " r WHERE " + onCRL(shard) + ` AND delta = 0
		UNION ALL SELECT max(until) FROM lasting_certificate r WHERE ` + onCRL(shard) + `
		UNION ALL SELECT max(listed_until) FROM revocation r WHERE ` + onCRL(shard) + ") e"
	err = s.db.Protected().One(ctx, []any{&listed}, query, issuer[:], issuer[:], issuer[:])
	return time.Unix(max(expires, listed), 0).UTC(), err
}

// LastCertificate implements [ca.CRLRows]. The expiry comes from the index; excluded certificates are rare. What was issued
// before the issuer was adopted counts until the shard's own end, as not all of it is known.
func (s *Reader) LastCertificate(ctx context.Context, issuer [32]byte, shard uint64, but string) (t time.Time, err error) {
	var ends, until int64
	err = s.db.Protected().One(ctx, []any{&until}, "SELECT until FROM "+s.crlTable()+oneCRL, issuer[:], int64(shard), 0)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return t, err
	}

	err = s.db.QueryRow(ctx, `SELECT s.not_after FROM serial s JOIN certificate c ON c.issuer = s.issuer AND c.serial = s.serial
WHERE s.issuer = ? AND s.shard = ? AND c.profile <> ? ORDER BY s.not_after DESC LIMIT 1`, issuer[:], int64(shard), but).Scan(&ends)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return t, dbstore.MapError(err)
	}
	if ends = max(ends, until); ends <= 0 {
		return t, nil
	}

	return time.Unix(ends, 0).UTC(), nil
}

// stillListed is the condition that CRLs list the revocation r at a time, which it takes three times. An earlier version did not
// record listed_until, so its revocations are known by their certificates.
const stillListed = `(r.not_after >= ? OR r.listed_until >= ?
	OR EXISTS (SELECT 1 FROM lasting_certificate k WHERE k.issuer = r.issuer AND k.serial = r.serial AND k.until >= ?))`

// ListedRevocations calls fn for each revocation whose leaf is below size, and that CRLs list at a time. fn must not query.
func (s *Reader) ListedRevocations(ctx context.Context, size uint64, at time.Time, fn func(integrity.RevocationRow) error) error {
	return s.protectedRevocations(ctx, fn, "leaf < ? AND "+stillListed, int64(size), at.Unix(), at.Unix(), at.Unix())
}

// RevocationsOf calls fn for each revocation of some issuers, also for those that CRLs no longer list. fn must not query.
func (s *Reader) RevocationsOf(ctx context.Context, issuers [][32]byte, fn func(integrity.RevocationRow) error) error {
	for _, issuer := range issuers {
		if err := s.protectedRevocations(ctx, fn, "issuer = ?", issuer[:]); err != nil {
			return err
		}
	}
	return nil
}

func (s *Reader) protectedRevocations(ctx context.Context, fn func(integrity.RevocationRow) error, where string, args ...any) error {
	const columns = "issuer, serial, leaf, reason, revoked_at, not_after, NULL, shard, shard, compromised_at, listed_until"

	return s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		row, err := revocationRow(rows.Scan)
		if err != nil {
			return err
		}
		return fn(row)
	}, "SELECT "+columns+" FROM revocation r WHERE "+where+" ORDER BY leaf", args...)
}

// Revocations implements [ca.CRLRows].
func (s *Reader) Revocations(
	ctx context.Context, issuer [32]byte, shard uint64, at time.Time,
) (covers uint64, revoked []ca.RevokedSerial, err error) {
	err = s.db.Protected().Read(ctx, func(rows *dbstore.DB, ledgerSize uint64) error {
		covers = ledgerSize
		revoked, err = revokedSerials(ctx, rows.Each,
			"SELECT serial, reason, revoked_at, compromised_at, leaf, shard FROM revocation r WHERE "+onCRL(shard)+
				" AND "+stillListed+" ORDER BY leaf",
			issuer[:], at.Unix(), at.Unix(), at.Unix())
		return err
	})
	return covers, revoked, err
}

// Released implements [ca.CRLRows].
func (s *Reader) Released(ctx context.Context, issuer [32]byte, shard, from, to uint64) ([]ca.RevokedSerial, error) {
	return revokedSerials(ctx, s.db.Protected().Each,
		"SELECT serial, 8, 0, 0, leaf, shard FROM hold_released r WHERE "+onCRL(shard)+" AND leaf >= ? AND leaf < ? ORDER BY leaf",
		issuer[:], int64(from), int64(min(to, math.MaxInt64)))
}

func revokedSerials(ctx context.Context, each cache.Each, query string, args ...any) (out []ca.RevokedSerial, err error) {
	err = each(ctx, func(rows *sql.Rows) error {
		var r ca.RevokedSerial
		var at, since int64
		if err := rows.Scan(&r.Serial, &r.Reason, &at, &since, &r.Leaf, &r.Shard); err != nil {
			return err
		}
		r.Since = timeOf(since)
		r.At = time.Unix(at, 0).UTC()
		out = append(out, r)
		return nil
	}, query, args...)

	return out, err
}
