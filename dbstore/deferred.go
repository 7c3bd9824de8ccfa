package dbstore

import (
	"errors"
	"fmt"
	"slices"

	"chancery/audit"
)

// deferred is the state of a transaction whose items succeed or fail as one, which saves a savepoint for each. On PostgreSQL
// it also collects rows from all items and stores them at the end in one go. If one cannot be stored, the error is
// audit.ErrTogether and the batch is retried item by item.
type deferred struct {
	fast     bool
	leaves   []audit.StoredLeaf
	closed   []int64 // intents
	gathered []gathered
}

// gathered are the row changes that a writer of [WriteTogether] will store with one statement.
type gathered struct {
	writer *writer
	all    []audit.RowChange
}

func (t *Tx) gather(w *writer, p audit.RowChange) {
	i := slices.IndexFunc(t.gathered, func(g gathered) bool { return g.writer == w })
	if i < 0 {
		i = len(t.gathered)
		t.gathered = append(t.gathered, gathered{writer: w})
	}
	t.gathered[i].all = append(t.gathered[i].all, p)
}

// Apart implements [audit.Tx].
func (t *Tx) Apart() { t.fast = false }

// store writes the deferred rows. Entries are deferred in both modes, because their position in the audit log is certain.
func (t *Tx) store() error {
	if len(t.closed) > 0 {
		t.Expect(len(t.closed), "DELETE FROM ledger_open WHERE idx = ANY(?::bigint[])", t.closed)
	}
	for _, g := range t.gathered {
		g.writer.together(t, g.all)
	}
	t.closed, t.gathered = nil, nil
	return t.inMode(runOnly, t.storeLeaves) // Append has recorded them
}

// storeLeaves adds the entries of a transaction, and the open intents among them, in one statement each.
func (t *Tx) storeLeaves() error {
	if len(t.leaves) == 0 {
		return nil
	}

	var index, openIndex []int64
	var kind []int16
	var closes []*int64
	var leaf [][]byte

	var openNode []string
	for _, l := range t.leaves {
		index = append(index, int64(l.Index))
		kind = append(kind, int16(l.Kind))
		leaf = append(leaf, l.Bytes)
		var c *int64
		if l.Closes != audit.NoIndex {
			v := int64(l.Closes)
			c = &v
		}

		closes = append(closes, c)
		if l.Kind == audit.KindIntent {
			openIndex = append(openIndex, int64(l.Index))
			openNode = append(openNode, l.Node)
		}
	}

	t.leaves = nil
	if err := t.Put(
		"INSERT INTO ledger_leaf (idx, kind, closes, leaf) SELECT * FROM unnest(?::bigint[], ?::smallint[], ?::bigint[], ?::bytea[])",
		index, kind, closes, leaf); err != nil {
		if errors.Is(err, audit.ErrExists) {
			return fmt.Errorf("%w: a leaf from %d on already exists in the table ledger_leaf", audit.ErrTampered, index[0])
		}
		return err
	}

	if len(openIndex) == 0 {
		return nil
	}
	return t.Put("INSERT INTO ledger_open (idx, node) SELECT * FROM unnest(?::bigint[], ?::text[])", openIndex, openNode)
}
