package inventory

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/dbstore"
)

var _ catalog.Storage = (*Reader)(nil)

// putNotes stores a note for the certificates of one issuer, and perhaps also for the certificates of any issuer.
func putNotes(t *dbstore.Tx, p catalog.PutNote) error {
	if err := putNote(t, p, p.Issuer); err != nil {
		return err
	}
	if !p.AnyIssuer {
		return nil
	}
	return putNote(t, p, "")
}

// dismiss marks an expired certificate as seen to. Without an author it takes the mark back.
func dismiss(t *dbstore.Tx, p catalog.Dismiss) error {
	if p.By == "" {
		_, err := t.Exec("UPDATE inventory SET dismissed_by = NULL, dismissed_at = NULL WHERE done = ?", int64(p.Done))
		return err
	}

	_, err := t.Exec(
		"UPDATE inventory SET dismissed_by = ?, dismissed_at = ? WHERE done = ? AND not_after <= ? AND dismissed_at IS NULL",
		p.By, p.At.Unix(), int64(p.Done), p.At.Unix())
	return err
}

func putBrowserKey(t *dbstore.Tx, p catalog.PutBrowserKey) error {
	_, err := t.Exec("DELETE FROM browser_key WHERE requester = ? AND spki_hash = ? OR at < ?",
		p.By, p.SPKI[:], p.At.Add(-catalog.BrowserKeyLifetime).Unix())
	if err != nil {
		return err
	}
	if p.Settled {
		return nil
	}

	_, err = t.Exec("INSERT INTO browser_key (requester, spki_hash, at) VALUES (?, ?, ?)", p.By, p.SPKI[:], p.At.Unix())
	return err
}

func putNote(t *dbstore.Tx, p catalog.PutNote, issuer string) error {
	text := "excluded.notes"
	if p.KeepText {
		text = "lineage_note.notes"
	}

	inherit := p.KeepText && p.AnyIssuer
	_, err := t.Exec(`INSERT INTO lineage_note (chain, issuer, owner, owner_key, author, at, notes)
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
func (s *Reader) Notes(ctx context.Context, lineages [][16]byte) (map[catalog.NoteKey]catalog.Note, error) {
	keys := make([][]byte, len(lineages))
	for i := range lineages {
		keys[i] = lineages[i][:]
	}

	in, out := inList(keys), map[catalog.NoteKey]catalog.Note{}
	return out, s.db.Each(ctx, func(r *sql.Rows) error {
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
func (s *Reader) Dismissal(ctx context.Context, done uint64) (a catalog.Author, err error) {
	err = s.db.Each(ctx, func(r *sql.Rows) error {
		var at int64
		err := r.Scan(&a.By, &at)
		a.At = time.Unix(at, 0).UTC()
		return err
	}, "SELECT dismissed_by, dismissed_at FROM inventory WHERE done = ? AND dismissed_at IS NOT NULL", int64(done))
	return a, err
}

// UnsavedKeys implements [catalog.Storage].
func (s *Reader) UnsavedKeys(ctx context.Context, requester string, now time.Time) ([]ca.StoredCertificate, error) {
	places, err := s.numbers(ctx, `SELECT c.done FROM browser_key k CROSS JOIN certificate c
		WHERE k.requester = ? AND c.spki_hash = k.spki_hash AND c.requester = k.requester AND +c.not_after >= ?
		AND NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = c.issuer AND r.serial = c.serial) ORDER BY k.at DESC LIMIT 20`,
		requester, now.Unix())
	if err != nil {
		return nil, err
	}
	return s.readResults(ctx, places)
}
