package provenance

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/provenance/record"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
)

// pageSize is the most events that a search returns at once, and the most entries that a follower reads at once.
const pageSize = 500

// listing is the state of one call of [Records.Events].
type listing struct {
	*Namer
	query  whyapi.EventQuery
	filter audit.Filter
	origin string
	size   uint64 // of the log
	page   whyapi.EventPage
}

// Events returns a page of entries with their names. Errors: *refusal.Error for a query that it cannot read.
func (r *Records) Events(ctx context.Context, q whyapi.EventQuery) (none whyapi.EventPage, _ error) {
	// The names are read after the head, so that they cover all its entries.
	head, err := r.db.Head(ctx)
	if err != nil {
		return none, err
	}
	_, genesis, err := r.Entry(ctx, 0)
	if err != nil {
		return none, err
	}

	l := listing{Namer: r.Namer(ctx), query: q, origin: audit.Origin(text(genesis, audit.TagDomain), genesis.Ledger), size: head.Size}
	if err := l.readFilter(ctx); err != nil {
		return none, err
	}

	read := l.search
	if q.Follow {
		read = l.follow
	}
	if err := read(ctx); err != nil {
		return none, err
	}

	// If names are missing because the database has become unavailable meanwhile, the caller should get an error and ask again.
	if _, err := r.db.Head(ctx); err != nil {
		return none, err
	}
	return l.page, nil
}

// readFilter converts the query to a filter for entries. The certificate's name is not part of it, because entries do not have it.
func (l *listing) readFilter(ctx context.Context) error {
	q := l.query
	l.filter = audit.Filter{Op: audit.ParseOp(q.Op), Actor: q.Actor, Since: q.Since, Until: q.Until}
	if q.Op != "" && l.filter.Op == 0 {
		return refusal.New(refusal.Invalid, "op", "%q is not an operation, such as certificate or revoke", refusal.Clip(q.Op))
	}

	if q.Actor != "" {
		users, err := l.records.db.Users().UserLists(ctx)
		if err != nil {
			return err
		}
		l.filter.ActedIn = users.ActedIn(q.Actor)
	}

	for hash, version := range l.keys {
		if key, _ := versions.Split(version); q.Key == key || q.Key == version {
			l.filter.Keys = append(l.filter.Keys, hash)
		}
	}
	if q.Key != "" && l.filter.Keys == nil {
		return cmp.Or[error](l.err, refusal.New(refusal.Invalid, "key", "there is no key %q", refusal.Clip(q.Key)))
	}
	return nil
}

// search lists operations, newest first.
func (l *listing) search(ctx context.Context) error {
	// The query's limit is applied later, because most of these operations may lack the wanted name.
	found, err := audit.Find(ctx, l.records.db.Searched(), l.size, cmp.Or(l.query.Before, l.size), l.filter, pageSize, time.Second)
	if err != nil {
		return err
	}

	l.page.Before = found.Next
	for _, one := range found.Found {
		if l.query.Limit > 0 && len(l.page.Events) == l.query.Limit {
			l.page.Before = one.Index + 1
			break
		}

		e := NewEvent(l.origin, one.Index, l.size, one.Raw, one.Leaf)
		last, err := l.lastEntryOf(ctx, one)
		if err != nil {
			return err
		}
		if last.Kind != one.Leaf.Kind {
			e.Outcome = last.Kind.String()
		}
		l.add(ctx, e, one.Leaf, last)
	}

	l.page.More = l.page.Before > 0
	return nil
}

// lastEntryOf returns the closing entry of an operation, or else its only entry.
func (l *listing) lastEntryOf(ctx context.Context, one audit.Found) (last audit.Leaf, err error) {
	switch {
	case one.End != audit.NoIndex:
		_, last, err = l.records.Entry(ctx, one.End)
	case one.Leaf.Kind == audit.KindIntent: // a search misses a distant closing entry, as of an orphan
		_, last, err = l.records.closing(ctx, one.Index)
	}

	if last.Op == 0 {
		return one.Leaf, err
	}
	return last, err
}

// follow lists entries from the query's cursor on.
func (l *listing) follow(ctx context.Context) error {
	from, err := l.start(ctx)
	if err != nil {
		return err
	}
	if from.Next > l.size {
		return l.explainDivergence(ctx, from.Next)
	}

	// The entry before the cursor is read too. It has a random ID, so a log with the same entry there has not been rolled back.
	first := max(from.Next, 1) - 1
	to := min(from.Next+pageSize, l.size)
	leaves, err := l.records.Leaves(ctx, first, to)
	if err != nil {
		return err
	}
	if from.LeafHash != "" && from.LeafHash != leafHash(leaves[0]) {
		return l.explainDivergence(ctx, from.Next)
	}

	for index := from.Next; index < to; index++ {
		l.addEntry(ctx, index, leaves[index-first])
	}

	l.page.Cursor = &whyapi.Cursor{Next: to, LeafHash: leafHash(leaves[len(leaves)-1])}
	l.page.More = to < l.size
	return nil
}

// addEntry adds an entry if its operation matches the filter. No filter hides an entry that cannot be read, or whose intent cannot.
func (l *listing) addEntry(ctx context.Context, index uint64, raw []byte) {
	entry, err := audit.DecodeLeaf(raw)
	if err != nil {
		entry = audit.Leaf{}
	}
	e := NewEvent(l.origin, index, l.size, raw, entry)

	intent, err := l.records.intentOf(ctx, entry)
	switch {
	case err != nil || entry.Op == 0:
		e.Names.Incomplete = true
		l.page.Events = append(l.page.Events, e)
	case l.filter.Matches(&intent):
		l.add(ctx, e, intent, entry)
	}
}

// start returns where a follower begins.
func (l *listing) start(ctx context.Context) (whyapi.Cursor, error) {
	if l.query.Cursor != nil {
		return *l.query.Cursor, nil
	}
	if l.query.Since.IsZero() {
		return whyapi.Cursor{Next: l.size}, nil
	}

	// IndexAfter errs by a minute towards later entries, and a follower must err towards earlier entries.
	next, err := audit.IndexAfter(ctx, l.records.db.Searched(), l.query.Since.Add(-2*time.Minute), l.size)
	return whyapi.Cursor{Next: next}, err
}

// explainDivergence answers a follower who has read more entries than the log has, or different entries.
func (l *listing) explainDivergence(ctx context.Context, read uint64) error {
	places, err := l.records.db.Recoveries(ctx)
	if err != nil {
		return err
	}
	recoveries, err := audit.ReadRecovered(ctx, l.records.db, places)
	if err != nil {
		return err
	}

	cause := "no recovery explains this, so the log was rolled back, or the position is of another log"
	l.page.Cursor = &whyapi.Cursor{}

	// Of several recoveries, the one that kept the fewest entries counts.
	slices.SortFunc(recoveries, func(a, b audit.Recovered) int { return cmp.Compare(b.Common, a.Common) })
	for _, r := range recoveries {
		if audit.GaveUp([]audit.Recovered{r}, read) {
			cause = fmt.Sprintf("it was recovered to a shorter log (entry %d), which kept only the first %d entries", r.From, r.Common)
			l.page.Cursor.Next = r.Common
		}
	}

	l.page.Diverged = fmt.Sprintf("the audit log has %d entries, and does not continue the %d that were read: %s", l.size, read, cause)
	return nil
}

// add names an event, and puts it on the page if it has the wanted name. intent and last are as for [Namer.namesOf].
func (l *listing) add(ctx context.Context, e whyapi.Event, intent, last audit.Leaf) {
	e.Names = l.namesOf(ctx, intent, last)
	if l.query.PersonalData && l.records.addPersonal(ctx, &e, intent) != nil {
		e.Names.Incomplete = true
	}

	// One text that JSON cannot carry would fail the page, and so stop every follower at this entry.
	for _, texts := range append(slices.Collect(maps.Values(e.Personal)), e.Names.Actors, e.Names.Certificate) {
		for i, text := range texts {
			texts[i] = strings.ToValidUTF8(text, "\uFFFD")
		}
	}

	// An event whose names cannot be read may be the wanted event.
	all := strings.Join(slices.Concat(e.Names.Certificate, e.Personal[audit.TagAsked.String()]), "\n")
	if e.Names.Incomplete || strings.Contains(strings.ToLower(all), strings.ToLower(l.query.Name)) {
		l.page.Events = append(l.page.Events, e)
	}
}

// addPersonal adds the personal values of an event, or of the intent that it closes.
func (r *Records) addPersonal(ctx context.Context, e *whyapi.Event, intent audit.Leaf) error {
	index := *cmp.Or(e.Closes, &e.Index)
	openings, err := r.Openings(ctx, index)
	if err != nil || len(openings) == 0 {
		return err
	}

	values, err := record.OpenPersonal(index, intent, openings)
	if err != nil {
		return err
	}

	e.Personal = map[string][]string{}
	for _, p := range values {
		if p.Value != nil {
			e.Personal[p.Name] = p.Value
		}
	}
	return nil
}

// Leaves returns the entries from..to-1. Unlike a callback of the database, its caller can query the same snapshot for each of them.
func (r *Records) Leaves(ctx context.Context, from, to uint64) (leaves [][]byte, err error) {
	err = r.db.Searched().Leaves(ctx, from, to, func(_ uint64, raw []byte) error {
		leaves = append(leaves, slices.Clone(raw))
		return nil
	})
	return leaves, err
}
