package dbstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"gorm.io/gorm"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/responder"
	"chancery/ca/san"
	"chancery/hsmstore/record"
)

func (w *caWriter) applyCA(p audit.Projection, at *audit.StoredLeaf) (handled bool, err error) {
	switch p := p.(type) {
	case ca.ReserveSerial:
		err = w.tx.put("INSERT INTO serial (issuer, serial, intent, not_after, evidence, shard) VALUES (?, ?, ?, ?, ?, ?)",
			p.Issuer[:], p.Serial, int64(at.Index), p.NotAfter.Unix(), p.Evidence, int64(p.Shard))
		if errors.Is(err, audit.ErrExists) {
			err = fmt.Errorf("%w: %w", ca.ErrSerialTaken, err)
		}
	case ca.PutCertificate:
		err = w.putCertificate(p, at)
	case ca.PutPendingIssuer:
		_, err = w.tx.exec(
			"INSERT INTO issuer_pending (intent, name, key_name, parent, profile, requester, tbs) VALUES (?, ?, ?, ?, ?, ?, ?)",
			int64(at.Index), p.Name, p.KeyName, p.Parent, p.Profile, p.Requester, p.TBS)
	case ca.PutOnce:
		err = w.putOnce(p, at)
	case ca.PutCrossCertificate:
		err = w.putCross(p.Of, ca.CrossCertificate{By: p.By, DER: p.DER}, int64(at.Index))
	case ca.PutSubordinate:
		err = w.putSubordinate(p, int64(at.Index))
	case ca.PutIssuer:
		if _, err = w.tx.exec("DELETE FROM issuer_pending WHERE name = ?", p.Name); err == nil {
			err = w.putIssuer(p, 0, time.Unix(0, 0), time.Unix(0, 0))
		}
	case ca.RevokeSerial:
		err = w.revoke(p, at)
	case ca.ReleaseSerial:
		err = w.release(p, at)
	case record.Orphaned:
		err = w.revokeOrphan(p, at)
	case ca.BeginCRL:
		err = w.beginCRL(p, at)
	case ca.PutCRL:
		err = w.putCRL(p)
	case ca.BlockKey:
		err = w.blockKey(p, at)
	case ca.UnblockKey:
		err = w.unblockKey(p, at)
	case ca.PutReport:
		_, err = w.tx.exec("INSERT INTO report (entry, issuer, body) VALUES (?, ?, ?)", int64(at.Index), p.Issuer, p.Body)
	case responder.BeginBatch:
		err = w.beginOCSP(p)
	case responder.Drop:
		for _, serial := range p.Serials {
			if _, err = w.tx.exec("DELETE FROM ocsp_answer WHERE issuer = ? AND serial = ?", p.Issuer[:], serial); err != nil {
				break
			}
		}
	case responder.PutBatch:
		err = w.putOCSP(p)
	case audit.Probe:
		page := make([]byte, 4096) // different bytes each time, because SQLite skips unchanged pages
		rand.Read(page)
		_, err = w.tx.exec("INSERT INTO setting (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value",
			"probe "+p.Node, page)
	case ca.PutSetting:
		_, err = w.tx.exec("INSERT INTO setting (name, value) VALUES (?, ?)", p.Name, p.Value)
	default:
		return false, nil
	}
	return true, err
}

// putCertificate stores a certificate, unless its key was blocked meanwhile: then what was
// signed is withheld, and revoked as an orphan.
func (w *caWriter) putCertificate(p ca.PutCertificate, at *audit.StoredLeaf) error {
	// COALESCE tells PostgreSQL the types of parameters.
	err := w.tx.swap(`INSERT INTO certificate (issuer, serial, done, intent, profile, requester, names, not_before, not_after,
		spki_hash, der, shard)
		SELECT issuer, serial, COALESCE(?, intent), COALESCE(?, intent), ?, ?, ?, COALESCE(?, intent), COALESCE(?, intent), COALESCE(?,
		issuer), COALESCE(?, issuer), shard
		FROM serial WHERE issuer = ? AND serial = ? AND NOT EXISTS (SELECT 1 FROM blocked_key WHERE spki_hash = ? AND blocked = 1)`,
		int64(at.Index), int64(p.Intent), p.Profile, p.Requester, joinNames(p.Names), p.NotBefore.Unix(), p.NotAfter.Unix(), p.SPKI[:],
		p.DER, p.Issuer[:], p.Serial, p.SPKI[:])
	if !errors.Is(err, audit.ErrConflict) {
		return err
	}
	var blocked int
	if err := w.tx.row([]any{&blocked}, "SELECT blocked FROM blocked_key WHERE spki_hash = ? AND blocked = 1", p.SPKI[:]); err != nil {
		return fmt.Errorf("certificate %x has no reserved serial: %w", p.Serial, err)
	}
	return fmt.Errorf("%w: %w", audit.ErrConflict, ca.ErrKeyBlocked)
}

func (w *caWriter) revoke(p ca.RevokeSerial, at *audit.StoredLeaf) error {
	var notAfter, shard int64
	err := w.tx.row([]any{&notAfter, &shard}, "SELECT not_after, shard FROM certificate WHERE issuer = ? AND serial = ?",
		p.Issuer[:], p.Serial)
	if errors.Is(err, audit.ErrNotFound) {
		return w.tx.history().Missing(p.Issuer, p.Serial)
	}
	if err != nil {
		return err
	}
	return w.putRevocation(p, notAfter, shard, at)
}

// putRevocation stores a revocation. Any reason replaces a hold, with the new date; only keyCompromise replaces another
// reason, keeping the date. Otherwise it returns audit.ErrExists.
func (w *caWriter) putRevocation(p ca.RevokeSerial, notAfter, shard int64, at *audit.StoredLeaf) error {
	w.tx.revoked = append(w.tx.revoked, serialKey(p.Issuer, p.Serial))
	n, err := w.tx.exec(`INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after, shard) VALUES (?, ?, ?, ?, ?, ?, ?)
		ON CONFLICT (issuer, serial) DO UPDATE SET leaf = excluded.leaf, reason = excluded.reason,
			revoked_at = CASE WHEN revocation.reason = 6 THEN excluded.revoked_at ELSE revocation.revoked_at END
		WHERE revocation.reason = 6 AND excluded.reason <> 6 OR excluded.reason = 1 AND revocation.reason <> 1`,
		p.Issuer[:], p.Serial, int64(at.Index), int(p.Reason), p.At.Unix(), notAfter, shard)
	if err == nil && n == 0 {
		err = audit.ErrExists
	}
	return err
}

// release ends a hold. The row that it leaves is for delta CRLs.
func (w *caWriter) release(p ca.ReleaseSerial, at *audit.StoredLeaf) error {
	_, err := w.tx.exec(`INSERT INTO hold_released (issuer, serial, shard, leaf, not_after) SELECT issuer, serial, shard, COALESCE(?,
		leaf), not_after FROM revocation
		WHERE issuer = ? AND serial = ? AND reason = 6 ON CONFLICT (issuer, serial) DO UPDATE SET leaf = excluded.leaf`,
		int64(at.Index), p.Issuer[:], p.Serial)
	if err != nil {
		return err
	}
	return w.tx.cas("DELETE FROM revocation WHERE issuer = ? AND serial = ? AND reason = 6", p.Issuer[:], p.Serial)
}

// revokeOrphan puts a serial on the CRL whose certificate may exist although nobody ever got it. Intents of issuers' own
// certificates reserve a serial as well. One that is already revoked is left unchanged: otherwise the intent could never be
// closed.
func (w *caWriter) revokeOrphan(p record.Orphaned, at *audit.StoredLeaf) error {
	if _, err := w.tx.exec("DELETE FROM issuer_pending WHERE intent = ?", int64(p.Intent)); err != nil {
		return err
	}
	var notAfter, shard int64
	err := w.tx.row([]any{&notAfter, &shard}, "SELECT not_after, shard FROM serial WHERE issuer = ? AND serial = ? AND intent = ?",
		p.Issuer[:], p.Serial, int64(p.Intent))
	if errors.Is(err, audit.ErrNotFound) {
		return fmt.Errorf("orphaned intent %d has no reserved serial: %w", p.Intent, audit.ErrTampered)
	}
	if err != nil {
		return err
	}
	w.tx.revoked = append(w.tx.revoked, serialKey(p.Issuer, p.Serial))
	_, err = w.tx.exec(
		"INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after, shard) VALUES (?, ?, ?, ?, ?, ?, "+
			"?) ON CONFLICT (issuer, serial) DO NOTHING",
		p.Issuer[:], p.Serial, int64(at.Index), int(ca.Unspecified), p.At.Unix(), notAfter, shard)
	return err
}

func hashOf(b []byte) [32]byte { return sha256.Sum256(b) }

func joinNames(ns []san.Name) string {
	s := make([]string, len(ns))
	for i, n := range ns {
		s[i] = n.String()
	}
	return strings.Join(s, ",")
}

func splitNames(s string) []san.Name {
	var out []san.Name
	for part := range strings.SplitSeq(s, ",") {
		if kind, value, ok := strings.Cut(part, ":"); ok {
			out = append(out, san.Name{Kind: san.Kind(kind), Value: value})
		}
	}
	return out
}

type issuerRow struct {
	Name      string `gorm:"primaryKey"`
	SpkiHash  []byte
	KeyName   string
	Parent    string
	Der       []byte
	CrlNumber int64
}

func (issuerRow) TableName() string { return "issuer" }

// Issuers implements [ca.IssuerRows].
func (s *CAReader) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	var rows []issuerRow
	if err := s.ro.WithContext(ctx).Order("name").Find(&rows).Error; err != nil {
		return nil, mapError(err)
	}
	out := make([]ca.IssuerRecord, len(rows))
	for i, r := range rows {
		out[i] = ca.IssuerRecord{Name: r.Name, KeyName: r.KeyName, Parent: r.Parent, DER: r.Der, CRLNumber: uint64(r.CrlNumber)}
		copy(out[i].SPKI[:], r.SpkiHash)
	}
	err := s.each(ctx, func(r *sql.Rows) error {
		var of, above []byte
		var c ca.CrossCertificate
		err := r.Scan(&of, &c.By, &c.DER, &above)
		if err == nil {
			c.Above, err = certificatesIn(above)
		}
		if err != nil {
			return err
		}
		for i := range out {
			if string(out[i].SPKI[:]) == string(of) {
				out[i].Cross = append(out[i].Cross, c)
			}
		}
		return nil
	}, "SELECT spki_hash, signed_by, der, above FROM issuer_cross ORDER BY leaf")
	if err == nil {
		err = s.adoptions(ctx, out)
	}
	if err == nil {
		err = s.subordinates(ctx, out)
	}
	return out, err
}

// subordinates gives each issuer the certificates of CAs whose keys are elsewhere.
func (s *CAReader) subordinates(ctx context.Context, issuers []ca.IssuerRecord) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var by []byte
		var row ca.PutSubordinate
		if err := r.Scan(&by, &row.Name, &row.DER); err != nil {
			return err
		}
		copy(row.Issuer[:], by)
		for i := range issuers {
			if issuers[i].SPKI == row.Issuer {
				issuers[i].Subordinates = append(issuers[i].Subordinates, row)
			}
		}
		return nil
	}, "SELECT issuer, name, der FROM subordinate ORDER BY leaf")
}

func (w *caWriter) putSubordinate(p ca.PutSubordinate, place int64) error {
	_, err := w.tx.exec("INSERT INTO subordinate (leaf, issuer, name, der) VALUES (?, ?, ?, ?)", place, p.Issuer[:], p.Name, p.DER)
	return err
}

// PendingIssuers implements [ca.Storage].
func (s *CAReader) PendingIssuers(ctx context.Context) (out []ca.PendingIssuer, err error) {
	err = s.each(ctx, func(r *sql.Rows) error {
		var p ca.PendingIssuer
		err := r.Scan(&p.Intent, &p.Name, &p.KeyName, &p.Parent, &p.Profile, &p.Requester, &p.TBS)
		out = append(out, p)
		return err
	},
		"SELECT p.intent, p.name, p.key_name, p.parent, p.profile, p.requester, p.tbs FROM issuer_pending AS p JOIN ledger_open AS o ON "+
			"o.idx = p.intent ORDER BY p.intent")
	return out, err
}

type certificateRow struct {
	Issuer    []byte `gorm:"primaryKey"`
	Serial    []byte `gorm:"primaryKey"`
	Done      int64
	Intent    int64
	Profile   string
	Requester string
	Names     string
	NotBefore int64
	NotAfter  int64
	SpkiHash  []byte
	Der       []byte
	Shard     int64
	// of the revocation, if there is one
	Reason    *int   `gorm:"->"`
	RevokedAt *int64 `gorm:"->"`
	// of the inventory
	Renewed bool `gorm:"->"`
}

func (certificateRow) TableName() string { return "certificate" }

// certificateColumns is [CAReader.certificates] for the paths that every certificate takes.
const certificateColumns = `SELECT c.issuer, c.serial, c.done, c.intent, c.profile, c.requester, c.names, c.not_before, c.not_after,
	c.spki_hash, c.der, c.shard, r.reason, r.revoked_at, i.successor IS NOT NULL FROM certificate c
	LEFT JOIN revocation r ON r.issuer = c.issuer AND r.serial = c.serial LEFT JOIN inventory i ON i.done = c.done `

func (r *certificateRow) fields() []any {
	return []any{&r.Issuer, &r.Serial, &r.Done, &r.Intent, &r.Profile, &r.Requester, &r.Names, &r.NotBefore, &r.NotAfter,
		&r.SpkiHash, &r.Der, &r.Shard, &r.Reason, &r.RevokedAt, &r.Renewed}
}

func (r certificateRow) stored() ca.StoredCertificate {
	c := ca.StoredCertificate{
		Done:    uint64(r.Done),
		Place:   r.Done,
		Renewed: r.Renewed,
		PutCertificate: ca.PutCertificate{
			Serial:    r.Serial,
			Shard:     uint64(r.Shard),
			Intent:    uint64(r.Intent),
			Profile:   r.Profile,
			Requester: r.Requester,
			Names:     splitNames(r.Names),
			NotBefore: time.Unix(r.NotBefore, 0).UTC(),
			NotAfter:  time.Unix(r.NotAfter, 0).UTC(),
			DER:       r.Der,
		},
	}
	copy(c.Issuer[:], r.Issuer)
	copy(c.SPKI[:], r.SpkiHash)
	if r.Reason != nil && r.RevokedAt != nil {
		c.Revoked = &ca.Revocation{Reason: ca.Reason(*r.Reason), At: time.Unix(*r.RevokedAt, 0).UTC()}
	}
	return c
}

func (s *CAReader) certificates(ctx context.Context) *gorm.DB {
	return s.ro.WithContext(ctx).Model(&certificateRow{}).Select(
		"certificate.*, revocation.reason, revocation.revoked_at, inventory.successor IS NOT NULL AS renewed").
		Joins(
			"LEFT JOIN revocation ON revocation.issuer = certificate.issuer AND revocation.serial = certificate.serial LEFT JOIN " +
				"inventory ON inventory.done = certificate.done")
}

// Certificate implements [ca.CertificateRows].
func (s *CAReader) Certificate(ctx context.Context, issuer [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	var r certificateRow
	err := s.one(ctx, r.fields(), certificateColumns+"WHERE c.issuer = ? AND c.serial = ?", issuer[:], serial)
	if err == nil {
		return new(r.stored()), nil
	}
	if !errors.Is(err, audit.ErrNotFound) {
		return nil, err
	}
	left, _, err := historyOf(s.pools).Certificate(ctx, issuer, serial)
	if err != nil {
		return nil, err
	}
	c, err := asStored(left)
	return &c, err
}

// Unrevoked implements [ca.KeyRows].
func (s *CAReader) Unrevoked(ctx context.Context, issuer [32]byte, serial []byte) (bool, error) {
	_, err := s.cache.unrevoked.Get(serialKey(issuer, serial), func() (one int, err error) {
		err = s.one(ctx, []any{&one}, `SELECT 1 FROM certificate c WHERE c.issuer = ? AND c.serial = ?
			AND NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = c.issuer AND r.serial = c.serial)`, issuer[:], serial)
		return one, err
	})
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// BySerials implements [ca.CertificateRows].
func (s *CAReader) BySerials(
	ctx context.Context, issuers [][32]byte, serials [][]byte,
) (found []ca.StoredCertificate, elsewhere map[string]bool, err error) {
	var of [][]byte
	for _, i := range issuers {
		of = append(of, bytes.Clone(i[:]))
	}
	if found, err = s.stored(s.certificates(ctx).Where("certificate.issuer IN ? AND certificate.serial IN ?", of, serials)); err != nil {
		return nil, nil, err
	}
	var known [][]byte
	if err := s.ro.WithContext(ctx).Table("foreign_certificate").Where("issuer IN ? AND serial IN ?", of, serials).
		Pluck("serial", &known).Error; err != nil {
		return nil, nil, mapError(err)
	}
	elsewhere = map[string]bool{}
	for _, serial := range known {
		elsewhere[string(serial)] = true
	}
	return found, elsewhere, nil
}

// KeysInUse implements [ca.KeyRows].
func (s *CAReader) KeysInUse(ctx context.Context, keys [][32]byte, at time.Time) (used [][32]byte, err error) {
	var all, found [][]byte
	for _, k := range keys {
		all = append(all, bytes.Clone(k[:]))
	}
	const valid = `SELECT c.spki_hash FROM certificate c LEFT JOIN revocation r ON r.issuer = c.issuer AND r.serial = c.serial
		WHERE c.spki_hash IN ? AND c.not_after >= ? AND (r.serial IS NULL OR r.reason = 6)
		UNION SELECT i.spki_hash FROM inventory i LEFT JOIN revocation r ON r.issuer = i.issuer AND r.serial = i.serial WHERE i.done < 0
		AND i.spki_hash IN ? AND i.not_after >= ? AND (r.serial IS NULL OR r.reason = 6)`
	if err := s.ro.WithContext(ctx).Raw(valid, all, at.Unix(), all, at.Unix()).Scan(&found).Error; err != nil {
		return nil, mapError(err)
	}
	for _, k := range found {
		used = append(used, hash32(k))
	}
	return used, nil
}

// CertificateOfKey implements [ca.KeyRows].
func (s *CAReader) CertificateOfKey(ctx context.Context, issuer, spki [32]byte, profile string) (*ca.StoredCertificate, error) {
	var r certificateRow
	q := s.certificates(ctx).Where("certificate.spki_hash = ? AND certificate.profile = ? AND revocation.serial IS NULL", spki[:], profile)
	if issuer != ([32]byte{}) {
		q = q.Where("certificate.issuer = ?", issuer[:])
	}
	if err := q.Order("certificate.done DESC").Take(&r).Error; err != nil {
		return nil, mapError(err)
	}
	c := r.stored()
	return &c, nil
}

// putOnce replaces an earlier attempt only if that one failed.
func (w *caWriter) putOnce(p ca.PutOnce, at *audit.StoredLeaf) error {
	if _, err := w.tx.exec("DELETE FROM api_request WHERE created < ?", p.Expired.Unix()); err != nil {
		return err
	}
	return w.tx.cas(`INSERT INTO api_request (key, body, issuer, serial, intent, created) VALUES (?, ?, ?, ?, ?, ?)
		ON CONFLICT (key) DO UPDATE SET body = excluded.body, issuer = excluded.issuer, serial = excluded.serial, intent =
		excluded.intent, created = excluded.created
		WHERE NOT EXISTS (SELECT 1 FROM certificate AS c WHERE c.issuer = api_request.issuer AND c.serial = api_request.serial)
		AND NOT EXISTS (SELECT 1 FROM ledger_open AS o WHERE o.idx = api_request.intent)`,
		p.Key[:], p.Body[:], p.Issuer[:], p.Serial, int64(at.Index), p.At.Unix())
}

// Repeated implements [ca.CertificateRows].
func (s *CAReader) Repeated(ctx context.Context, key [32]byte, since time.Time) (*ca.Repeated, error) {
	var r ca.Repeated
	var body, issuer []byte
	var open int
	err := s.rodb.QueryRowContext(ctx,
		"SELECT body, issuer, serial, (SELECT count(*) FROM ledger_open WHERE idx = r.intent) FROM api_request AS r WHERE key "+
			"= ? AND created >= ?", key[:], since.Unix()).
		Scan(&body, &issuer, &r.Serial, &open)
	r.Body, r.Issuer, r.Open = hash32(body), hash32(issuer), open > 0
	return &r, mapError(err)
}

// KeyCertified implements [ca.KeyRows].
func (s *CAReader) KeyCertified(ctx context.Context, spki [32]byte) (bool, error) {
	var n int
	err := s.rodb.QueryRowContext(ctx, "SELECT 1 FROM certificate WHERE spki_hash = ? LIMIT 1", spki[:]).Scan(&n)
	if err = mapError(err); errors.Is(err, audit.ErrNotFound) {
		return historyOf(s.pools).KeyCertified(ctx, spki)
	}
	return err == nil, err
}

// stored reads certificates.
func (s *CAReader) stored(db *gorm.DB) ([]ca.StoredCertificate, error) {
	var rows []certificateRow
	if err := db.Find(&rows).Error; err != nil {
		return nil, mapError(err)
	}
	out := make([]ca.StoredCertificate, len(rows))
	for i, r := range rows {
		out[i] = r.stored()
	}
	return out, nil
}

// Setting implements [ca.Storage].
func (s *Store) Setting(ctx context.Context, name string) ([]byte, error) {
	var v []byte
	err := s.rodb.QueryRowContext(ctx, "SELECT value FROM setting WHERE name = ?", name).Scan(&v)
	return v, mapError(err)
}

// KeyCertificates returns when the last unrevoked certificates of keys end.
func (s *CAReader) KeyCertificates(ctx context.Context, keys [][32]byte) (map[ca.KeyCertificate]time.Time, error) {
	out := map[ca.KeyCertificate]time.Time{}
	for some := range slices.Chunk(keys, 500) {
		var hashes [][]byte
		for _, k := range some {
			hashes = append(hashes, bytes.Clone(k[:]))
		}
		var rows []struct {
			Spki, Issuer []byte
			Profile      string
			Ends         int64
		}
		const last = `SELECT c.spki_hash AS spki, c.issuer, c.profile, max(c.not_after) AS ends
			FROM certificate c LEFT JOIN revocation r ON r.issuer = c.issuer AND r.serial = c.serial
			WHERE c.spki_hash IN ? AND r.serial IS NULL GROUP BY c.spki_hash, c.issuer, c.profile`
		if err := s.ro.WithContext(ctx).Raw(last, hashes).Scan(&rows).Error; err != nil {
			return nil, mapError(err)
		}
		for _, r := range rows {
			out[ca.KeyCertificate{Key: hash32(r.Spki), Issuer: hash32(r.Issuer), Profile: r.Profile}] = time.Unix(r.Ends, 0)
		}
	}
	return out, nil
}
