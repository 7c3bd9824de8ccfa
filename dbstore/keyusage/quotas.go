package keyusage

import (
	"context"
	"math"
	"slices"
	"time"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/hsmstore/batching"
)

// forever is the hour that counts a key's whole lifetime.
const forever = -1

// Spend counts uses in their hour and in the lifetime of the key, or returns audit.ErrConflict.
func Spend(t *dbstore.Tx, p batching.Spend) error {
	if p.PerHour > 0 && p.Uses > p.PerHour || p.Total > 0 && p.Uses > p.Total {
		return audit.ErrConflict
	}

	bound := func(limit uint64) int64 {
		if limit == 0 {
			return math.MaxInt64
		}
		return int64(min(limit, math.MaxInt64))
	}

	hour, n := p.At.Unix()/3600, int64(p.Uses)

	// Nearly always both rows exist and have room.
	changed, err := t.Exec(`UPDATE signing_count SET n = n + ? WHERE key_spki = ? AND (hour = ? AND n <= ? OR hour = -1 AND n <= ?)`,
		n, p.Counter[:], hour, bound(p.PerHour)-n, bound(p.Total)-n)
	if err != nil {
		return err
	}
	if changed == 2 {
		return nil
	}

	added, err := t.Exec("INSERT INTO signing_count (key_spki, hour, n) VALUES (?, ?, ?), (?, ?, ?) ON CONFLICT DO NOTHING",
		p.Counter[:], hour, n, p.Counter[:], forever, n)
	if err != nil {
		return err
	}
	if changed+added != 2 {
		return audit.ErrConflict
	}

	// The previous hour is kept: a request that came at its end, or to a node whose clock is behind, still counts there.
	_, err = t.Exec("DELETE FROM signing_count WHERE key_spki = ? AND hour >= 0 AND hour < ?", p.Counter[:], hour-1)
	return err
}

// QuotasUsed returns what has been counted in the hour of a time, and in all, by counter.
func (r *Reader) QuotasUsed(ctx context.Context, counters [][32]byte, at time.Time) (map[[32]byte]batching.Used, error) {
	out := map[[32]byte]batching.Used{}
	for some := range slices.Chunk(counters, 500) {
		var hashes [][]byte
		for _, c := range some {
			hashes = append(hashes, c[:])
		}

		var rows []struct {
			Counter       []byte
			InHour, InAll uint64
		}
		const used = `SELECT c.key_spki AS counter, coalesce(h.n, 0) AS in_hour, c.n AS in_all
			FROM signing_count c LEFT JOIN signing_count h ON h.key_spki = c.key_spki AND h.hour = ?
			WHERE c.key_spki IN ? AND c.hour = ?`
		err := r.db.Protected().Read(ctx, func(counts *dbstore.DB, _ uint64) error {
			return dbstore.MapError(counts.ORM(ctx).Raw(used, at.Unix()/3600, hashes, forever).Scan(&rows).Error)
		})
		if err != nil {
			return nil, err
		}

		for _, row := range rows {
			out[column.Hash32(row.Counter)] = batching.Used{InHour: row.InHour, InAll: row.InAll}
		}
	}

	return out, nil
}
