package inventory

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"math/bits"
	"slices"
	"strings"
	"time"

	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/dbstore"
)

// inList returns "(?, ?, …)" with values, of which there is at least one. The last is repeated up to a power of two, so that
// there are few different statements.
func inList[T any](values []T) condition {
	args := make([]any, 1<<bits.Len(uint(len(values)-1)))
	for i := range args {
		args[i] = values[min(i, len(values)-1)]
	}
	return condition{sql: "(?" + strings.Repeat(", ?", len(args)-1) + ")", args: args}
}

// Count implements [catalog.Storage].
func (s *Reader) Count(ctx context.Context, q ca.Query) (n catalog.Count, err error) {
	leave, err := dbstore.TakeSearchSlot(ctx)
	if err != nil {
		return n, err
	}
	defer leave()

	if q.IsUnfiltered() { // the table expiry counts all that are not revoked
		err = s.db.QueryRow(ctx, `SELECT (SELECT CAST(coalesce(sum(number), 0) AS BIGINT) FROM expiry)
			+ (SELECT count(*) FROM inventory WHERE revoked IS NOT NULL)`).Scan(&n.Number)
		return n, dbstore.MapError(err)
	}

	p, err := s.plan(ctx, &q)
	if err != nil || p.never {
		return n, err
	}

	over := time.Now().Add(s.index.steps.Time)
	if p.unrenewed && len(q.Terms) == 1 { // their index is shorter than any other list
		found, next, err := s.walkExpiry(ctx, p, catalog.EndsFirst, 0, catalog.MaxSorted)
		if err != nil || next == 0 || len(found) == catalog.MaxSorted {
			return catalog.Count{Number: len(found), More: next != 0}, err
		}
	}

	found, below, err := s.places(ctx, p, 0, catalog.MaxSorted, over)
	if err != nil {
		return n, err
	}

	n = catalog.Count{Number: len(found), More: below != 0}
	if n.More && asksForAllValid(q) {
		return s.countValid(ctx, q.At, n)
	}
	return n, nil
}

func asksForAllValid(q ca.Query) bool {
	if len(q.Terms) != 1 || q.Within != nil || q.Devices != nil {
		return false
	}
	t := q.Terms[0]
	return !t.Not && t.Key == certsearch.ByState && t.Text == string(certsearch.Good)
}

// countValid adds up the daily totals, as the overview does for the figure that leads to this search. If they are not exact, it returns
// the count that the search has reached.
func (s *Reader) countValid(ctx context.Context, now time.Time, searched catalog.Count) (n catalog.Count, err error) {
	days, err := s.wholeDays(ctx, now, time.Unix(noEnd, 0))
	if err != nil || !isExactFrom(days, now) {
		return searched, err
	}

	days, err = s.withoutEndedBefore(ctx, days, now)
	if err != nil {
		return searched, err
	}

	for _, day := range days {
		n.Number += day.Certificates
	}
	return n, nil
}

// Sorted implements [catalog.Storage].
func (s *Reader) Sorted(ctx context.Context, q ca.Query, o catalog.Order) ([]ca.StoredCertificate, int64, error) {
	leave, err := dbstore.TakeSearchSlot(ctx)
	if err != nil {
		return nil, 0, err
	}
	defer leave()

	p, err := s.plan(ctx, &q)
	if err != nil || p.never {
		return nil, 0, err
	}
	hits, next, err := s.sortedPlaces(ctx, p, o, q.Before, q.Limit)
	if err != nil || len(hits) == 0 {
		return nil, next, err
	}

	out, err := s.readResults(ctx, slices.SortedFunc(slices.Values(hits), func(a, b int64) int { return cmp.Compare(b, a) }))
	slices.SortFunc(out, func(a, b ca.StoredCertificate) int { return slices.Index(hits, a.Place) - slices.Index(hits, b.Place) })
	return out, next, err
}

// sortedPlaces follows the index of expiry times, which fills a page if results are common. If they are few, it finds them all
// and sorts them. If they are neither, it follows the index until the time is up.
func (s *Reader) sortedPlaces(
	ctx context.Context, p *plan, o catalog.Order, after int64, limit int,
) (hits []int64, next int64, err error) {
	over := time.Now().Add(s.index.steps.Time)
	if o != catalog.ByName {
		if hits, next, err = s.walkExpiry(ctx, p, o, after, limit); err != nil || next == 0 || len(hits) == limit {
			return hits, next, err
		}
	} else {
		// the search cannot continue on the next page, and must not fail because the server is busy
		over = over.Add(10 * s.index.steps.Time)
	}

	all, below, err := s.places(ctx, p, 0, catalog.MaxSorted+1, over)
	switch {
	case err != nil || below == 0 && len(all) == 0:
		return nil, 0, err
	case below == 0:
		return s.sortFew(ctx, all, o, after, limit)
	case o == catalog.ByName:
		return nil, 0, catalog.ErrTooMany
	}

	for err == nil && next != 0 && len(hits) < limit && time.Now().Before(over) {
		var found []int64
		found, next, err = s.walkExpiry(ctx, p, o, next, limit-len(hits))
		hits = append(hits, found...)
	}

	return hits, next, err
}

// ordering returns the ORDER BY clause of an order, and the condition for the rows that follow a position in it.
func ordering(o catalog.Order, after int64) (orderBy string, follows condition) {
	key, direction, comparison := "not_after", "", ">"
	switch o {
	case catalog.EndsLast:
		direction, comparison = " DESC", "<"
	case catalog.ByName:
		key = "names || ' ' || cn"
	}

	follows.sql = "1 = 1"
	if after != 0 {
		follows = condition{
			sql:  "(" + key + ", done) " + comparison + " (SELECT " + key + ", done FROM inventory WHERE done = ?)",
			args: []any{after},
		}
	}

	return " ORDER BY " + key + direction + ", done" + direction, follows
}

func (s *Reader) sortFew(ctx context.Context, all []int64, o catalog.Order, after int64, limit int) ([]int64, int64, error) {
	orderBy, follows := ordering(o, after)
	in := inList(all)
	hits, err := s.numbers(ctx, "SELECT done FROM inventory WHERE done IN "+in.sql+" AND "+follows.sql+orderBy+" LIMIT ?",
		slices.Concat(in.args, follows.args, []any{limit + 1})...)
	if len(hits) <= limit {
		return hits, 0, err
	}
	return hits[:limit], hits[limit-1], err
}

// walkExpiry examines a bounded number of rows in the order of expiry. next is where to continue, 0 at the end.
func (s *Reader) walkExpiry(
	ctx context.Context, p *plan, o catalog.Order, after int64, limit int,
) (hits []int64, next int64, err error) {
	from, until := p.from, p.until
	if after != 0 { // so that the index is entered at the position
		end, err := s.numbers(ctx, "SELECT not_after FROM inventory WHERE done = ?", after)
		if err != nil || len(end) == 0 {
			return nil, 0, err
		}
		if o == catalog.EndsLast {
			until = min(until, end[0]+1)
		} else {
			from = max(from, end[0])
		}
	}

	orderBy, follows := ordering(o, after)
	matches, args := p.clause()
	seen, maxSeen, full := 0, 2*s.index.steps.First, errors.New("the page is full")
	err = s.db.Each(ctx, func(r *sql.Rows) error {
		var place, hit int64
		if err := r.Scan(&place, &hit); err != nil {
			return err
		}
		if hit == 1 && len(hits) == limit {
			return full
		}

		seen++
		next = place
		if hit == 1 {
			hits = append(hits, place)
		}

		return nil
	}, "SELECT done, CASE WHEN "+matches+" THEN 1 ELSE 0 END FROM inventory i WHERE "+p.expiryIndex()+
		"not_after >= ? AND not_after < ? AND "+follows.sql+orderBy+" LIMIT ?",
		slices.Concat(args, []any{from, until}, follows.args, []any{maxSeen})...)
	if errors.Is(err, full) {
		return hits, next, nil
	}

	if seen < maxSeen {
		next = 0
	}

	return hits, next, err
}
