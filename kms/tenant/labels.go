package tenant

import (
	"slices"

	"chancery/kms/blob"
)

// familyIndex is the part of an [Index] for one family.
type familyIndex struct {
	keys     map[blob.KeyID]*Key
	labels   labelList
	nameless map[string]labelList // by creator
	outdated bool                 // the family must be read again; guarded by Index.following
}

func newFamilyIndex(records []Key) *familyIndex {
	f := &familyIndex{keys: map[blob.KeyID]*Key{}, nameless: map[string]labelList{}}
	for _, record := range records {
		f.enter(record, func(l labelList, one labelled) labelList { return append(l, one) })
	}

	f.labels.sort()
	for _, l := range f.nameless {
		l.sort()
	}
	return f
}

// put adds a key, or replaces it.
func (f *familyIndex) put(record Key) {
	if old := f.keys[record.ID]; old != nil {
		for _, label := range old.Labels() {
			f.labels = f.labels.remove(Position{label, old.ID})
			if old.nameless() {
				f.nameless[old.Creator] = f.nameless[old.Creator].remove(Position{label, old.ID})
			}
		}
	}

	f.enter(record, labelList.insert)
}

// enter keeps what lists need of a record, and has add put its labels into the lists.
func (f *familyIndex) enter(r Key, add func(labelList, labelled) labelList) {
	k := &Key{ID: r.ID, Family: r.Family, Creator: r.Creator, Names: r.Names, Former: r.Former, DestroyAt: r.DestroyAt}
	f.keys[k.ID] = k

	for _, label := range k.Labels() {
		f.labels = add(f.labels, labelled{label, k})
		if k.nameless() {
			f.nameless[k.Creator] = add(f.nameless[k.Creator], labelled{label, k})
		}
	}
}

func (k Key) nameless() bool { return len(k.Names) == 0 && k.Former == "" }

// scan is [Index.Scan] for one span.
func (f *familyIndex) scan(span Span, from Position, limit int, accept func(label string, k *Key) bool) (found []Position) {
	list := f.labels
	if span.NamelessOf != "" {
		list = f.nameless[span.NamelessOf]
	}

	start := max(list.search(from), list.search(Position{Label: span.From}))
	for _, one := range list[start:] {
		beyondSpan := span.To != "" && one.label >= span.To
		if beyondSpan || len(found) == limit {
			break
		}
		if accept(one.label, one.key) {
			found = append(found, one.position())
		}
	}
	return found
}

// labelled is a key under one of its labels.
type labelled struct {
	label string
	key   *Key
}

func (l labelled) position() Position { return Position{l.label, l.key.ID} }

// labelList is sorted by position.
type labelList []labelled

func (l labelList) sort() {
	slices.SortFunc(l, func(a, b labelled) int { return a.position().Compare(b.position()) })
}

// search returns the index of the first item that is not before a position.
func (l labelList) search(p Position) int {
	at, _ := slices.BinarySearchFunc(l, p, func(one labelled, p Position) int { return one.position().Compare(p) })
	return at
}

func (l labelList) withLabel(label string) labelList {
	return l[l.search(Position{Label: label}):l.search(Position{Label: label + "\x00"})]
}

func (l labelList) insert(one labelled) labelList {
	return slices.Insert(l, l.search(one.position()), one)
}

// remove takes out the item at a position, which the list has.
func (l labelList) remove(p Position) labelList {
	at := l.search(p)
	return slices.Delete(l, at, at+1)
}
