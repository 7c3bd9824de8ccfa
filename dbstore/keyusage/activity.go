package keyusage

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"chancery/audit/activity"
	"chancery/dbstore"
)

func countUses(t *dbstore.Tx, p activity.Put) error {
	if err := t.Swap("UPDATE key_use_mark SET counted = ? WHERE id = 1 AND counted = ?", int64(p.To), int64(p.From)); err != nil {
		return err
	}

	for _, c := range p.Counts {
		if err := t.Put(`INSERT INTO key_use_day (key_spki, day, requester, action, n, first_at, last_at) VALUES (?, ?, ?, ?, ?, ?, ?)
			ON CONFLICT (key_spki, day, requester, action) DO UPDATE SET n = key_use_day.n + excluded.n,
			first_at = CASE WHEN excluded.first_at < key_use_day.first_at THEN excluded.first_at ELSE key_use_day.first_at END,
			last_at = CASE WHEN excluded.last_at > key_use_day.last_at THEN excluded.last_at ELSE key_use_day.last_at END`,
			c.Key[:], int64(c.Day), c.Requester, c.Action, int64(c.Count), c.First.Unix(), c.Last.Unix()); err != nil {
			return err
		}
	}

	return nil
}

// Counted implements [activity.Storage].
func (r *Reader) Counted(ctx context.Context) (counted uint64, err error) {
	err = r.db.QueryRow(ctx, "SELECT counted FROM key_use_mark WHERE id = 1").Scan(&counted)
	return counted, dbstore.MapError(err)
}

// Activity implements [activity.Storage]. It is one statement, so that its three parts see the same rows.
func (r *Reader) Activity(
	ctx context.Context, keys [][32]byte, p activity.Period,
) (uses []activity.Use, days map[activity.Day]uint64, counted uint64, err error) {
	const ofUses, ofDays = 0, 1
	var args []any
	for _, key := range keys {
		args = append(args, key[:])
	}

	args = append(args, int64(p.From), int64(p.To))
	selected := " FROM key_use_day WHERE key_spki IN (?" + strings.Repeat(", ?", len(keys)-1) + ") AND day >= ? AND day <= ? "
	days = map[activity.Day]uint64{}
	err = r.db.Each(ctx, func(rows *sql.Rows) error {
		var u activity.Use
		var part, first, last int64
		if err := rows.Scan(&part, &u.Requester, &u.Action, &u.Count, &first, &last); err != nil {
			return err
		}

		switch part {
		case ofUses:
			u.First = time.Unix(first, 0).UTC()
			u.Last = time.Unix(last, 0).UTC()
			uses = append(uses, u)
		case ofDays:
			days[activity.Day(first)] += u.Count
		default:
			counted = u.Count
		}

		return nil
	}, "SELECT 0, requester, action, CAST(sum(n) AS BIGINT), min(first_at), max(last_at)"+selected+"GROUP BY requester, action "+
		"UNION ALL SELECT 1, '', '', CAST(sum(n) AS BIGINT), day, 0"+selected+"GROUP BY key_spki, day "+
		"UNION ALL SELECT 2, '', '', counted, 0, 0 FROM key_use_mark", append(args, args...)...)

	return uses, days, counted, err
}

// Totals implements [activity.Storage]. It is one statement, so that the sums and the mark agree.
func (r *Reader) Totals(ctx context.Context, p activity.Period) (totals []activity.Count, counted uint64, err error) {
	err = r.db.Each(ctx, func(rows *sql.Rows) error {
		var c activity.Count
		if err := rows.Scan(&c.Day, &c.Action, &c.Count); err != nil {
			return err
		}

		if isMark := c.Action == ""; isMark {
			counted = c.Count
		} else {
			totals = append(totals, c)
		}
		return nil
	}, "SELECT day, action, CAST(sum(n) AS BIGINT) FROM key_use_day WHERE day >= ? AND day <= ? GROUP BY day, action "+
		"UNION ALL SELECT 0, '', counted FROM key_use_mark", int64(p.From), int64(p.To))

	return totals, counted, err
}

// LastUse implements [activity.Storage].
func (r *Reader) LastUse(ctx context.Context, key [32]byte) (time.Time, error) {
	var last sql.NullInt64
	err := r.db.QueryRow(ctx,
		"SELECT max(last_at) FROM key_use_day WHERE key_spki = ? AND day = (SELECT max(day) FROM key_use_day WHERE key_spki = ?)",
		key[:], key[:]).Scan(&last)
	if !last.Valid {
		return time.Time{}, dbstore.MapError(err)
	}
	return time.Unix(last.Int64, 0).UTC(), nil
}
