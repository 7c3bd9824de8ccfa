// Package keyusage has the SQL that counts the uses of keys: the index from a subject to the batches that list it, the sums by hour and by
// day, and the quotas. Signing and encryption share these tables, so this package knows neither.
package keyusage

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strconv"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "signing_count"},
			{Name: "key_action"},
		},
		Adopt:   adoptActions,
		Derived: []dbstore.Derived{{Table: "key_use", Rebuild: rebuildIndex}, {Table: "key_use_day", Rebuild: resetDays}},
		Writers: []dbstore.Writer{
			dbstore.WriteAt(indexUses).KeepsCache(),
			dbstore.Write(countUses).KeepsCache(),
			dbstore.Write(Spend).KeepsCache(),
			dbstore.Write(dropUses).KeepsCache(),
		},
	}
}

// Reader reads the index and the counts of uses.
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

// numberTable returns a table with the one column value, and the argument that fills it.
func numberTable(postgres bool, list []int64) (table string, arg any) {
	if postgres {
		return "unnest(?::bigint[]) AS x (value)", list
	}

	text := []byte{'['}
	for i, n := range list {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendInt(text, n, 10)
	}

	return "json_each(?)", string(append(text, ']'))
}

func indexUses(t *dbstore.Tx, p audit.IndexUses, at *audit.StoredLeaf) error {
	intent := int64(at.Index)
	numbers := p.IndexNumbers()
	insert := func(postgres bool) func() error {
		return func() error {
			table, subjects := numberTable(postgres, numbers)
			return t.Put("INSERT INTO key_use (subject, intent) SELECT value, CAST(? AS BIGINT) FROM "+table, intent, subjects)
		}
	}
	if err := t.WithShortcut(insert(false), insert(true)); err != nil {
		return err
	}

	counts := map[[2]string]int64{}
	for i := range p.List {
		counts[[2]string{p.List[i].Action, p.List[i].Requester}]++
	}

	for who, n := range counts {
		if err := t.Put("INSERT INTO key_action (key_spki, action) VALUES (?, ?) ON CONFLICT DO NOTHING", p.Key[:], who[0]); err != nil {
			return err
		}

		// In a rebuild, a sum that has stayed includes this intent already.
		if err := t.Put(`INSERT INTO key_use_hour (key_spki, hour, action, requester, n, first_intent, last_intent, last_at)
			VALUES (?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (key_spki, hour, action, requester) DO UPDATE
			SET n = key_use_hour.n + excluded.n, last_intent = excluded.last_intent, last_at = excluded.last_at
			WHERE key_use_hour.last_intent < excluded.last_intent`,
			p.Key[:], p.At.Unix()/3600, who[0], who[1], n, intent, intent, p.At.Unix()); err != nil {
			return err
		}
	}

	return nil
}

// adoptActions adds the uses that earlier versions have recorded. SQLite needs the WHERE to parse what follows it.
func adoptActions(t *dbstore.Tx) error {
	if t.KeepsProtected() {
		return nil
	}
	return t.Put(`INSERT INTO key_action (key_spki, action) SELECT DISTINCT key_spki, action FROM key_use_hour WHERE TRUE
		ON CONFLICT DO NOTHING`)
}

// IndexedUses implements [integrity.UseReader].
func (r *Reader) IndexedUses(ctx context.Context, intent uint64, subjects []int64) (n int, err error) {
	table, list := numberTable(r.db.Postgres(), subjects)
	err = r.db.QueryRow(ctx, "SELECT count(*) FROM key_use WHERE intent = ? AND subject IN (SELECT value FROM "+table+")",
		int64(intent), list).Scan(&n)
	return n, dbstore.MapError(err)
}

// IntentsOf returns the intents below an index that may list a subject, newest first.
func (r *Reader) IntentsOf(ctx context.Context, subject int64, below uint64, limit int) ([]uint64, error) {
	out, err := r.db.Numbers(ctx, "SELECT intent FROM key_use WHERE subject = ? AND intent < ? ORDER BY intent DESC LIMIT ?",
		subject, int64(below), limit)
	if err != nil {
		return nil, err
	}

	archived, err := r.db.Segments().Size(ctx)
	if err != nil {
		return nil, err
	}

	out = slices.DeleteFunc(out, func(intent uint64) bool { return intent < archived })
	for next := min(below, archived); next > 0 && len(out) < limit; {
		s, err := r.db.Segments().SegmentAt(ctx, next-1)
		if err != nil {
			return nil, err
		}
		found, err := r.db.Archive().IntentsOf(ctx, s.Record, subject)
		if err != nil {
			return nil, err
		}

		for _, intent := range slices.Backward(found) {
			if intent < below && len(out) < limit {
				out = append(out, intent)
			}
		}

		next = s.From
	}

	return out, nil
}

func dropUses(t *dbstore.Tx, p archive.DropUses) error {
	oneByOne := func() error {
		for _, r := range p.Rows {
			if _, err := t.Exec("DELETE FROM key_use WHERE subject = ? AND intent = ?", r.Subject, int64(r.Intent)); err != nil {
				return err
			}
		}
		return nil
	}

	return t.WithShortcut(oneByOne, func() error {
		var subjects, intents []int64
		for _, r := range p.Rows {
			subjects = append(subjects, r.Subject)
			intents = append(intents, int64(r.Intent))
		}
		_, err := t.Exec("DELETE FROM key_use WHERE (subject, intent) IN (SELECT * FROM unnest(?::bigint[], ?::bigint[]))",
			subjects, intents)
		return err
	})
}

// Closing returns the entry that closes an intent. Errors: audit.ErrNotFound.
func (r *Reader) Closing(ctx context.Context, intent uint64) (index uint64, err error) {
	err = r.db.QueryRow(ctx, "SELECT idx FROM ledger_leaf WHERE idx > ? AND closes = ? ORDER BY idx LIMIT 1",
		int64(intent), int64(intent)).Scan(&index)
	if errors.Is(err, sql.ErrNoRows) {
		return r.db.Segments().Closing(ctx, intent)
	}
	return index, dbstore.MapError(err)
}
