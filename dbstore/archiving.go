package dbstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/audit/archive"
)

func claimArchiving(t *Tx, p archive.Claim) error {
	// A claim that expires later than a new claim is from a clock that ran ahead.
	return t.CAS("UPDATE archive_claim SET node = ?, until = ? WHERE id = 1 AND (node = ? OR until < ? OR until > ?)",
		p.Node, p.Until.Unix(), p.Node, p.Now.Unix(), p.Until.Add(p.Until.Sub(p.Now)).Unix())
}

func putSegment(t *Tx, p archive.Put, at *audit.StoredLeaf) error {
	var ends int64
	var cleared int
	err := t.Row([]any{&ends, &cleared}, "SELECT ends, cleared FROM archive_stretch ORDER BY begins DESC LIMIT 1")
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	if uint64(ends) != p.From || ends > 0 && cleared == 0 {
		return fmt.Errorf("%w: the archive ends at entry %d", audit.ErrConflict, ends)
	}

	row := segmentRow{begins: int64(p.From), ends: int64(p.To), entry: int64(at.Index), record: p.Raw}
	_, err = t.Exec(`INSERT INTO archive_stretch (begins, ends, entry, record, tag, cleared, place, until, revision)
		VALUES (?, ?, ?, ?, ?, 0, 0, 0, 0)`, row.begins, row.ends, row.entry, row.record, row.tagUnder(t.RowKey()))
	if err != nil {
		return err
	}

	_, err = t.Exec("INSERT INTO archive_key (begins, secret) VALUES (?, ?)", int64(p.From), noKey[:])
	return err
}

func dropEntries(t *Tx, p archive.DropEntries) error {
	if _, err := t.Exec("DELETE FROM ledger_checkpoint WHERE size >= ? AND size < ?", int64(p.From), int64(p.To)); err != nil {
		return err
	}
	var entries []int64
	for index := p.From; index < p.To; index++ {
		if !slices.Contains(p.Except, index) {
			entries = append(entries, int64(index))
		}
	}
	return dropFromLedger(t, entries, nil)
}

// dropFromLedger deletes entries, and tiles of level 0. The database refuses unless their archive segment is being cleared.
func dropFromLedger(t *Tx, entries, tiles []int64) error {
	portable := func() error {
		if err := t.Put("DELETE FROM ledger_leaf WHERE idx IN (SELECT value FROM json_each(?))", jsonList(entries)); err != nil {
			return err
		}
		return t.Put("DELETE FROM ledger_tile WHERE level = 0 AND n IN (SELECT value FROM json_each(?))", jsonList(tiles))
	}

	return t.WithShortcut(portable, func() error {
		_, err := t.Exec("SELECT ledger_drop_archived(?::bigint[], ?::bigint[])", entries, tiles)
		return err
	})
}

func jsonList(numbers []int64) string { return strings.ReplaceAll(fmt.Sprint(numbers), " ", ",") }

// cleared keeps tiles of level 0 until the tile above them is full, because the tree's edge is computed from them. A tile with a recovery
// or a replacement stays for good: their signed approvals name the root before them, which each start checks.
func cleared(t *Tx, p archive.Cleared) error {
	if p.To%archive.Block == 0 {
		op := func(o audit.Op) []byte { return binary.BigEndian.AppendUint16(nil, uint16(o)) }
		var tiles []int64
		for first := int64(p.To) - archive.Block; first < int64(p.To); first += audit.TileWidth {
			var signedApprovals int
			err := t.Row([]any{&signedApprovals},
				"SELECT count(*) FROM ledger_leaf WHERE idx >= ? AND idx < ? AND substr(leaf, 6, 2) IN (?, ?)",
				first, first+audit.TileWidth, op(audit.OpRecovery), op(audit.OpReplace))
			if err != nil {
				return err
			}
			if signedApprovals == 0 {
				tiles = append(tiles, first/audit.TileWidth)
			}
		}

		if err := dropFromLedger(t, nil, tiles); err != nil {
			return err
		}
	}

	_, err := t.Exec("UPDATE archive_stretch SET cleared = 1 WHERE begins = ?", int64(p.From))
	return err
}
