package recovery

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"reflect"
	"slices"

	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore/record"
)

// rowFormat is how one projection appears in the decision journal.
type rowFormat struct {
	name   string
	of     reflect.Type
	part   func(audit.Projection) audit.Projection
	decode func([]byte) (audit.Projection, error)
}

func rowAs[P audit.Projection](name string) rowFormat { return partOf(name, func(p P) P { return p }) }

func partOf[P audit.Projection](name string, part func(P) P) rowFormat {
	return standingFor(name, part)
}

// standingFor journals a row of the type P as one of the type Kept.
func standingFor[P, Kept audit.Projection](name string, part func(P) Kept) rowFormat {
	return rowFormat{
		name: name,
		of:   reflect.TypeFor[P](),
		part: func(p audit.Projection) audit.Projection { return part(p.(P)) },
		decode: func(text []byte) (audit.Projection, error) {
			var p Kept
			err := json.Unmarshal(text, &p)
			return p, err
		},
	}
}

// namedRow is an element of [audit.Lasting].Rows.
type namedRow struct {
	Name string         `json:"name"`
	Row  jsontext.Value `json:"row"`
}

// Lasting implements [audit.Options].Lasting. Issuance, signing and encryption pass it without an allocation.
func Lasting(leaf *audit.Leaf, projections []audit.Projection) ([]byte, error) {
	if leaf == nil {
		return nil, checkWithoutEntry(projections)
	}
	if !lasts(leaf, projections) {
		return nil, nil
	}
	out := []namedRow{}
	for _, p := range projections {
		i := slices.IndexFunc(journaled, func(f rowFormat) bool { return f.of == reflect.TypeOf(p) })
		if i < 0 {
			continue
		}
		text, err := json.Marshal(journaled[i].part(p), json.OmitZeroStructFields(true), jsontext.AllowInvalidUTF8(true))
		if err != nil {
			return nil, fmt.Errorf("encoding a %T for the decision journal: %w", p, err)
		}
		out = append(out, namedRow{journaled[i].name, text})
	}
	return json.Marshal(out)
}

// lasts reports whether a recovery needs an entry. Of the uses of keys it needs those that make a key usable or a CA.
func lasts(leaf *audit.Leaf, projections []audit.Projection) bool {
	switch leaf.Kind {
	case audit.KindEvent:
		return replayers[leaf.Op] != nil
	case audit.KindIntent:
		_, granted := leaf.Get(audit.TagGrant)
		return granted && (leaf.Op == audit.OpKeyProof || leaf.Op == audit.OpCertificate)
	case audit.KindDone:
		return slices.ContainsFunc(projections, func(p audit.Projection) bool {
			switch p.(type) {
			case record.SetKeyState, record.KeyCopied, ca.PutIssuer, ca.PutCrossCertificate, ca.PutSubordinate:
				return true
			}
			return false
		})
	}
	return false
}

// returning are the projections of the kinds that return in a recovery.
var returning = func() map[reflect.Type]bool {
	types := map[reflect.Type]bool{}
	for _, k := range Kinds {
		for _, p := range k.Rows {
			if k.Recovery == Returns {
				types[reflect.TypeOf(p)] = true
			}
		}
	}
	return types
}()

// checkWithoutEntry refuses a row that is promised to return, but that no journal would hold.
func checkWithoutEntry(projections []audit.Projection) error {
	for _, p := range projections {
		if shares, ok := p.(record.PutShares); ok && !shares.Current { // its entry follows when the PIN has changed
			continue
		}
		if returning[reflect.TypeOf(p)] {
			return fmt.Errorf("a %T must be written with an entry, or a recovery would lose it", p)
		}
	}
	return nil
}

// entry is a lost entry as the journal claims it.
type entry struct {
	audit.Leaf
	index uint64 // that it had
	hash  [32]byte
	rows  []audit.Projection
}

func decodeEntry(l audit.Lasting) (*entry, error) {
	leaf, err := audit.DecodeLeaf(l.Leaf)
	if err != nil {
		return nil, err
	}
	var named []namedRow
	if err := json.Unmarshal(l.Rows, &named); err != nil {
		return nil, err
	}
	e := &entry{Leaf: leaf, index: l.Index, hash: audit.LeafHash(l.Leaf)}
	for _, n := range named {
		i := slices.IndexFunc(journaled, func(f rowFormat) bool { return f.name == n.Name })
		if i < 0 {
			return nil, fmt.Errorf("a row of kind %q is from a newer version", audit.Text(n.Name, 40))
		}
		p, err := journaled[i].decode(n.Row)
		if err != nil {
			return nil, err
		}
		e.rows = append(e.rows, p)
	}
	return e, nil
}

func (e *entry) text(t audit.Tag) string {
	b, _ := e.Get(t)
	return string(b)
}

func (e *entry) digest(t audit.Tag) [32]byte {
	h, _ := e.Hash(t)
	return h
}

func (e *entry) has(t audit.Tag) bool {
	_, ok := e.Get(t)
	return ok
}

// set replaces a field, or removes it if the value is empty.
func (e *entry) set(t audit.Tag, value []byte) {
	f := audit.Fields(slices.DeleteFunc(slices.Clone(e.Fields), func(f audit.Field) bool { return f.Tag == t }))
	f.Bytes(t, value)
	e.Fields = f.Sorted()
}

// rowOf returns an entry's first row of a type.
func rowOf[P audit.Projection](e *entry) (row P, ok bool) {
	for _, p := range e.rows {
		if row, ok = p.(P); ok {
			break
		}
	}
	return row, ok
}
