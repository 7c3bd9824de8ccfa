package dbstore

import (
	"fmt"
	"reflect"

	"chancery/audit"
	"chancery/dbstore/dbkey"
)

// TableSet is what a package below this package tells the core: how its row changes are stored, and what it keeps in memory.
type TableSet struct {
	Writers []Writer

	// Protected lists the tables that grant or revoke access, and are small enough for memory. A table that refers to another table comes
	// after it.
	Protected []Table
	// Checks cover the larger tables, whose rows the store authenticates with [Tx.RowKey].
	Checks []TableCheck
	// Adopt may be nil. It fills the protected tables from the others when a database is taken as it is, which can happen more than once.
	// Its statements run on the database's own tables.
	Adopt func(*Tx) error
	// Tag may be nil. It tags the existing rows after that, and after a change of the secret. In the latter case it gets the previous key,
	// and returns [NotAdopted] unless that vouches for the very values that it tags.
	Tag func(t *Tx, previous *dbkey.Key) error

	// Restorable and Derived list the tables that a repair takes from a backup, and those that it computes.
	Restorable []Restorable
	Derived    []Derived

	// Caches lists everything that the store keeps in memory. They are emptied after a row change whose effect is not declared.
	Caches []Cache
}

// Cache is a copy of rows in memory.
type Cache interface{ Clear() }

// Writer stores the row changes of one type; [Write], [WriteAt] and [WriteTogether] create a Writer. If several stores have a writer for a
// type, all of them run, in the order of the stores.
type Writer interface{ untyped() *writer }

// WriterOf is the [Writer] for row changes of type P. Each commit of such a row change empties the caches of all stores, until
// [WriterOf.KeepsCache] or [WriterOf.Forgets] says otherwise. So a new row change can cost speed, but cannot leave a stale row.
type WriterOf[P audit.RowChange] struct {
	write    func(*Tx, P, *audit.StoredLeaf) error
	together func(*Tx, []P)
	forget   func(P)
}

// Write declares how a row change is stored.
func Write[P audit.RowChange](write func(*Tx, P) error) WriterOf[P] {
	return WriteAt(func(t *Tx, p P, _ *audit.StoredLeaf) error { return write(t, p) })
}

// WriteAt is [Write] for a row change whose rows name the entry that they commit with.
func WriteAt[P audit.RowChange](write func(t *Tx, p P, at *audit.StoredLeaf) error) WriterOf[P] {
	return WriterOf[P]{write: write}
}

// WriteTogether is [Write] for a row change that nearly every item of a batch has. While statements are pipelined, the row changes of a
// transaction are collected, and the argument all queues one statement for them with [Tx.Expect]. Otherwise, and when that statement has
// failed and the batch is repeated, the argument one stores each row change.
func WriteTogether[P audit.RowChange](one func(*Tx, P) error, all func(*Tx, []P)) WriterOf[P] {
	w := Write(one)
	w.together = all
	return w
}

// Forgets declares which cached rows the row change modifies. forget is called after COMMIT even if that has failed, because its outcome
// may be unknown.
func (w WriterOf[P]) Forgets(forget func(P)) WriterOf[P] {
	w.forget = forget
	return w
}

// KeepsCache declares that the row change modifies no cached row of any store, other than the rows that its statements note with
// [Tx.AfterCommit].
func (w WriterOf[P]) KeepsCache() WriterOf[P] { return w.Forgets(func(P) {}) }

// writer is a [WriterOf] as the core keeps it, among the writers of other types.
type writer struct {
	stores   reflect.Type
	write    func(*Tx, audit.RowChange, *audit.StoredLeaf) error
	together func(*Tx, []audit.RowChange) // nil: each is written alone
	forget   func(audit.RowChange)        // nil: the effect is not declared
}

func (w WriterOf[P]) untyped() *writer {
	out := &writer{
		stores: reflect.TypeFor[P](),
		write:  func(t *Tx, p audit.RowChange, at *audit.StoredLeaf) error { return w.write(t, p.(P), at) },
	}
	if w.forget != nil {
		out.forget = func(p audit.RowChange) { w.forget(p.(P)) }
	}

	if w.together != nil {
		out.together = func(t *Tx, all []audit.RowChange) {
			typed := make([]P, len(all))
			for i, p := range all {
				typed[i] = p.(P)
			}
			w.together(t, typed)
		}
	}

	return out
}

// ledgerTableSet declares the row changes of the audit log's own tables.
func ledgerTableSet() TableSet {
	writers := []Writer{
		Write(beginAdoption),
		Write(repairRows),

		WriteAt(putOpenings).KeepsCache(),
		Write((*Tx).eraseOpenings).KeepsCache(),
		WriteAt(keepNotes).KeepsCache(),
		WriteAt(putDecisionRecord).KeepsCache(),
		Write(probe).KeepsCache(),
		WriteAt(putRecovery), // after a recovery, nothing in memory is trusted

		Write(claimArchiving).KeepsCache(),
		WriteAt(putSegment).KeepsCache(),
		Write(dropEntries).KeepsCache(),
		Write(cleared).KeepsCache(),
		Write(putPersonal).KeepsCache(),
		Write(dropPersonal).KeepsCache(),
	}

	return TableSet{
		Writers:   writers,
		Protected: []Table{{Name: "setting", Redact: redactSetting}, {Name: "ledger_recovery"}, {Name: "receipts"}},
		Checks: []TableCheck{
			{Table: "archive_stretch", Intact: segmentsIntact},
			{Table: "archive_key", Intact: archiveKeysIntact},
			{Table: "ledger_lasting", Intact: decisionsIntact},
		},
		Tag:        tagLedger,
		Restorable: []Restorable{restorableDecisions},
		Derived:    []Derived{{Table: "ledger_open", Rebuild: rebuildOpenIntents}, {Table: "kept_notes", Rebuild: rebuildKeptNotes}},
	}
}

func tagLedger(t *Tx, previous *dbkey.Key) error {
	if err := tagSegments(t, previous); err != nil {
		return err
	}
	if err := wrapArchiveKeys(t); err != nil {
		return err
	}
	return tagDecisions(t, previous)
}

// declared is what all stores of a database have declared. It does not change once the database is open.
type declared struct {
	tableSets []TableSet
	writers   map[reflect.Type][]*writer
}

func declare(tableSets []TableSet) declared {
	d := declared{tableSets: append([]TableSet{ledgerTableSet()}, tableSets...), writers: map[reflect.Type][]*writer{}}
	for _, tableSet := range d.tableSets {
		for _, typed := range tableSet.Writers {
			w := typed.untyped()
			d.writers[w.stores] = append(d.writers[w.stores], w)
		}
	}
	return d
}

func (d declared) writersOf(p audit.RowChange) []*writer { return d.writers[reflect.TypeOf(p)] }

// Apply implements [audit.Tx]: it runs the writers that are declared for the type of the row change.
func (t *Tx) Apply(p audit.RowChange, at *audit.StoredLeaf) error {
	writers := t.s.declared.writersOf(p)
	if len(writers) == 0 {
		return fmt.Errorf("dbstore: no way to store a %T", p)
	}

	t.applied = append(t.applied, p)
	for _, w := range writers {
		if err := t.applyWith(w, p, at); err != nil {
			return err
		}
	}
	return nil
}

func (t *Tx) applyWith(w *writer, p audit.RowChange, at *audit.StoredLeaf) error {
	if w.together == nil || !t.pipelined() {
		return w.write(t, p, at)
	}

	alone := func() error { return w.write(t, p, at) }
	return t.WithShortcut(alone, func() error {
		t.gather(w, p)
		return nil
	})
}

// AfterCommit has forget called after COMMIT, whatever its result. It is for a statement that changes a cached row on behalf of several
// kinds of row changes. Where nothing is cached, forget is not called.
func (t *Tx) AfterCommit(forget func()) { t.afterCommit = append(t.afterCommit, forget) }

// updateCaches is called after COMMIT, whatever its result, and before any writer learns of it.
func (t *Tx) updateCaches() {
	if !t.s.db.Cacheable() {
		return
	}
	d := t.s.declared

	for _, forget := range t.afterCommit {
		forget()
	}

	for _, p := range t.applied {
		for _, w := range d.writersOf(p) {
			if w.forget == nil {
				d.clearCaches()
			} else {
				w.forget(p)
			}
		}
	}
}

func (d declared) clearCaches() {
	for _, tableSet := range d.tableSets {
		for _, c := range tableSet.Caches {
			c.Clear()
		}
	}
}
