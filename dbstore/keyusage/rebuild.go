package keyusage

import (
	"context"
	"errors"

	"chancery/audit"
	"chancery/dbstore"
)

// rebuildIndex writes key_use and key_use_hour again. The sums of the hours that begin in the archive stay.
func rebuildIndex(ctx context.Context, t *dbstore.Tx, db *dbstore.DB) error {
	archived, err := db.Segments().Size(ctx)
	if err != nil {
		return err
	}

	if err := t.Put("DELETE FROM key_use"); err != nil {
		return err
	}
	if err := t.Put("DELETE FROM key_use_hour WHERE first_intent >= ?", int64(archived)); err != nil {
		return err
	}

	return t.EachEntry(ctx, archived, func(at *audit.StoredLeaf, entry audit.Leaf) error {
		indexed := entry.Kind == audit.KindIntent && entry.Op.ListsUses() && entry.Op.Confidential()
		if !indexed {
			return nil
		}

		uses, err := entry.Uses()
		if err != nil {
			return errors.Join(audit.ErrTampered, err)
		}
		return indexUses(t, audit.IndexUses{Uses: uses, At: entry.Time}, at)
	})
}

// resetDays has the server count the uses again from entry 0. Once entries are archived, the counts stay, because the archive may be lost.
func resetDays(ctx context.Context, t *dbstore.Tx, db *dbstore.DB) error {
	archived, err := db.Segments().Size(ctx)
	if err != nil {
		return err
	}
	if archived > 0 {
		return nil
	}
	return t.PutAll("DELETE FROM key_use_day", "DELETE FROM key_use_mark", "INSERT INTO key_use_mark (id, counted) VALUES (1, 0)")
}
