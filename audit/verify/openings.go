package verify

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"chancery/audit"
)

// openings checks openings against commitments: each opening matches its leaf, and one that is missing was erased by an entry
// that names it. The sweeper leaves that to [Ledger]: what it reads at two moments may have been erased between them.
type openings struct {
	page    map[uint64][]audit.Opening    // of the leaves that are inspected
	missing map[audit.OpeningRef]struct{} // nil: not followed

	opened, erased uint64
}

func (o *openings) read(ctx context.Context, src Source, from, to uint64) error {
	if o.missing == nil {
		return nil
	}
	o.page = map[uint64][]audit.Opening{}
	return src.Ledger.Openings(ctx, audit.OpeningQuery{From: from, To: to}, func(s audit.StoredOpenings) error {
		o.page[s.Index] = s.Openings
		return nil
	})
}

func (o *openings) leaf(index uint64, l audit.Leaf) error {
	if o.missing == nil {
		return nil
	}

	stored := o.page[index]
	for _, s := range stored {
		if !s.Opens(l) {
			return violate(index, "the stored opening of its %s does not match the commitment", s.Tag)
		}
	}

	o.opened += uint64(len(stored))
	for _, f := range l.Fields {
		if f.Tag.Committed() && !slices.ContainsFunc(stored, func(s audit.Opening) bool { return s.Tag == f.Tag }) {
			o.missing[audit.OpeningRef{Index: index, Tag: f.Tag}] = struct{}{}
		}
	}

	if l.Op != audit.OpErase {
		return nil
	}

	list, _ := l.Get(audit.TagErased)
	refs, err := audit.ErasedRefs(list)
	if count, _ := l.Uint(audit.TagCount); err != nil || uint64(len(refs)) != count {
		return violate(index, "its list of erased openings is not one of %d", count)
	}

	for _, r := range refs {
		if _, gone := o.missing[r]; !gone {
			return violate(index, "it says that %s of entry %d was erased, but it is still stored or never existed", r.Tag, r.Index)
		}
		delete(o.missing, r)
		o.erased++
	}

	return nil
}

func (o *openings) finish(ctx context.Context, src Source, size uint64) error {
	if o.missing == nil {
		return nil
	}

	err := src.Ledger.Openings(ctx, audit.OpeningQuery{From: size, To: audit.AllEntries}, func(s audit.StoredOpenings) error {
		return violate(size, "openings are stored for entry %d, which does not exist", s.Index)
	})
	if err != nil || len(o.missing) == 0 {
		return err
	}

	first := slices.MinFunc(slices.Collect(maps.Keys(o.missing)), func(a, b audit.OpeningRef) int { return cmp.Compare(a.Index, b.Index) })
	return violate(first.Index, "the opening of its %s is missing, and no entry says that it was erased", first.Tag)
}
