package activity

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"
)

// Report is the activity of a key in a period.
type Report struct {
	Period
	Total uint64     `json:"total"`
	Uses  []Use      `json:"uses"` // the most frequent first
	Days  []DayCount `json:"days"` // the days that had any uses, oldest first
	// Uncounted is how many of the newest entries of the audit log are left out, as after an upgrade.
	Uncounted uint64 `json:"uncounted_entries,omitzero"`
}

// DayCount is the uses of one day.
type DayCount struct {
	Day   Day    `json:"day"`
	Count uint64 `json:"count"`
}

// countRecent counts the entries that the rows do not cover yet. If they are too many to read for one report, it returns only
// their number, as uncounted.
func (c *Counter) countRecent(
	ctx context.Context, counted uint64, wanted func([32]byte) bool,
) (counts []Count, uncounted uint64, err error) {
	size := c.Size()
	if size > counted+stepEntries {
		return nil, size - counted, nil
	}
	counts, err = c.countEntries(ctx, counted, size, wanted)
	return counts, 0, err
}

// Report sums the uses of the versions of a key, each named by the SHA-256 of its SPKI.
func (c *Counter) Report(ctx context.Context, keys [][32]byte, p Period) (Report, error) {
	stored, days, counted, err := c.Storage.Activity(ctx, keys, p)
	if err != nil {
		return Report{}, err
	}
	recent, uncounted, err := c.countRecent(ctx, counted, func(key [32]byte) bool { return slices.Contains(keys, key) })
	if err != nil {
		return Report{}, err
	}

	for _, count := range recent {
		if p.From <= count.Day && count.Day <= p.To {
			stored = append(stored, count.Use)
			days[count.Day] += count.Count
		}
	}

	r := Report{Period: p, Uses: sum(stored, func(u Use) string { return u.Action }), Days: []DayCount{}, Uncounted: uncounted}
	for _, day := range slices.Sorted(maps.Keys(days)) {
		r.Days = append(r.Days, DayCount{day, days[day]})
		r.Total += days[day]
	}

	return r, nil
}

// ByRequester sums the uses of each requester over all actions.
func (r Report) ByRequester() []Use { return sum(r.Uses, func(Use) string { return "" }) }

// sum adds up the uses that have the same requester, and for which action returns the same. The most frequent come first.
func sum(uses []Use, action func(Use) string) []Use {
	sums := map[[2]string]Use{}
	for _, u := range uses {
		u.Action = action(u)
		id := [2]string{u.Requester, u.Action}
		sums[id] = sums[id].plus(u)
	}

	out := slices.AppendSeq([]Use{}, maps.Values(sums))
	slices.SortFunc(out, func(a, b Use) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Requester, b.Requester), cmp.Compare(a.Action, b.Action))
	})
	return out
}

// LastUses returns when keys were last used; zero: never.
func (c *Counter) LastUses(ctx context.Context, keys [][32]byte) (map[[32]byte]time.Time, error) {
	counted, err := c.Storage.Counted(ctx)
	if err != nil {
		return nil, err
	}

	out := map[[32]byte]time.Time{}
	for _, key := range keys {
		if out[key], err = c.Storage.LastUse(ctx, key); err != nil {
			return nil, err
		}
	}

	recent, _, err := c.countRecent(ctx, counted, func(key [32]byte) bool { _, asked := out[key]; return asked })
	if err != nil {
		return nil, err
	}

	for _, count := range recent {
		if count.Last.After(out[count.Key]) {
			out[count.Key] = count.Last
		}
	}

	return out, nil
}

// Totals sums the uses of all keys in a period, and the failures, by action and day. uncounted is as in a [Report].
func (c *Counter) Totals(ctx context.Context, p Period) (totals map[string]map[Day]uint64, uncounted uint64, err error) {
	stored, counted, err := c.Storage.Totals(ctx, p)
	if err != nil {
		return nil, 0, err
	}
	recent, uncounted, err := c.countRecent(ctx, counted, func([32]byte) bool { return true })
	if err != nil {
		return nil, 0, err
	}

	totals = map[string]map[Day]uint64{}
	for _, count := range append(stored, recent...) {
		if count.Day < p.From || count.Day > p.To {
			continue
		}
		if totals[count.Action] == nil {
			totals[count.Action] = map[Day]uint64{}
		}
		totals[count.Action][count.Day] += count.Count
	}
	return totals, uncounted, nil
}
