package history

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/internal/refusal"
)

// migration is the one that a node must know once something is archived.
const migration = 160

// Writer changes a database within the ledger's transaction.
type Writer struct {
	Exec func(query string, args ...any) (changed int64, err error)
	Row  func(dest []any, query string, args ...any) error // audit.ErrNotFound if there is none
	// DropAuthorizations deletes the authorizations that expired before a time, in microseconds, and that only this order needs.
	DropAuthorizations func(order string, before int64) error
	Unlist             func(done int64) error  // removes a certificate from the inventory
	Pragma             func(text string) error // of SQLite, which carries one out when it is prepared

	Postgres  bool
	TextIndex bool // SQLite has the table inventory_text
}

// Apply carries out a projection of package archive, and reports whether it was one.
func (w Writer) Apply(p audit.Projection, at *audit.StoredLeaf) (handled bool, err error) {
	switch p := p.(type) {
	case archive.Claim: // a claim that ends later than a new one is from a clock that ran ahead
		err = w.one("UPDATE archive_claim SET node = ?, until = ? WHERE id = 1 AND (node = ? OR until < ? OR until > ?)",
			p.Node, p.Until.Unix(), p.Node, p.Now.Unix(), p.Until.Add(p.Until.Sub(p.Now)).Unix())
	case archive.Put:
		err = w.put(p, at)
	case archive.DropEntries:
		err = w.dropEntries(p)
	case archive.DropUses:
		err = w.dropUses(p)
	case archive.DropSerial:
		_, err = w.Exec(`DELETE FROM serial WHERE issuer = ? AND serial = ? AND intent = ?
			AND NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = serial.issuer AND r.serial = serial.serial)`,
			p.Issuer[:], p.Serial, int64(p.Intent))
	case archive.DropOrders:
		err = w.dropOrders(p)
	case archive.Cleared:
		err = w.cleared(p)
	case archive.DropCertificates:
		err = w.dropCertificates(p)
	case archive.PutPersonal:
		err = w.putPersonal(p)
	case archive.DropPersonal:
		err = w.dropPersonal(p)
	default:
		return false, nil
	}
	return true, err
}

// one runs a statement that must change exactly one row.
func (w Writer) one(query string, args ...any) error {
	n, err := w.Exec(query, args...)
	if err == nil && n != 1 {
		return audit.ErrConflict
	}
	return err
}

func (w Writer) put(p archive.Put, at *audit.StoredLeaf) error {
	var ends int64
	var cleared int
	err := w.Row([]any{&ends, &cleared}, "SELECT ends, cleared FROM archive_stretch ORDER BY begins DESC LIMIT 1")
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	if uint64(ends) != p.From || ends > 0 && cleared == 0 {
		return fmt.Errorf("%w: the archive ends at entry %d", audit.ErrConflict, ends)
	}
	_, err = w.Exec(`INSERT INTO archive_stretch (begins, ends, entry, record, cleared, place, until, revision)
		VALUES (?, ?, ?, ?, 0, 0, 0, 0)`, int64(p.From), int64(p.To), int64(at.Index), p.Raw)
	if err != nil {
		return err
	}
	if _, err := w.Exec("INSERT INTO archive_key (begins, secret) VALUES (?, ?)", int64(p.From), noKey[:]); err != nil {
		return err
	}
	_, err = w.Exec("UPDATE ledger_head SET needs = ? WHERE id = 1 AND needs < ?", migration, migration)
	return err
}

func (w Writer) dropEntries(p archive.DropEntries) error {
	if _, err := w.Exec("DELETE FROM ledger_checkpoint WHERE size >= ? AND size < ?", int64(p.From), int64(p.To)); err != nil {
		return err
	}
	var entries []int64
	for index := p.From; index < p.To; index++ {
		if !slices.Contains(p.Except, index) {
			entries = append(entries, int64(index))
		}
	}
	return w.dropFromLedger(entries, nil)
}

// dropFromLedger deletes entries, and tiles of level 0. The database refuses unless their stretch is being cleared.
func (w Writer) dropFromLedger(entries, tiles []int64) error {
	if w.Postgres {
		_, err := w.Exec("SELECT ledger_drop_archived(?::bigint[], ?::bigint[])", entries, tiles)
		return err
	}
	if _, err := w.Exec("DELETE FROM ledger_leaf WHERE idx IN (SELECT value FROM json_each(?))", jsonList(entries)); err != nil {
		return err
	}
	_, err := w.Exec("DELETE FROM ledger_tile WHERE level = 0 AND n IN (SELECT value FROM json_each(?))", jsonList(tiles))
	return err
}

func jsonList(numbers []int64) string { return strings.ReplaceAll(fmt.Sprint(numbers), " ", ",") }

func (w Writer) dropUses(p archive.DropUses) error {
	if w.Postgres {
		var subjects, intents []int64
		for _, r := range p.Rows {
			subjects = append(subjects, r.Subject)
			intents = append(intents, int64(r.Intent))
		}
		_, err := w.Exec("DELETE FROM key_use WHERE (subject, intent) IN (SELECT * FROM unnest(?::bigint[], ?::bigint[]))",
			subjects, intents)
		return err
	}
	for _, r := range p.Rows {
		if _, err := w.Exec("DELETE FROM key_use WHERE subject = ? AND intent = ?", r.Subject, int64(r.Intent)); err != nil {
			return err
		}
	}
	return nil
}

func (w Writer) dropOrders(p archive.DropOrders) error {
	for _, id := range p.IDs {
		n, err := w.Exec("DELETE FROM acme_order WHERE id = ? AND status = 'valid'", id)
		if err != nil {
			return err
		}
		if n == 0 {
			continue
		}
		if err := w.DropAuthorizations(id, p.Before.UnixMicro()); err != nil {
			return err
		}
	}
	return nil
}

// cleared keeps tiles of level 0 until the one above them is full, because the tree's edge is computed from them. A tile with a
// recovery or a replacement stays for good: their warrants name the root before them, which each start checks.
func (w Writer) cleared(p archive.Cleared) error {
	if p.To%archive.Block == 0 {
		op := func(o audit.Op) []byte { return binary.BigEndian.AppendUint16(nil, uint16(o)) }
		var tiles []int64
		for first := int64(p.To) - archive.Block; first < int64(p.To); first += audit.TileWidth {
			var warrants int
			err := w.Row([]any{&warrants}, "SELECT count(*) FROM ledger_leaf WHERE idx >= ? AND idx < ? AND substr(leaf, 6, 2) IN (?, ?)",
				first, first+audit.TileWidth, op(audit.OpRecovery), op(audit.OpReplace))
			if err != nil {
				return err
			}
			if warrants == 0 {
				tiles = append(tiles, first/audit.TileWidth)
			}
		}
		if err := w.dropFromLedger(nil, tiles); err != nil {
			return err
		}
	}
	_, err := w.Exec("UPDATE archive_stretch SET cleared = 1 WHERE begins = ?", int64(p.From))
	return err
}

func (w Writer) dropCertificates(p archive.DropCertificates) error {
	for _, done := range p.Done {
		var issuer, serial, spki []byte
		err := w.Row([]any{&issuer, &serial, &spki}, `DELETE FROM certificate WHERE done = ?
			AND NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = certificate.issuer AND r.serial = certificate.serial)
			RETURNING issuer, serial, spki_hash`, int64(done))
		if errors.Is(err, audit.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		type statement struct {
			query string
			args  []any
		}
		statements := []statement{
			{"INSERT INTO archive_trace (hash, begins) VALUES (?, ?), (?, ?) ON CONFLICT DO NOTHING",
				[]any{traceOf(issuer, serial), int64(p.Stretch), traceOf(spki), keyTrace}},
			{"DELETE FROM serial WHERE issuer = ? AND serial = ?", []any{issuer, serial}},
			{"DELETE FROM ocsp_answer WHERE issuer = ? AND serial = ?", []any{issuer, serial}},
		}
		if w.TextIndex { // a table without content is told what to forget (sqlite.org/fts5.html, "The 'delete' Command")
			statements = append(statements, statement{`INSERT INTO inventory_text (inventory_text, rowid, text)
				SELECT 'delete', done, cn || ' ' || names FROM inventory WHERE done = ? AND done <= (SELECT text FROM inventory_mark)`,
				[]any{int64(done)}})
		}
		for _, s := range statements {
			if _, err := w.Exec(s.query, s.args...); err != nil {
				return err
			}
		}
		if err := w.Unlist(int64(done)); err != nil {
			return err
		}
	}
	return nil
}

// Missing returns why a certificate that has no row cannot be revoked: a refusal if it has left, or else audit.ErrNotFound.
func (w Writer) Missing(issuer [32]byte, serial []byte) error {
	var one int
	if err := w.Row([]any{&one}, "SELECT 1 FROM archive_trace WHERE hash = ? LIMIT 1", traceOf(issuer[:], serial)); err != nil {
		return err
	}
	return refusal.New(refusal.Invalid, "serial", "certificate %x has expired and is in the archive; no CRL would list it", serial)
}
