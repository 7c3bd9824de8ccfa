package certificates

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/dbstore/internal/evidence"
	"chancery/internal/crlentry"
)

func reserveSerial(t *dbstore.Tx, p ca.ReserveSerial, at *audit.StoredLeaf) error {
	stored, err := evidence.Put(t, p.Evidence)
	if err != nil {
		return err
	}

	row := serialRow{intent: int64(at.Index), notAfter: p.NotAfter.Unix(), evidence: stored, shard: int64(p.Shard)}
	err = t.Put(insertSerial, row.withTag(t.RowKey(), p.Issuer, p.Serial)...)
	if errors.Is(err, audit.ErrExists) {
		return fmt.Errorf("%w: %w", ca.ErrSerialTaken, err)
	}
	return err
}

func putSetting(t *dbstore.Tx, p ca.PutSetting) error {
	_, err := t.Exec("INSERT INTO setting (name, value) VALUES (?, ?)", p.Name, p.Value)
	return err
}

// putCertificate stores a certificate, unless its key was blocked meanwhile: then what was
// signed is withheld, and revoked as an orphan.
func putCertificate(t *dbstore.Tx, p ca.PutCertificate, at *audit.StoredLeaf) error {
	key := t.RowKey()
	row := certificateRow{
		Issuer: p.Issuer[:], Serial: p.Serial, Done: int64(at.Index), Intent: int64(p.Intent), Profile: p.Profile, Requester: p.Requester,
		Names: column.JoinNames(p.Names), NotBefore: p.NotBefore.Unix(), NotAfter: p.NotAfter.Unix(), SpkiHash: p.SPKI[:], Der: p.DER,
		Shard: int64(p.Shard),
	}
	args := row.values()
	args = append(args, certificateTable.Tag(key, args...), p.Issuer[:], p.Serial)

	// The blocked keys of a protected database are in memory. Otherwise the statement looks for the key itself, which saves a second one.
	query := insertCertificate
	if key == nil {
		query = insertCertificate + " AND NOT EXISTS (" + findBlocked + ")"
		args = append(args, p.SPKI[:])
	} else if err := refuseBlocked(t, p.SPKI); err != nil {
		return err
	}

	err := t.Swap(query, args...)
	if err == nil {
		return noteLasting(t, p)
	}
	if !errors.Is(err, audit.ErrConflict) {
		return err
	}

	if err := refuseBlocked(t, p.SPKI); err != nil {
		return err
	}
	return fmt.Errorf("certificate %x has no reserved serial: %w", p.Serial, audit.ErrNotFound)
}

const (
	// COALESCE tells PostgreSQL the types of parameters. The tag is NULL only where the tag of the serial is.
	insertCertificate = `INSERT INTO certificate (issuer, serial, done, intent, profile, requester, names, not_before, not_after,
		spki_hash, der, shard, tag)
		SELECT COALESCE(?, issuer), COALESCE(?, serial), COALESCE(?, intent), COALESCE(?, intent), ?, ?, ?, COALESCE(?, intent),
		COALESCE(?, intent), COALESCE(?, issuer), COALESCE(?, issuer), COALESCE(?, shard), COALESCE(?, tag)
		FROM serial WHERE issuer = ? AND serial = ?`

	findBlocked = "SELECT 1 FROM blocked_key WHERE spki_hash = ? AND blocked = 1"
)

func refuseBlocked(t *dbstore.Tx, spki [32]byte) error {
	blocked, err := rowFound(t.Row([]any{new(int)}, findBlocked, spki[:]))
	if blocked {
		return fmt.Errorf("%w: %w", audit.ErrConflict, ca.ErrKeyBlocked)
	}
	return err
}

// noteLasting records how long CRLs must go on for a certificate whose signatures outlast it.
func noteLasting(t *dbstore.Tx, p ca.PutCertificate) error {
	until := crlentry.RetainedUntil(p.DER)
	if until.IsZero() {
		return nil
	}

	_, err := t.Exec("INSERT INTO lasting_certificate (issuer, serial, shard, until) VALUES (?, ?, ?, ?) ON CONFLICT DO NOTHING",
		p.Issuer[:], p.Serial, int64(p.Shard), until.Unix())
	return err
}

// Certificate implements [ca.CertificateRows].
func (s *Reader) Certificate(ctx context.Context, issuer [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	c, err := s.findRow(ctx, issuer, serial)
	if errors.Is(err, audit.ErrNotFound) {
		c, err = archived{s.db}.expiredCertificate(ctx, issuer, serial)
	}
	if err != nil {
		return nil, err
	}

	// A copy from the archive needs its status too: a revoked certificate never leaves, but its row can be deleted.
	found := []ca.StoredCertificate{*c}
	if err := s.addRevocations(ctx, found); err != nil {
		return nil, err
	}
	return &found[0], nil
}

// BySerials implements [ca.CertificateRows].
func (s *Reader) BySerials(
	ctx context.Context, issuers [][32]byte, serials [][]byte,
) (found []ca.StoredCertificate, elsewhere map[string]bool, err error) {
	if len(issuers) == 0 || len(serials) == 0 {
		return nil, nil, nil
	}

	var of [][]byte
	for _, i := range issuers {
		of = append(of, i[:])
	}
	asked := map[string]bool{}
	for _, serial := range serials {
		asked[string(serial)] = true
	}

	found, err = s.withSerials(ctx, of, serials)
	if err != nil {
		return nil, nil, err
	}
	found = slices.DeleteFunc(found, func(c ca.StoredCertificate) bool {
		return !asked[string(c.Serial)] || !slices.Contains(issuers, c.Issuer)
	})

	var known [][]byte
	if err := s.db.ORM(ctx).Table("foreign_certificate").Where("issuer IN ? AND serial IN ?", of, serials).
		Pluck("serial", &known).Error; err != nil {
		return nil, nil, dbstore.MapError(err)
	}

	elsewhere = map[string]bool{}
	for _, serial := range known {
		elsewhere[string(serial)] = true
	}

	return found, elsewhere, nil
}

// withSerials reads the certificates that have one of the issuers and one of the serials.
func (s *Reader) withSerials(ctx context.Context, issuers, serials [][]byte) ([]ca.StoredCertificate, error) {
	// Each pair is looked up by itself. With statistics from before a burst of certificates, PostgreSQL would rather compare all
	// certificates that an issuer has with the whole list.
	if s.db.Postgres() {
		return s.Matching(ctx, `c.done = ANY (ARRAY(SELECT (SELECT x.done FROM certificate x WHERE x.issuer = i AND x.serial = s)
			FROM unnest(?::bytea[]) i, unnest(?::bytea[]) s))`, issuers, serials)
	}

	var args []any
	for _, value := range slices.Concat(issuers, serials) {
		args = append(args, value)
	}
	return s.Matching(ctx, "c.issuer IN "+marks(len(issuers))+" AND c.serial IN "+marks(len(serials)), args...)
}

// KeysInUse implements [ca.KeyRows].
func (s *Reader) KeysInUse(ctx context.Context, keys [][32]byte, at time.Time) (used [][32]byte, err error) {
	var all [][]byte
	for _, k := range keys {
		all = append(all, bytes.Clone(k[:]))
	}

	var rows []struct{ Issuer, Serial, Hash []byte }
	const unexpired = `SELECT issuer, serial, spki_hash AS hash FROM certificate WHERE spki_hash IN ? AND not_after >= ?
		UNION ALL SELECT issuer, serial, spki_hash FROM inventory WHERE done < 0 AND spki_hash IN ? AND not_after >= ?`
	if err := s.db.ORM(ctx).Raw(unexpired, all, at.Unix(), all, at.Unix()).Scan(&rows).Error; err != nil {
		return nil, dbstore.MapError(err)
	}

	// A join would read the mirror, where a forged revocation could save a certificate from the real one.
	certs := make([]ca.StoredCertificate, len(rows))
	for i, r := range rows {
		certs[i].Issuer = column.Hash32(r.Issuer)
		certs[i].Serial = r.Serial
		certs[i].SPKI = column.Hash32(r.Hash)
	}
	if err := s.addRevocations(ctx, certs); err != nil {
		return nil, err
	}

	for _, c := range certs {
		validOrHeld := c.Revoked == nil || c.Revoked.Reason == ca.CertificateHold
		if validOrHeld && !slices.Contains(used, c.SPKI) {
			used = append(used, c.SPKI)
		}
	}
	return used, nil
}

// CertificateOfKey implements [ca.KeyRows].
func (s *Reader) CertificateOfKey(ctx context.Context, issuer, spki [32]byte, profile string) (*ca.StoredCertificate, error) {
	wanted := func(c *ca.StoredCertificate) bool {
		byIssuer := issuer == [32]byte{} || c.Issuer == issuer
		return byIssuer && c.SPKI == spki && c.Profile == profile && c.Revoked == nil
	}

	// "+ 0" keeps the databases from walking all certificates in the order of done.
	found, err := firstOf(1, math.MaxInt64, wanted, func(before int64, size int) (page, error) {
		const ofKey = "c.spki_hash = ? AND c.profile = ? AND c.done + 0 < ? ORDER BY c.done + 0 DESC LIMIT ?"
		return s.readPage(ctx, ofKey, spki[:], profile, before, size)
	})
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, audit.ErrNotFound
	}
	return &found[0], nil
}

// putOnce replaces an earlier attempt only if that one failed. An attempt of this same transaction is beyond the head: on
// PostgreSQL it is not in ledger_open yet.
func putOnce(t *dbstore.Tx, p ca.PutOnce, at *audit.StoredLeaf) error {
	if err := t.Put("DELETE FROM api_request WHERE created < ?", p.Expired.Unix()); err != nil {
		return err
	}

	tag := requestTable.Tag(t.RowKey(), p.Key[:], p.Body[:], p.Issuer[:], p.Serial, p.At.Unix())
	return t.Swap(`INSERT INTO api_request (key, body, issuer, serial, intent, created, tag) VALUES (?, ?, ?, ?, ?, ?, ?)
		ON CONFLICT (key) DO UPDATE SET body = excluded.body, issuer = excluded.issuer, serial = excluded.serial, intent =
		excluded.intent, created = excluded.created, tag = excluded.tag
		WHERE NOT EXISTS (SELECT 1 FROM certificate AS c WHERE c.issuer = api_request.issuer AND c.serial = api_request.serial)
		AND NOT EXISTS (SELECT 1 FROM ledger_open AS o WHERE o.idx = api_request.intent)
		AND api_request.intent < (SELECT size FROM ledger_head WHERE id = 1)`,
		p.Key[:], p.Body[:], p.Issuer[:], p.Serial, int64(at.Index), p.At.Unix(), tag)
}

// Repeated implements [ca.CertificateRows].
func (s *Reader) Repeated(ctx context.Context, key [32]byte, since time.Time) (*ca.Repeated, error) {
	const query = `SELECT body, issuer, serial, created, tag, (SELECT count(*) FROM ledger_open WHERE idx = r.intent)
		FROM api_request AS r WHERE key = ? AND created >= ?`

	rowKey := s.db.RowKey()
	var body, issuer, serial, tag []byte
	var created, open int64
	if err := s.db.One(ctx, []any{&body, &issuer, &serial, &created, &tag, &open}, query, key[:], since.Unix()); err != nil {
		return nil, err
	}

	// A forged row would answer the request with a certificate of the forger's choice.
	if !requestTable.Authentic(rowKey, tag, key[:], body, issuer, serial, created) || created < since.Unix() {
		return nil, s.db.Forged(requestTable.Name)
	}
	return &ca.Repeated{Body: column.Hash32(body), Issuer: column.Hash32(issuer), Serial: serial, Open: open > 0}, nil
}

// KeyCertified implements [ca.KeyRows].
func (s *Reader) KeyCertified(ctx context.Context, spki [32]byte) (bool, error) {
	err := s.db.One(ctx, []any{new(int)}, "SELECT 1 FROM certificate WHERE spki_hash = ? LIMIT 1", spki[:])

	// Deleting a revoked certificate must not get its key a new certificate.
	if errors.Is(err, audit.ErrNotFound) && s.db.RowKey() != nil {
		err = s.db.Protected().One(ctx, []any{new(int)}, "SELECT 1 FROM revocation WHERE key_id = ? LIMIT 1", keyID(spki))
	}
	if errors.Is(err, audit.ErrNotFound) {
		return archived{s.db}.KeyCertified(ctx, spki)
	}
	return err == nil, err
}

// Matching reads the authentic certificates that a condition on certificate c selects. The condition may end with an order.
func (s *Reader) Matching(ctx context.Context, condition string, args ...any) ([]ca.StoredCertificate, error) {
	p, err := s.readPage(ctx, condition, args...)
	return p.certs, err
}

// Between returns the certificates whose done entry is below before (0: all) and above after, newest first.
func (s *Reader) Between(ctx context.Context, before, after uint64, limit int) ([]ca.StoredCertificate, error) {
	return firstOf(limit, column.UpTo(int64(before)), anyCertificate, func(before int64, size int) (page, error) {
		return s.readPage(ctx, "c.done < ? AND c.done > ? ORDER BY c.done DESC LIMIT ?", before, int64(after), size)
	})
}

// Above returns the certificates in the database whose done entry is above after, oldest first.
func (s *Reader) Above(ctx context.Context, after uint64, limit int) ([]ca.StoredCertificate, error) {
	return firstOf(limit, int64(after), anyCertificate, func(after int64, size int) (page, error) {
		return s.readPage(ctx, "c.done > ? ORDER BY c.done LIMIT ?", after, size)
	})
}

// KeyCertificates returns when the last unrevoked certificates of keys end.
func (s *Reader) KeyCertificates(ctx context.Context, keys [][32]byte) (map[ca.KeyCertificate]time.Time, error) {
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
		if err := s.db.ORM(ctx).Raw(last, hashes).Scan(&rows).Error; err != nil {
			return nil, dbstore.MapError(err)
		}

		for _, r := range rows {
			out[ca.KeyCertificate{Key: column.Hash32(r.Spki), Issuer: column.Hash32(r.Issuer), Profile: r.Profile}] = time.Unix(r.Ends, 0)
		}
	}

	return out, nil
}
