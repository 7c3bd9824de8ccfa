package inventory

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
)

// A search never examines more than it can in a few tens of milliseconds, whatever terms are combined. It works like this:
//
//  1. The newest rows are scanned directly, which fills the page if matches are common.
//  2. Otherwise some term is rare. Each that has an index lists some of its certificates; if one has few, only these are
//     examined.
//  3. If all terms are common and only their combination is rare, the rows below the newest that can satisfy each of them are
//     examined.
//
// A search that exceeds searchTime stops there, and the page says where to continue.
const searchTime = 20 * time.Millisecond

// Steps say how many rows a search examines, and for how long.
type Steps struct {
	First  int // in step 1
	Few    int // in step 2
	AtOnce int // of them in one statement
	Round  int // in a round of step 3

	// Time is how long a search may take. Even with none, each page advances.
	Time time.Duration

	// SegmentBits are how many lower bits of done a segment of inventory_part has. The stored rows depend on it.
	SegmentBits int
}

// condition is a part of a statement, with its values.
type condition struct {
	sql  string
	args []any
	more bool // of a list: there are others below its last
}

// plan is a search in SQL.
type plan struct {
	where       []condition // conditions on inventory i that every result meets
	words       [][]string  // substrings of names, each in several forms, of which a result contains one
	lists       []condition // each selects the done index of all certificates that may match one term
	from, until int64       // results expire in [from, until), in seconds
	unrenewed   bool        // all results are in the index inventory_lapsed
	exhaustive  bool        // see [ca.Query.Exhaustive]
	never       bool        // nothing can be found
}

func (p *plan) clause() (string, []any) {
	text, args := []string{"1 = 1"}, []any(nil)
	for _, c := range p.where {
		text = append(text, "("+c.sql+")")
		args = append(args, c.args...)
	}
	return strings.Join(text, " AND "), args
}

// Certificates implements [ca.InventoryRows].
func (s *Reader) Certificates(ctx context.Context, q ca.Query) (out []ca.StoredCertificate, next int64, err error) {
	leave, err := dbstore.TakeSearchSlot(ctx)
	if err != nil {
		return nil, 0, err
	}
	defer leave()

	over := time.Now().Add(s.index.steps.Time)
	p, err := s.plan(ctx, &q)
	if err != nil || p.never {
		return nil, 0, err
	}

	hits, before, err := s.places(ctx, p, q.Before, q.Limit, over)
	if err != nil || len(hits) == 0 {
		return nil, before, err
	}

	out, err = s.readResults(ctx, hits)
	if err == nil && p.exhaustive && len(out) < len(hits) { // the row of a certificate is not authentic
		return nil, 0, ca.ErrIncomplete
	}
	return out, before, err
}

// places finds the positions of results, newest first. below is where to continue, 0 at the end.
func (s *Reader) places(
	ctx context.Context, p *plan, before int64, limit int, over time.Time,
) (hits []int64, below int64, err error) {
	hits, below, err = s.scanBelow(ctx, p, column.UpTo(before), s.index.steps.First, limit)
	if err != nil || len(hits) == limit || below == 0 {
		return hits, below, err
	}
	rest, below, err := s.searchRare(ctx, p, below, limit-len(hits), over)
	return append(hits, rest...), below, err
}

// searchRare does steps 2 and 3. below is where to continue, 0 at the end.
func (s *Reader) searchRare(
	ctx context.Context, p *plan, before int64, limit int, over time.Time,
) (hits []int64, below int64, err error) {
	if hits, before, err = s.addTrigramLists(ctx, p, before, limit); err != nil || len(hits) == limit {
		return hits, before, err
	}

	list, few, err := s.shortestList(ctx, p, before)
	if err != nil || few && len(list) == 0 {
		return hits, 0, err
	}
	if few {
		found, below, err := s.scanList(ctx, p, list, limit-len(hits), over)
		return append(hits, found...), below, err
	}

	for first := true; before != 0 && len(hits) < limit && (first || time.Now().Before(over)); first = false {
		if before, err = s.upperBound(ctx, p, before); err != nil || before == 0 {
			return hits, 0, err
		}
		var found []int64
		if found, before, err = s.scanBelow(ctx, p, before, s.index.steps.Round, limit-len(hits)); err != nil {
			return nil, 0, err
		}
		hits = append(hits, found...)
	}

	return hits, before, nil
}

// numbers reads a column of numbers.
func (s *Reader) numbers(ctx context.Context, query string, args ...any) (out []int64, err error) {
	err = s.db.Each(ctx, func(r *sql.Rows) error {
		var n int64
		err := r.Scan(&n)
		out = append(out, n)
		return err
	}, query, args...)
	return out, err
}

// scanBelow examines some rows below before, newest first. below is where to continue, 0 at the end.
func (s *Reader) scanBelow(ctx context.Context, p *plan, before int64, rows, limit int) (found []int64, below int64, err error) {
	last := int64(math.MinInt64)
	err = s.db.QueryRow(ctx, "SELECT done FROM inventory WHERE done < ? ORDER BY done DESC LIMIT 1 OFFSET ?", before, rows-1).
		Scan(&last)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return nil, 0, dbstore.MapError(err)
	}
	if found, below, err = s.scanRange(ctx, p, before, last, limit); below == math.MinInt64 {
		below = 0
	}
	return found, below, err
}

// scanRange examines the rows from last to before, newest first. below is where to continue.
func (s *Reader) scanRange(ctx context.Context, p *plan, before, last int64, limit int) (found []int64, below int64, err error) {
	where, args := p.clause()
	found, err = s.numbers(ctx,
		"SELECT i.done FROM inventory i WHERE i.done < ? AND i.done >= ? AND "+where+" ORDER BY i.done DESC LIMIT ?",
		slices.Concat([]any{before, last}, args, []any{limit})...)
	if len(found) == limit {
		last = found[limit-1]
	}
	return found, last, err
}

// shortestList returns the positions below before of the shortest list, newest first, if a list has few positions. Each list is read once,
// unordered and as a single value: FTS5 is slow backwards, and so is passing thousands of rows through the driver.
func (s *Reader) shortestList(ctx context.Context, p *plan, before int64) (list []int64, few bool, err error) {
	least, shortest, lists := s.index.steps.Few+1, "", p.lists
	if p.limited() {
		lists = append(slices.Clone(lists), where(p.expiryIndex()+"not_after >= ? AND not_after < ?", p.from, p.until))
	}

	for _, l := range lists {
		if l.more || least == 0 {
			continue
		}

		var n int
		var positions sql.NullString
		if err := s.db.QueryRow(ctx,
			"SELECT count(*), string_agg(CAST(done AS TEXT), ' ') FROM (SELECT l.done FROM ("+l.sql+") l WHERE l.done < ? LIMIT ?) x",
			slices.Concat(l.args, []any{before, least})...).Scan(&n, &positions); err != nil {
			return nil, false, dbstore.MapError(err)
		}

		if n < least {
			least, shortest, few = n, positions.String, true
		}
	}

	for digits := range strings.FieldsSeq(shortest) {
		n, err := strconv.ParseInt(digits, 10, 64)
		if err != nil {
			return nil, false, err
		}
		list = append(list, n)
	}

	slices.Sort(list)
	slices.Reverse(list)
	return slices.Compact(list), few, nil
}

// scanList examines the certificates at some positions, newest first. below is where to continue, 0 at the end.
func (s *Reader) scanList(
	ctx context.Context, p *plan, all []int64, limit int, over time.Time,
) (found []int64, below int64, err error) {
	where, args := p.clause()
	for size := max(1, s.index.steps.AtOnce/5); len(all) > 0; size = s.index.steps.AtOnce { // usually the first few fill a page
		if below != 0 && time.Now().After(over) {
			return found, below, nil
		}

		some := all[:min(size, len(all))]
		all = all[len(some):]
		in := make([]any, size) // always the same number, so that the statement is the same
		for i := range in {
			in[i] = some[min(i, len(some)-1)]
		}

		hits, err := s.numbers(ctx, "SELECT i.done FROM inventory i WHERE i.done IN (?"+strings.Repeat(", ?",
			size-1)+") AND "+where+" ORDER BY i.done DESC LIMIT ?", slices.Concat(in, args, []any{limit - len(found)})...)
		if err != nil {
			return nil, 0, err
		}
		if found = append(found, hits...); len(found) == limit {
			return found, found[limit-1], nil
		}
		below = some[len(some)-1]
	}

	return found, 0, nil
}

// upperBound is one more than the newest position below before where each term with an index can still be true, 0 if there is
// none.
func (s *Reader) upperBound(ctx context.Context, p *plan, before int64) (int64, error) {
	newest := func(more bool, query string, args ...any) error {
		var top sql.NullInt64
		err := s.db.QueryRow(ctx, query, args...).Scan(&top)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return dbstore.MapError(err)
		}

		if top.Valid {
			before = min(before, top.Int64+1)
		} else if !more {
			before = 0
		}

		return nil
	}

	for _, l := range p.lists {
		if err := newest(l.more, "SELECT l.done FROM ("+l.sql+") l WHERE l.done < ? ORDER BY l.done DESC LIMIT 1",
			slices.Concat(l.args, []any{before})...); err != nil || before == 0 {
			return 0, err
		}
	}

	if p.limited() && !p.exhaustive { // each day records its newest certificate; the index would have to be scanned
		if err := newest(false, "SELECT max(newest) FROM expiry WHERE day >= ? AND day <= ?",
			p.from/secondsOfDay, p.until/secondsOfDay); err != nil {
			return 0, err
		}
	}

	return before, nil
}

// plan translates a query to SQL. User input never appears in the statement text.
func (s *Reader) plan(ctx context.Context, q *ca.Query) (*plan, error) {
	p := &plan{until: noEnd, exhaustive: q.Exhaustive != nil}
	for _, t := range q.Terms {
		if from, until, ok := expiryRange(&t, q.At.Unix()); ok && !t.Not {
			p.from, p.until = max(p.from, from), min(p.until, until)
		}
		p.unrenewed = p.unrenewed || !t.Not && t.Key == certsearch.ByState &&
			(t.Text == string(certsearch.Lapsed) || t.Text == string(certsearch.Overdue))
		c, l, err := s.term(ctx, &t, q.At.Unix(), q.Within)
		if err != nil {
			return nil, err
		}

		if forms := formsOf(&t); !t.Not && len(forms) > 0 && !p.exhaustive {
			p.words = append(p.words, forms)
		}
		if c.sql == "" { // matches nothing
			p.never = p.never || !t.Not
			continue
		}

		if t.Not {
			c.sql = "NOT (" + c.sql + ")"
		} else if l.sql != "" {
			p.lists = append(p.lists, l)
		}

		p.where = append(p.where, c)
	}

	if q.Within != nil {
		c := condition{sql: "1 = 0"}
		for _, w := range q.Within {
			c.sql += " OR (1 = 1"
			if w.Issuer != "" {
				c.sql, c.args = c.sql+" AND issuer = (SELECT spki_hash FROM issuer WHERE name = ?)", append(c.args, w.Issuer)
			}
			if w.Profile != "" {
				c.sql, c.args = c.sql+" AND profile = ?", append(c.args, w.Profile)
			}
			c.sql += ")"
		}

		p.where = append(p.where, c)
		p.lists = append(p.lists, where(c.sql, c.args...))
	}

	if q.Devices != nil {
		p.addDevices(q.Devices)
	}

	p.never = p.never || p.from >= p.until
	return p, nil
}

// noEnd is later than the expiry of every certificate.
const noEnd = int64(1) << 40

// unrenewed is the condition of the index inventory_lapsed. Only expired certificates are dismissed.
const unrenewed = "successor IS NULL AND revoked IS NULL AND dismissed_at IS NULL"

// expiryIndex is the beginning of a condition on not_after that selects the smallest index with all results.
func (p *plan) expiryIndex() string {
	if p.unrenewed {
		return unrenewed + " AND "
	}
	return ""
}

// limited reports whether the plan restricts the expiry time.
func (p *plan) limited() bool { return p.from > 0 || p.until < noEnd }

// expiryRange returns the period in which all certificates that match a term expire.
func expiryRange(t *certsearch.Term, now int64) (from, until int64, ok bool) {
	from, until = 0, noEnd
	switch {
	case t.Key == certsearch.ByExpiry:
		if !t.From.IsZero() {
			from = t.From.Unix()
		}
		if !t.Until.IsZero() {
			until = t.Until.Unix()
		}
	case t.Key != certsearch.ByState:
		return 0, 0, false
	case t.Text == string(certsearch.Good), t.Text == string(certsearch.Overdue):
		from = now
	case t.Text == string(certsearch.Expiring):
		from, until = now, now+int64(ca.Soon/time.Second)
	case t.Text == string(certsearch.Expired), t.Text == string(certsearch.Lapsed):
		until = now
	}

	return from, until, true
}

// where returns the list of an index of the inventory.
func where(sql string, args ...any) condition {
	return condition{sql: "SELECT done FROM inventory WHERE " + sql, args: args}
}

// term translates one term to SQL, and the list of its index if the term has an index.
func (s *Reader) term(ctx context.Context, t *certsearch.Term, now int64, within []ca.Scope) (c, list condition, err error) {
	both := func(sql string, args ...any) { c, list = condition{sql: sql, args: args}, where(sql, args...) }
	switch t.Key {
	case certsearch.ByName, certsearch.BySAN, certsearch.ByCN:
		return s.substringCondition(t), list, nil

	case certsearch.BySerial:
		sql, args := "serial = ?", []any{t.Octets}
		if end := prefixEnd(t.Octets); t.Prefix && end != nil {
			sql, args = "serial >= ? AND serial < ?", []any{t.Octets, end}
		} else if t.Prefix {
			sql = "serial >= ?"
		} else if t.AnyOf != nil {
			in := inList(t.AnyOf)
			sql, args = "serial IN "+in.sql, in.args
		} else if t.Decimal != nil {
			sql, args = "serial IN (?, ?)", append(args, t.Decimal)
		}

		onRow := condition{sql: "i." + strings.ReplaceAll(sql, "AND ", "AND i."), args: args}
		anyIssuer := "IN (SELECT spki_hash FROM issuer)" // the primary key begins with it
		if s.db.Postgres() {                             // a join might scan the table
			anyIssuer = "= ANY (ARRAY(SELECT spki_hash FROM issuer))"
		}

		return onRow, condition{
			sql: "SELECT done FROM certificate WHERE issuer " + anyIssuer + " AND " + sql +
				" UNION ALL SELECT done FROM inventory WHERE done < 0 AND " + sql,
			args: slices.Concat(args, args),
		}, nil

	case certsearch.ByKey:
		const sql = "SELECT done FROM certificate WHERE spki_hash = ? UNION ALL SELECT done FROM inventory WHERE done < 0 AND spki_hash = ?"
		return condition{
			sql:  "i.done IN (" + sql + ")",
			args: []any{t.Octets, t.Octets},
		}, condition{sql: sql, args: []any{t.Octets, t.Octets}}, nil

	case certsearch.ByOwner:
		c, list = ownedBy(t.Text, within)

	case certsearch.ByProfile:
		both("profile = ?", t.Text)

	case certsearch.ByIssuer:
		var spki []byte
		err = s.db.QueryRow(ctx, "SELECT spki_hash FROM issuer WHERE name = ?", t.Text).Scan(&spki)
		if errors.Is(err, sql.ErrNoRows) {
			return c, list, nil
		}
		both("issuer = ?", spki)

	case certsearch.ByAccount: // usually only one form of a requester is in use
		if prefix, open := strings.CutSuffix(t.Text, "*"); open {
			both("substr(requester, 1, ?) = ?", utf8.RuneCountInString(prefix), prefix)
			break
		}

		var args []any
		for _, r := range t.Requesters() {
			var done int64
			switch err := s.db.QueryRow(ctx, "SELECT done FROM inventory WHERE requester = ? LIMIT 1", r).Scan(&done); {
			case err == nil:
				args = append(args, r)
			case !errors.Is(err, sql.ErrNoRows):
				return c, list, dbstore.MapError(err)
			}
		}

		if len(args) > 0 {
			both("requester IN (?"+strings.Repeat(", ?", len(args)-1)+")", args...)
		}

	case certsearch.ByExpiry:
		from, until, _ := expiryRange(t, now)
		c = condition{sql: "+i.not_after >= ? AND +i.not_after < ?", args: []any{from, until}}

	case certsearch.ByState:
		c, list = state(certsearch.State(t.Text), now)
		if t.Text == string(certsearch.Overdue) {
			list, err = s.overdue(ctx, now)
		}
	}

	return c, list, dbstore.MapError(err)
}

// state translates a state to SQL. The plus signs keep SQLite from walking a whole index for what is examined row by row.
func state(st certsearch.State, now int64) (c, list condition) {
	soon := now + int64(ca.Soon/time.Second)
	switch st {
	case certsearch.Good:
		return condition{sql: "i.revoked IS NULL AND +i.not_after >= ?", args: []any{now}}, list
	case certsearch.Revoked:
		return condition{sql: "coalesce(i.revoked, 6) <> 6", args: nil}, where("revoked IS NOT NULL AND revoked <> 6")
	case certsearch.Held:
		return condition{sql: "coalesce(i.revoked, 0) = 6", args: nil}, where("revoked IS NOT NULL AND revoked = 6")
	case certsearch.Expired:
		return condition{sql: "+i.not_after < ?", args: []any{now}}, list
	case certsearch.Expiring:
		return condition{
			sql:  "i.revoked IS NULL AND +i.due <= ? AND +i.not_after >= ? AND +i.not_after < ?",
			args: []any{now, now, soon},
		}, list
	case certsearch.Lapsed:
		return condition{sql: unrenewed + " AND +i.done > 0 AND +i.not_after < ?", args: []any{now}}, list
	case certsearch.Overdue:
		// see overdue
		return condition{
			sql:  "i.done > 0 AND i.revoked IS NULL AND i.successor IS NULL AND +i.due <= ? AND +i.not_after >= ?",
			args: []any{now, now},
		}, list
	}

	return c, list
}

// overdue lists what should have been renewed and was not. For each lifetime in use, it covers only certificates that fell
// due too recently to have expired.
func (s *Reader) overdue(ctx context.Context, now int64) (list condition, err error) {
	spans, err := s.numbers(ctx, "SELECT v.column1 FROM (VALUES (0)"+everySpan+
		") v WHERE EXISTS (SELECT 1 FROM inventory WHERE successor IS NULL AND revoked IS NULL AND span = v.column1)")
	parts := []string{"SELECT done FROM inventory WHERE 1 = 0"}
	for _, bits := range spans {
		parts = append(parts,
			"SELECT done FROM inventory WHERE successor IS NULL AND revoked IS NULL AND span = ? AND due > ? AND due <= ? AND done > 0")
		list.args = append(list.args, bits, now-int64(1)<<bits, now)
	}
	list.sql = strings.Join(parts, " UNION ALL ")
	return list, err
}

var everySpan = func() (out string) {
	for bits := 1; bits < maxSpan; bits++ {
		out += fmt.Sprintf(", (%d)", bits)
	}
	return out
}()

// maxSpan is above the span of every certificate: 2^34 seconds are 544 years.
const maxSpan = 35
