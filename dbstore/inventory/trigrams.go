package inventory

import (
	"context"
	"database/sql"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"chancery/ca/certsearch"
	"chancery/dbstore"
)

// substringCondition builds the condition for a substring of a name.
func (s *Reader) substringCondition(t *certsearch.Term) condition {
	has := "instr"
	if s.db.Postgres() {
		has = "strpos"
	}

	cn, san := condition{sql: has + "(i.cn, ?) > 0", args: []any{t.Text}}, condition{sql: has + "(i.names, ?) > 0", args: []any{t.ASCII}}
	switch t.Key {
	case certsearch.ByCN:
		return cn
	case certsearch.BySAN:
		return san
	}

	return condition{sql: cn.sql + " OR " + san.sql, args: []any{t.Text, t.ASCII}}
}

// formsOf returns the strings of which a matching name contains at least one, or nil if the index cannot help because they
// are shorter than three characters.
func formsOf(t *certsearch.Term) (forms []string) {
	switch t.Key {
	case certsearch.ByCN:
		forms = []string{t.Text}
	case certsearch.BySAN:
		forms = []string{t.ASCII}
	case certsearch.ByName:
		forms = slices.Compact([]string{t.Text, t.ASCII})
	}

	if slices.ContainsFunc(forms, func(f string) bool { return len([]rune(f)) < 3 }) {
		return nil
	}

	return forms
}

// addTrigramLists adds the lists of the words of a plan. It scans the rows that are not indexed yet: hits are the matches among them,
// and below is where to continue.
func (s *Reader) addTrigramLists(ctx context.Context, p *plan, before int64, limit int) (hits []int64, below int64, err error) {
	if !s.db.HasTextIndex() || len(p.words) == 0 {
		return nil, before, nil
	}

	var done, text int64
	if err := s.db.QueryRow(ctx, "SELECT done, text FROM inventory_mark WHERE id = 1").Scan(&done, &text); err != nil {
		return nil, 0, dbstore.MapError(err)
	}

	if before > text+1 {
		if done-text > 3<<s.index.steps.SegmentBits { // the index is still being built
			return nil, before, nil
		}
		if hits, before, err = s.scanRange(ctx, p, before, text+1, limit); err != nil || len(hits) == limit {
			return hits, before, err
		}
	}

	usual, err := s.usualParts(ctx)
	if err != nil {
		return nil, 0, err
	}

	for _, forms := range p.words {
		list, err := s.trigramCandidates(ctx, forms, usual)
		if err != nil {
			return nil, 0, err
		}
		if list.sql != "" {
			p.lists = append(p.lists, list)
		}
	}

	return hits, before, nil
}

// trigramCandidates lists the certificates whose names may contain one of the given forms.
func (s *Reader) trigramCandidates(ctx context.Context, forms []string, usual map[string]int) (list condition, err error) {
	if s.db.Postgres() {
		var all []int64
		for _, f := range forms {
			rare := rarest(f, usual)
			if usual[rare[0]] > usualPart { // so common that a scan finds them without a list
				return list, nil
			}
			some, more, err := s.placesOf(ctx, rare)
			if err != nil {
				return list, err
			}
			all, list.more = append(all, some...), list.more || more
		}

		list.sql, list.args = "SELECT unnest(?::bigint[]) AS done", []any{all}
		return list, nil
	}

	var either []string
	for _, f := range forms {
		either = append(either, "("+strings.Join(rareParts(f, usual), " AND ")+")")
	}

	return condition{
		sql:  "SELECT rowid AS done FROM inventory_text WHERE inventory_text MATCH ?",
		args: []any{strings.Join(either, " OR ")},
	}, nil
}

// usualPart is the percentage of names above which a trigram is too common to look up.
const usualPart = 10

// usualParts counts how many of the newest names contain each trigram, once a minute.
func (s *Reader) usualParts(ctx context.Context) (map[string]int, error) {
	if u := s.index.usual.Load(); u != nil && time.Since(u.at) < time.Minute {
		return u.parts, nil
	}

	usual := map[string]int{}
	err := s.db.Each(ctx, func(r *sql.Rows) error {
		var text string
		if err := r.Scan(&text); err != nil {
			return err
		}

		seen := map[string]bool{}
		for part := range trigrams(text) {
			if !seen[part] {
				seen[part] = true
				usual[part]++
			}
		}

		return nil
	}, "SELECT cn || ' ' || names FROM inventory ORDER BY done DESC LIMIT 100")
	if err == nil {
		s.index.usual.Store(&counted{usual, time.Now()})
	}

	return usual, err
}

// counted is the result of usualParts, with its time.
type counted struct {
	parts map[string]int
	at    time.Time
}

// rareParts returns what FTS5 is asked for.
func rareParts(text string, usual map[string]int) []string {
	out := rarest(text, usual)
	for i := range out {
		out[i] = `"` + strings.ReplaceAll(out[i], `"`, `""`) + `"`
	}
	return out
}

// rarest returns the trigrams of a search text that few names contain. Looking up a trigram that all names share, such as a domain, would
// amount to a scan.
func rarest(text string, usual map[string]int) []string {
	all := slices.Compact(slices.Sorted(trigrams(text)))
	slices.SortStableFunc(all, func(a, b string) int { return usual[a] - usual[b] })
	n := 1
	for n < min(len(all), 6) && usual[all[n]] <= usualPart {
		n++
	}
	return all[:n]
}

// trigrams returns all trigrams of a text, as SQLite's trigram tokenizer sees them.
func trigrams(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		first, second, n := 0, 0, 0 // where the two characters before this one begin
		for i := range text {
			_, size := utf8.DecodeRuneInString(text[i:])
			if n++; n >= 3 && !yield(text[first:i+size]) {
				return
			}
			first, second = second, i
		}
	}
}

// placesOf returns the certificates that have all the given trigrams in their names, newest first. It stops after more than
// few, and reports that there are more.
func (s *Reader) placesOf(ctx context.Context, all []string) (found []int64, more bool, err error) {
	args := make([]any, len(all))
	for i := range all {
		args[i] = all[i]
	}

	var segment int64
	var lists [][]byte // the lists of this segment, one for each part that appears in it
	close := func() {
		if len(lists) == len(all) && !more {
			for _, low := range slices.Backward(common(lists)) {
				found = append(found, segment<<s.index.steps.SegmentBits|int64(low))
			}
			more = len(found) > s.index.steps.Few
		}
		lists = lists[:0]
	}

	err = s.db.Each(ctx, func(r *sql.Rows) error {
		var at int64
		var places []byte
		if err := r.Scan(&at, &places); err != nil {
			return err
		}
		if at != segment {
			close()
		}

		segment, lists = at, append(lists, places)
		return nil
	}, "SELECT segment, places FROM inventory_part WHERE part IN (?"+strings.Repeat(", ?", len(all)-1)+") ORDER BY segment DESC", args...)

	close()
	return found, more, err
}

// common returns the numbers that appear in all lists; each list is sorted, with two bytes per number.
func common(lists [][]byte) (out []uint16) {
	slices.SortFunc(lists, func(a, b []byte) int { return len(a) - len(b) })
next:
	for first := lists[0]; len(first) >= 2; first = first[2:] {
		n := binary.BigEndian.Uint16(first)
		for i := range lists[1:] {
			l := lists[1+i]
			for len(l) >= 2 && binary.BigEndian.Uint16(l) < n {
				l = l[2:]
			}
			lists[1+i] = l
			if len(l) < 2 || binary.BigEndian.Uint16(l) != n {
				continue next
			}
		}

		out = append(out, n)
	}

	return out
}

// postings are the positions of certificates by segment and trigram.
type postings map[int64]map[string]*places

type places struct {
	last int64 // certificate that was added last
	low  []byte
}

// add adds the names of a certificate. They come in the order of done.
func (p postings) add(done int64, names string, segmentBits int) {
	segment := p[done>>segmentBits]
	if segment == nil {
		segment = map[string]*places{}
		p[done>>segmentBits] = segment
	}

	for part := range trigrams(names) {
		at := segment[part]
		if at == nil {
			at = &places{}
			segment[part] = at
		}
		if at.last != done {
			at.last, at.low = done, binary.BigEndian.AppendUint16(at.low, uint16(done&(1<<segmentBits-1)))
		}
	}
}

// put returns the statement that stores them, with its values. Existing rows are appended to.
func (p postings) put() (query string, args []any) {
	var part []string
	var segment []int64
	var low [][]byte
	for n, all := range p {
		for _, name := range slices.Sorted(maps.Keys(all)) {
			part = append(part, name)
			segment = append(segment, n)
			low = append(low, all[name].low)
		}
	}

	return `INSERT INTO inventory_part (part, segment, places) SELECT * FROM unnest(?::text[], ?::bigint[], ?::bytea[])
		ON CONFLICT (part, segment) DO UPDATE SET places = inventory_part.places || excluded.places`, []any{part, segment, low}
}

// insertEach is [postings.put] for a backup, which is a SQLite file.
func (p postings) insertEach(t *dbstore.Tx) error {
	const insert = `INSERT INTO inventory_part (part, segment, places) VALUES (?, ?, ?)
		ON CONFLICT (part, segment) DO UPDATE SET places = CAST(places || excluded.places AS BLOB)`
	for segment, all := range p {
		for part, at := range all {
			if err := t.Put(insert, part, segment, at.low); err != nil {
				return err
			}
		}
	}
	return nil
}

// IndexNames implements [ca.InventoryRows]. It has a transaction of its own, so that no entry waits for it; only one node
// does it.
func (s *Reader) IndexNames(ctx context.Context) (more bool, err error) {
	if !s.db.Postgres() {
		return false, nil
	}

	segmentBits := s.index.steps.SegmentBits
	var first, segment int64

	// The oldest segment without an index, if all of its certificates are in the inventory.
	switch err := s.db.QueryRow(ctx,
		"SELECT (SELECT min(done) FROM inventory WHERE done > m.text), m.done FROM inventory_mark m WHERE id = 1 AND done > text + ?",
		int64(1)<<segmentBits-1).Scan(&first, &segment); {
	case err == sql.ErrNoRows:
		return false, nil
	case err != nil:
		return false, dbstore.MapError(err)
	}

	if segment >>= segmentBits; first>>segmentBits >= segment {
		return false, nil
	}

	segment = first >> segmentBits
	tx, err := s.db.BeginAside(ctx)
	if err != nil {
		return false, dbstore.MapError(err)
	}
	defer tx.Rollback()

	var mine bool
	if err := tx.QueryRowContext(ctx, "SELECT pg_try_advisory_xact_lock(hashtext('inventory_part'))").Scan(&mine); err != nil || !mine {
		return false, dbstore.MapError(err)
	}

	end := (segment + 1) << segmentBits
	all := postings{}
	rows, err := tx.QueryContext(ctx,
		"SELECT done, cn || ' ' || names FROM inventory WHERE done >= $1 AND done < $2 AND done > (SELECT text FROM inventory_mark WHERE "+
			"id = 1) ORDER BY done", segment<<segmentBits, end)
	if err != nil {
		return false, dbstore.MapError(err)
	}
	defer rows.Close()

	for rows.Next() {
		var done int64
		var names string
		if err := rows.Scan(&done, &names); err != nil {
			return false, dbstore.MapError(err)
		}
		all.add(done, names, segmentBits)
	}
	if err := rows.Err(); err != nil {
		return false, dbstore.MapError(err)
	}

	query, args := all.put()
	if _, err := tx.ExecContext(ctx, s.db.Rebind(query), args...); err != nil {
		return false, dbstore.MapError(err)
	}

	// Last, as the inventory's own writes wait for this row.
	if _, err := tx.ExecContext(ctx, "UPDATE inventory_mark SET text = $1 WHERE id = 1 AND text < $1", end-1); err != nil {
		return false, dbstore.MapError(err)
	}

	return true, dbstore.MapError(tx.Commit())
}
