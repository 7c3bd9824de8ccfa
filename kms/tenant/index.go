package tenant

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"

	"chancery/audit"
	"chancery/kms/blob"
)

// Labels returns the texts under which a key is listed: its names, or else its former name, or else its ID.
func (k Key) Labels() []string {
	if len(k.Names) > 0 {
		return k.Names
	}
	return []string{cmp.Or(k.Former, k.ID.String())}
}

// Position is a place in a list of keys.
type Position struct {
	Label string
	ID    blob.KeyID
}

// Compare orders positions by the bytes of their labels, and then by ID.
func (p Position) Compare(q Position) int {
	return cmp.Or(strings.Compare(p.Label, q.Label), bytes.Compare(p.ID[:], q.ID[:]))
}

// Span is a part of a family's labels.
type Span struct {
	Family     string
	From, To   string // To is not included; "": there is no end
	NamelessOf string // if set, only this creator's keys that have neither a name nor a former one
}

// Index has the labels of tenant keys in order, so that a page of them is found without reading the others. It reads a family when the
// family is first listed. Before each scan it follows the audit log's events, so it has the changes of all nodes.
//
// The index only finds keys. What may be done with a key is decided by its record.
type Index struct {
	records Reader
	events  Events

	following *semaphore.Weighted // not a mutex, so that waiting ends with the context
	next      uint64              // the events below it have been followed

	mu       sync.RWMutex // writers also hold following
	families map[string]*familyIndex
}

// Events reads the audit log's events below an index, newest first: at most limit.
type Events func(ctx context.Context, below uint64, limit int) ([]audit.StoredLeaf, error)

// NewIndex returns an index that has read nothing yet.
func NewIndex(records Reader, events Events) *Index {
	return &Index{records: records, events: events, following: semaphore.NewWeighted(1), families: map[string]*familyIndex{}}
}

// Scan returns the first positions in the spans, from a position on, that accept returns true for. A limit of 0 returns all. The key
// that accept gets has only its ID, family, creator, names and time of destruction, and must not be changed.
func (x *Index) Scan(
	ctx context.Context, spans []Span, from Position, limit int, accept func(label string, k *Key) bool,
) ([]Position, error) {
	if len(spans) == 0 {
		return nil, nil
	}
	if limit == 0 {
		limit = math.MaxInt
	}

	if err := x.update(ctx, spans); err != nil {
		return nil, fmt.Errorf("updating the list of tenant keys: %w", err)
	}

	x.mu.RLock()
	defer x.mu.RUnlock()

	// The first positions of all spans together are among the first of each.
	var found []Position
	for _, span := range spans {
		found = append(found, x.families[span.Family].scan(span, from, limit, accept)...)
	}

	slices.SortFunc(found, Position.Compare)
	found = slices.Compact(found)
	return found[:min(limit, len(found))], nil
}

func (x *Index) update(ctx context.Context, spans []Span) error {
	if err := x.following.Acquire(ctx, 1); err != nil {
		return err
	}
	defer x.following.Release(1)

	// Events are read before records, so a change that comes between them is read twice, and none is missed.
	if err := x.follow(ctx); err != nil {
		return err
	}

	for _, span := range spans {
		if known := x.families[span.Family]; known != nil && !known.outdated {
			continue
		}

		records, err := x.records.TenantKeys(ctx, span.Family)
		if err != nil {
			return err
		}

		loaded := newFamilyIndex(records)
		x.mu.Lock()
		x.families[span.Family] = loaded
		x.mu.Unlock()
	}

	return nil
}

// follow applies the events that have been recorded since its last call.
func (x *Index) follow(ctx context.Context) error {
	events, complete, err := x.newEvents(ctx)
	if err != nil || len(events) == 0 {
		return err
	}

	if complete {
		if err := x.apply(ctx, events); err != nil {
			return err
		}
	} else {
		for _, f := range x.families {
			f.outdated = true
		}
	}

	x.next = events[0].Index + 1
	return nil
}

// worthFollowing returns about how many events cost as much to follow as reading the families again.
func (x *Index) worthFollowing() int {
	keys := 0
	for _, f := range x.families {
		keys += len(f.keys)
	}
	return max(64, keys/4)
}

// newEvents returns the events that have not been followed, newest first. If they are not complete, it has at least the newest.
func (x *Index) newEvents(ctx context.Context) (events []audit.StoredLeaf, complete bool, err error) {
	below := uint64(math.MaxInt64)
	limit := x.worthFollowing()
	for size := 1; len(events) < limit; size *= 4 { // mostly there is none
		page, err := x.events(ctx, below, size)
		if err != nil {
			return nil, false, err
		}

		for _, event := range page {
			if event.Index < x.next {
				return events, true, nil
			}
			events = append(events, event)
			below = event.Index
		}

		if len(page) < size || len(x.families) == 0 { // there are no more, or nothing depends on them
			return events, true, nil
		}
	}

	return events, false, nil
}

// apply reads the records again that the events may have changed.
func (x *Index) apply(ctx context.Context, events []audit.StoredLeaf) error {
	changed := map[blob.KeyID]bool{}
	for _, event := range events {
		if err := x.noteChanged(event, changed); err != nil {
			return fmt.Errorf("%w: entry %d: %w", audit.ErrTampered, event.Index, err)
		}
	}

	records, err := x.records.TenantKeysByID(ctx, slices.Collect(maps.Keys(changed)))
	if err != nil {
		return err
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	for _, k := range records {
		if f := x.families[k.Family]; f != nil {
			f.put(k)
		}
	}
	return nil
}

// noteChanged adds the keys of an event to changed. Its entry has one key, with its names: see [Entry]. If a name has moved, the
// key that had it has changed too.
func (x *Index) noteChanged(event audit.StoredLeaf, changed map[blob.KeyID]bool) error {
	leaf, err := audit.DecodeLeaf(event.Bytes)
	if err != nil {
		return err
	}
	if leaf.Op != audit.OpTenantKey {
		return nil
	}

	field, _ := leaf.Get(audit.TagTenantKey)
	words := strings.Split(string(field), " ")
	var id blob.KeyID
	if err := id.UnmarshalText([]byte(words[0])); err != nil {
		return err
	}
	changed[id] = true

	for _, name := range words[1:] {
		for _, f := range x.families {
			for _, holder := range f.labels.withLabel(name) {
				changed[holder.key.ID] = true
			}
		}
	}
	return nil
}
