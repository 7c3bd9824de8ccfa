package dbstore

import (
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"chancery/audit"
	"chancery/dbstore/tenants"
	"chancery/hsmstore/gather"
)

// UseReader reads the index and the hourly counts of batched uses.
type UseReader struct {
	tenants.Reader
	s *Store
}

// Uses returns the reader of batched uses.
func (s *Store) Uses() UseReader { return UseReader{Reader: tenants.Reader{Each: s.each}, s: s} }

// numbers returns a table with the one column value, and the argument that fills it.
func (r UseReader) numbers(list []int64) (table string, arg any) {
	if r.s.name == "postgres" {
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

func indexUses(t *tx, p audit.IndexUses, intent int64) error {
	table, subjects := t.s.Uses().numbers(p.IndexNumbers())
	if _, err := t.exec("INSERT INTO key_use (subject, intent) SELECT value, CAST(? AS BIGINT) FROM "+table, intent, subjects); err != nil {
		return err
	}
	counts := map[[2]string]int64{}
	for i := range p.List {
		counts[[2]string{p.List[i].Action, p.List[i].Requester}]++
	}
	for who, n := range counts {
		if _, err := t.exec(`INSERT INTO key_use_hour (key_spki, hour, action, requester, n, first_intent, last_intent, last_at)
			VALUES (?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (key_spki, hour, action, requester) DO UPDATE
			SET n = key_use_hour.n + excluded.n, last_intent = excluded.last_intent, last_at = excluded.last_at`,
			p.Key[:], p.At.Unix()/3600, who[0], who[1], n, intent, intent, p.At.Unix()); err != nil {
			return err
		}
	}
	return countTenantUses(t, p)
}

// forever is the hour that counts a key's whole life.
const forever = -1

// spend counts uses in their hour and in the life of the key, or returns audit.ErrConflict.
func spend(t *tx, p gather.Spend) error {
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
	changed, err := t.exec(`UPDATE signing_count SET n = n + ? WHERE key_spki = ? AND (hour = ? AND n <= ? OR hour = -1 AND n <= ?)`,
		n, p.Counter[:], hour, bound(p.PerHour)-n, bound(p.Total)-n)
	if err != nil || changed == 2 {
		return err
	}
	added, err := t.exec("INSERT INTO signing_count (key_spki, hour, n) VALUES (?, ?, ?), (?, ?, ?) ON CONFLICT DO NOTHING",
		p.Counter[:], hour, n, p.Counter[:], forever, n)
	if err != nil {
		return err
	}
	if changed+added != 2 {
		return audit.ErrConflict
	}
	// The previous hour is kept: a request that came at its end, or to a node whose clock is behind, still counts there.
	_, err = t.exec("DELETE FROM signing_count WHERE key_spki = ? AND hour >= 0 AND hour < ?", p.Counter[:], hour-1)
	return err
}

// QuotasUsed returns what has been counted in the hour of a time, and in all, by counter.
func (s *CAReader) QuotasUsed(ctx context.Context, counters [][32]byte, at time.Time) (map[[32]byte]gather.Used, error) {
	out := map[[32]byte]gather.Used{}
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
		if err := s.ro.WithContext(ctx).Raw(used, at.Unix()/3600, hashes, forever).Scan(&rows).Error; err != nil {
			return nil, mapError(err)
		}
		for _, r := range rows {
			out[hash32(r.Counter)] = gather.Used{InHour: r.InHour, InAll: r.InAll}
		}
	}
	return out, nil
}

// IndexedUses implements [verify.UseReader].
func (r UseReader) IndexedUses(ctx context.Context, intent uint64, subjects []int64) (n int, err error) {
	table, list := r.numbers(subjects)
	err = r.s.rodb.QueryRowContext(ctx, "SELECT count(*) FROM key_use WHERE intent = ? AND subject IN (SELECT value FROM "+table+")",
		int64(intent), list).Scan(&n)
	return n, mapError(err)
}
