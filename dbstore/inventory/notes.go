package dbstore

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/endpoint"
)

var _ catalog.Storage = (*InventoryReader)(nil)

func (w *caWriter) applyNotes(p audit.Projection) (handled bool, err error) {
	switch p := p.(type) {
	case catalog.PutNote:
		if err = w.putNote(p, p.Issuer); err == nil && p.AnyIssuer {
			err = w.putNote(p, "")
		}
	case catalog.Dismiss:
		if p.By == "" {
			_, err = w.tx.exec("UPDATE inventory SET dismissed_by = NULL, dismissed_at = NULL WHERE done = ?", int64(p.Done))
			break
		}
		_, err = w.tx.exec(
			"UPDATE inventory SET dismissed_by = ?, dismissed_at = ? WHERE done = ? AND not_after <= ? AND dismissed_at IS NULL",
			p.By, p.At.Unix(), int64(p.Done), p.At.Unix())
	case catalog.PutBrowserKey:
		_, err = w.tx.exec("DELETE FROM browser_key WHERE requester = ? AND spki_hash = ? OR at < ?",
			p.By, p.SPKI[:], p.At.Add(-catalog.BrowserKeyLife).Unix())
		if err == nil && !p.Settled {
			_, err = w.tx.exec("INSERT INTO browser_key (requester, spki_hash, at) VALUES (?, ?, ?)", p.By, p.SPKI[:], p.At.Unix())
		}
	case endpoint.Put:
		err = w.putEndpoints(p)
	default:
		return false, nil
	}
	return true, err
}

func (w *caWriter) putNote(p catalog.PutNote, issuer string) error {
	text := "excluded.notes"
	if p.KeepText {
		text = "lineage_note.notes"
	}
	inherit := p.KeepText && p.AnyIssuer
	_, err := w.tx.exec(`INSERT INTO lineage_note (chain, issuer, owner, owner_key, author, at, notes)
		VALUES (?, ?, ?, ?, ?, ?, coalesce((SELECT notes FROM lineage_note WHERE chain = ? AND issuer = '' AND ?), ?))
		ON CONFLICT (chain, issuer) DO UPDATE SET owner = excluded.owner, owner_key = excluded.owner_key, author = excluded.author,
		at = excluded.at, notes = `+text,
		p.Lineage[:], issuer, p.Owner, strings.ToLower(p.Owner), p.By, p.At.Unix(), p.Lineage[:], inherit, p.Text)
	return err
}

// ownedBy finds the certificates for which [catalog.Catalog.Notes] shows an owner.
func ownedBy(owner string, within []ca.Scope) (c, list condition) {
	const noted = "chain IN (SELECT chain FROM lineage_note WHERE owner_key = ?)"
	key := strings.ToLower(owner)
	return condition{
		sql: noted + ` AND coalesce((SELECT n.owner_key FROM lineage_note n WHERE n.chain = i.chain
			AND (n.issuer = (SELECT name FROM issuer WHERE spki_hash = i.issuer) OR n.issuer = '' AND ?)
			ORDER BY n.issuer DESC LIMIT 1), '') = ?`,
		args: []any{key, catalog.AnyIssuer(within), key},
	}, where(noted, key)
}

// Notes implements [catalog.Storage].
func (s *InventoryReader) Notes(ctx context.Context, lineages [][16]byte) (map[catalog.NoteKey]catalog.Note, error) {
	keys := make([][]byte, len(lineages))
	for i := range lineages {
		keys[i] = lineages[i][:]
	}
	in, out := inList(keys), map[catalog.NoteKey]catalog.Note{}
	return out, s.each(ctx, func(r *sql.Rows) error {
		var n catalog.Note
		var key []byte
		var issuer string
		var at int64
		if err := r.Scan(&key, &issuer, &n.Owner, &n.Text, &n.By, &at); err != nil {
			return err
		}
		n.At = time.Unix(at, 0).UTC()
		out[catalog.NoteKey{Lineage: [16]byte(key), Issuer: issuer}] = n
		return nil
	}, "SELECT chain, issuer, owner, notes, author, at FROM lineage_note WHERE chain IN "+in.sql, in.args...)
}

// Dismissal implements [catalog.Storage].
func (s *InventoryReader) Dismissal(ctx context.Context, done uint64) (a catalog.Author, err error) {
	err = s.each(ctx, func(r *sql.Rows) error {
		var at int64
		err := r.Scan(&a.By, &at)
		a.At = time.Unix(at, 0).UTC()
		return err
	}, "SELECT dismissed_by, dismissed_at FROM inventory WHERE done = ? AND dismissed_at IS NOT NULL", int64(done))
	return a, err
}

// UnsavedKeys implements [catalog.Storage].
func (s *InventoryReader) UnsavedKeys(ctx context.Context, requester string, now time.Time) ([]ca.StoredCertificate, error) {
	places, err := s.numbers(ctx, `SELECT c.done FROM browser_key k CROSS JOIN certificate c
		WHERE k.requester = ? AND c.spki_hash = k.spki_hash AND c.requester = k.requester AND +c.not_after >= ?
		AND NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = c.issuer AND r.serial = c.serial) ORDER BY k.at DESC LIMIT 20`,
		requester, now.Unix())
	if err != nil {
		return nil, err
	}
	return s.readResults(ctx, places)
}
