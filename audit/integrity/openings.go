package integrity

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sort"

	"chancery/audit"
)

// openings checks personal values against their commitments. Each stored opening must match its entry, and each missing one must
// be named by a later erasure.
//
// Only [Ledger] makes this check. The sweeper reads a new snapshot at each step, and an opening may be erased between two steps.
type openings struct {
	page    map[uint64][]audit.Opening    // of the current page of entries, by index
	missing map[audit.OpeningRef]struct{} // commitments that still need an erasure; nil turns the check off

	keyless []Unread // archive segments whose key cannot be read, in order; nothing is demanded of their openings

	opened, erased uint64
}

func (o *openings) lacksKey(index uint64) bool {
	i := sort.Search(len(o.keyless), func(i int) bool { return o.keyless[i].To > index })
	return i < len(o.keyless) && o.keyless[i].From <= index
}

// read loads the openings of the entries from..to-1.
func (o *openings) read(ctx context.Context, src Source, from, to uint64) error {
	if o.missing == nil {
		return nil
	}
	o.page = map[uint64][]audit.Opening{}
	if o.lacksKey(from) {
		return nil
	}

	return src.Ledger.Openings(ctx, audit.OpeningQuery{From: from, To: to}, func(s audit.StoredOpenings) error {
		o.page[s.Index] = s.Openings
		return nil
	})
}

// checkEntry checks an entry's openings, and notes the openings that are missing. If the entry is an erasure, it accounts for earlier
// missing openings.
func (o *openings) checkEntry(index uint64, l audit.Leaf) error {
	if o.missing == nil {
		return nil
	}

	stored := o.page[index]
	for _, s := range stored {
		if !s.Opens(l) {
			return violate(index, "the stored opening of its %s does not match the commitment", s.Tag).In("opening")
		}
	}

	// A commitment without an opening is not a violation yet, because its erasure comes later in the audit log.
	o.opened += uint64(len(stored))
	for _, f := range l.Fields {
		expected := f.Tag.Committed() && !o.lacksKey(index)
		if expected && !slices.ContainsFunc(stored, func(s audit.Opening) bool { return s.Tag == f.Tag }) {
			o.missing[audit.OpeningRef{Index: index, Tag: f.Tag}] = struct{}{}
		}
	}

	if l.Op != audit.OpErase {
		return nil
	}

	list, _ := l.Get(audit.TagErased)
	refs, err := audit.ErasedRefs(list)
	count, _ := l.Uint(audit.TagCount)
	complete := err == nil && uint64(len(refs)) == count
	if !complete {
		return violate(index, "its list of erased openings is not one of %d", count)
	}

	for _, r := range refs {
		if _, gone := o.missing[r]; !gone && !o.lacksKey(r.Index) {
			return violate(index, "it says that %s of entry %d was erased, but it is still stored or never existed", r.Tag, r.Index).
				In("opening")
		}
		delete(o.missing, r)
		o.erased++
	}

	return nil
}

// finish checks that no opening lies beyond the audit log, and that every missing opening was erased.
func (o *openings) finish(ctx context.Context, src Source, size uint64) error {
	if o.missing == nil {
		return nil
	}

	err := src.Ledger.Openings(ctx, audit.OpeningQuery{From: size, To: audit.AllEntries}, func(s audit.StoredOpenings) error {
		return violate(size, "openings are stored for entry %d, which does not exist", s.Index).In("opening")
	})
	if err != nil {
		return err
	}
	if len(o.missing) == 0 {
		return nil
	}

	first := slices.MinFunc(slices.Collect(maps.Keys(o.missing)), func(a, b audit.OpeningRef) int { return cmp.Compare(a.Index, b.Index) })
	return violate(first.Index, "the opening of its %s is missing, and no entry says that it was erased", first.Tag).In("opening")
}
