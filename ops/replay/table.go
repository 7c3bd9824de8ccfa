package replay

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"chancery/audit"
	"chancery/feature"
	"chancery/feature/recoverypolicy"
)

// Table has the recovery policy of every audit log operation and every row change of the program. It never changes once it is made.
type Table struct {
	kinds     []recoverypolicy.Kind
	journaled []recoverypolicy.Format
	replayed  map[audit.Op]bool     // the events that are journaled
	returning map[reflect.Type]bool // the row changes of the kinds that return in a recovery
}

// NewTable joins the records that every CA has with the records of the features. It must be given all features, whether they are on or not.
func NewTable(features feature.List) *Table {
	t := &Table{
		kinds:     kinds(features),
		journaled: slices.Clone(journaled),
		replayed:  map[audit.Op]bool{},
		returning: map[reflect.Type]bool{},
	}

	for _, k := range t.kinds {
		t.journaled = append(t.journaled, k.Journaled...)
		if k.Recovery != recoverypolicy.Returns {
			continue
		}

		for _, op := range k.Ops {
			t.replayed[op] = true
		}
		for _, p := range k.Rows {
			t.returning[reflect.TypeOf(p)] = true
		}
	}
	return t
}

// Kinds returns all kinds, in the order in which they are reported.
func (t *Table) Kinds() []recoverypolicy.Kind { return slices.Clone(t.kinds) }

// GoneInRestore names what no manifest holds.
func (t *Table) GoneInRestore() (out []string) {
	for _, k := range t.kinds {
		if k.Restore == recoverypolicy.Gone && !slices.Contains(out, k.What) {
			out = append(out, k.What)
		}
	}
	return out
}

// CheckReplayers reports an error unless the journaled operations, and no others, have one replayer each. Without a replayer, a recovery
// would pass over a revocation in silence.
func (t *Table) CheckReplayers(features []feature.Stored) error {
	found := map[audit.Op]int{}
	for op := range replayers {
		found[op]++
	}
	for _, f := range features {
		if f.Replayers == nil {
			continue
		}
		for op := range f.Replayers() {
			found[op]++
		}
	}

	for op := range t.replayed {
		if found[op] != 1 {
			return fmt.Errorf("operation %s returns in a recovery, and has %d replayers", op, found[op])
		}
	}
	for op := range found {
		if !t.replayed[op] {
			return fmt.Errorf("operation %s has a replayer, but does not return in a recovery", op)
		}
	}
	return nil
}

// featureReplayers returns the replayers of the features for one pass.
func featureReplayers(features []feature.Stored) map[audit.Op]recoverypolicy.Replayer {
	all := map[audit.Op]recoverypolicy.Replayer{}
	for _, f := range features {
		if f.Replayers != nil {
			maps.Copy(all, f.Replayers())
		}
	}
	return all
}
