package replay

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"reflect"
	"slices"

	"chancery/audit"
	"chancery/ca"
	"chancery/feature/recoverypolicy"
	"chancery/hsmstore/record"
)

// namedRow is an element of [audit.DecisionRecord].Rows.
type namedRow struct {
	Name string         `json:"name"`
	Row  jsontext.Value `json:"row"`
}

// DecisionRows implements [audit.Options].DecisionRows. Issuance, signing and encryption pass it without an allocation.
func (t *Table) DecisionRows(leaf *audit.Leaf, rowChanges []audit.RowChange) ([]byte, error) {
	if leaf == nil {
		return nil, t.checkWithoutEntry(rowChanges)
	}
	if !t.isNeededForRecovery(leaf, rowChanges) {
		return nil, nil
	}

	out := []namedRow{}
	for _, p := range rowChanges {
		i := slices.IndexFunc(t.journaled, func(f recoverypolicy.Format) bool { return f.Of == reflect.TypeOf(p) })
		if i < 0 {
			continue
		}
		text, err := json.Marshal(t.journaled[i].Part(p), json.OmitZeroStructFields(true), jsontext.AllowInvalidUTF8(true))
		if err != nil {
			return nil, fmt.Errorf("encoding a %T for the decision journal: %w", p, err)
		}
		out = append(out, namedRow{t.journaled[i].Name, text})
	}

	return json.Marshal(out)
}

// isNeededForRecovery reports whether a recovery needs an entry. Of the uses of keys it needs the entries that make a key usable or create
// a CA.
func (t *Table) isNeededForRecovery(leaf *audit.Leaf, rowChanges []audit.RowChange) bool {
	switch leaf.Kind {
	case audit.KindEvent:
		return t.replayed[leaf.Op]
	case audit.KindIntent:
		_, granted := leaf.Get(audit.TagGrant)
		return granted && (leaf.Op == audit.OpKeyProof || leaf.Op == audit.OpCertificate)
	case audit.KindDone:
		return slices.ContainsFunc(rowChanges, func(p audit.RowChange) bool {
			switch p.(type) {
			case record.SetKeyState, record.KeyCopied, ca.PutIssuer, ca.PutCrossCertificate, ca.PutSubordinate:
				return true
			}
			return false
		})
	}

	return false
}

// checkWithoutEntry refuses a row that is promised to return, but that no journal would hold.
func (t *Table) checkWithoutEntry(rowChanges []audit.RowChange) error {
	for _, p := range rowChanges {
		if shares, ok := p.(record.PutShares); ok && !shares.Current { // its entry follows when the PIN has changed
			continue
		}
		if t.returning[reflect.TypeOf(p)] {
			return fmt.Errorf("a %T must be written with an entry, or a recovery would lose it", p)
		}
	}
	return nil
}

// entry is a lost entry with its place in the lost audit log.
type entry struct {
	recoverypolicy.Entry
	index uint64 // the index that the entry had
	hash  [32]byte
}

func (t *Table) decodeEntry(l audit.DecisionRecord) (*entry, error) {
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
		i := slices.IndexFunc(t.journaled, func(f recoverypolicy.Format) bool { return f.Name == n.Name })
		if i < 0 {
			return nil, fmt.Errorf("a row of kind %q is from a newer version", audit.Text(n.Name, 40))
		}
		p, err := t.journaled[i].Decode(n.Row)
		if err != nil {
			return nil, err
		}
		e.Rows = append(e.Rows, p)
	}

	return e, nil
}
