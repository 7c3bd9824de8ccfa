package storetest

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
)

// Memory is an audit.Storage that forgets at exit and fails on command: the tests of the store look at what the store hands to the audit
// log and at what happens when the log fails. TestOnDatabase runs the same journey on the real storage.
type Memory struct {
	Steps *Steps // if not nil: each read and write is one of them

	Mu               sync.Mutex // guards all fields below
	StoredHead       audit.Head
	StoredLeaves     [][]byte
	Applied          []audit.RowChange
	ForgedRecipients []hsmstore.RecipientRecord  // if not nil: what the database was made to say
	Lose             bool                        // the next Update is committed and reported as failed
	Refuse           func(audit.RowChange) error // if not nil: asked about each row change
	TilesErr         error                       // if not nil: why no tile can be read, as when the archive is unavailable
	DeadNodes        []string

	open   map[uint64]audit.StoredLeaf
	closed map[uint64]audit.Kind
	tiles  []audit.Tile
	nonces map[[2][32]byte][32]byte
	fail   error // returned by every Update
}

func newMemory() *Memory {
	return &Memory{open: map[uint64]audit.StoredLeaf{}, closed: map[uint64]audit.Kind{}, nonces: map[[2][32]byte][32]byte{}}
}

// copyFrom copies the entries and rows of a database that has neither open intents nor a full tile.
func (m *Memory) copyFrom(from *Memory) {
	from.Mu.Lock()
	defer from.Mu.Unlock()

	m.StoredHead = from.StoredHead
	m.StoredLeaves = slices.Clone(from.StoredLeaves)
	m.Applied = slices.Clone(from.Applied)
}

// Head implements [audit.Storage].
func (m *Memory) Head(context.Context) (audit.Head, error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.StoredHead, nil
}

// Leaves implements [audit.Storage].
func (m *Memory) Leaves(_ context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	if err := m.Steps.Take("read an entry"); err != nil {
		return err
	}

	m.Mu.Lock()
	part := slices.Clone(m.StoredLeaves[from:min(to, uint64(len(m.StoredLeaves)))])
	m.Mu.Unlock()
	for i, b := range part {
		if err := fn(from+uint64(i), b); err != nil {
			return err
		}
	}
	return nil
}

// Tile implements [audit.Storage].
func (m *Memory) Tile(_ context.Context, level int, n uint64) ([]byte, error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	if m.TilesErr != nil {
		return nil, m.TilesErr
	}

	for _, t := range m.tiles {
		if t.Level == level && t.N == n {
			return t.Data, nil
		}
	}
	return nil, audit.ErrNotFound
}

// KeptHashes finds none: nothing is archived here.
func (m *Memory) KeptHashes(context.Context, uint64) (map[uint64]tlog.Hash, error) {
	return nil, audit.ErrNotFound
}

// PutCheckpoint implements [audit.Storage].
func (m *Memory) PutCheckpoint(context.Context, uint64, string, string) error { return nil }

// LastCheckpoint implements [audit.Storage].
func (m *Memory) LastCheckpoint(context.Context) (string, error) { return "", audit.ErrNotFound }

// UserListRows implements [audit.Storage].
func (m *Memory) UserListRows(context.Context) ([]audit.UserListRow, error) { return nil, nil }

// Recoveries implements [audit.Storage].
func (m *Memory) Recoveries(context.Context) ([]uint64, error) {
	return nil, m.Steps.Take("read the recoveries")
}

// EachDeadNode implements [audit.Storage].
func (m *Memory) EachDeadNode(_ context.Context, _ string, fn func(string) error) error {
	m.Mu.Lock()
	dead := m.DeadNodes
	m.Mu.Unlock()

	for _, node := range dead {
		if err := fn(node); err != nil {
			return err
		}
	}
	return nil
}

// Openings finds none: nothing personal is kept here.
func (m *Memory) Openings(context.Context, audit.OpeningQuery, func(audit.StoredOpenings) error) error {
	return nil
}

// Reconnect implements [audit.Storage].
func (m *Memory) Reconnect(context.Context) error { return nil }

// Scrub implements [audit.Storage].
func (m *Memory) Scrub(context.Context) error { return nil }

// OpenIntents implements [audit.Storage].
func (m *Memory) OpenIntents(_ context.Context, node string) (out []audit.StoredLeaf, _ error) {
	if err := m.Steps.Take("read the open intents"); err != nil {
		return nil, err
	}

	m.Mu.Lock()
	defer m.Mu.Unlock()
	for _, l := range m.open {
		if l.Node == node {
			out = append(out, l)
		}
	}
	slices.SortFunc(out, func(a, b audit.StoredLeaf) int { return int(a.Index) - int(b.Index) })
	return out, nil
}

// Update implements [audit.Storage].
func (m *Memory) Update(_ context.Context, fn func(audit.Tx) error) error {
	m.Mu.Lock()
	defer m.Mu.Unlock()

	if m.fail != nil {
		return m.fail
	}

	tx := &memoryTx{m: m, head: m.StoredHead}
	if err := fn(tx); err != nil {
		return err
	}

	for _, l := range tx.leaves {
		m.StoredLeaves = append(m.StoredLeaves, l.Bytes)
		if l.Kind == audit.KindIntent {
			m.open[l.Index] = l
		}
		if l.Closes != audit.NoIndex {
			delete(m.open, l.Closes)
			m.closed[l.Closes] = l.Kind
		}
	}

	m.StoredHead = tx.head
	m.Applied = append(m.Applied, tx.applied...)
	if m.Lose {
		m.Lose = false
		return fmt.Errorf("%w: connection lost after commit", audit.ErrUncertain)
	}

	return nil
}

type memoryTx struct {
	m       *Memory
	head    audit.Head
	leaves  []audit.StoredLeaf
	applied []audit.RowChange
}

func (t *memoryTx) Head() (audit.Head, error) { return t.head, nil }

func (t *memoryTx) Apart() {}

func (t *memoryTx) Optimistic(audit.Head) {}

func (t *memoryTx) Leaves(_ context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	for i := from; i < to; i++ {
		if err := fn(i, t.m.StoredLeaves[i]); err != nil {
			return err
		}
	}
	return nil
}

func (t *memoryTx) Item(fn func() error) error {
	l, a := len(t.leaves), len(t.applied)
	err := fn()
	if err != nil {
		t.leaves, t.applied = t.leaves[:l], t.applied[:a]
	}
	return err
}

// HSMs returns the HSM records as a database would hold them.
func (m *Memory) HSMs() (out []hsmstore.HSMRecord) {
	m.Mu.Lock()
	defer m.Mu.Unlock()

	for _, p := range m.Applied {
		switch p := p.(type) {
		case record.PutHSM:
			out = slices.DeleteFunc(out, func(r hsmstore.HSMRecord) bool { return r.Name == p.Name })
			out = append(out, p.HSMRecord)
		case record.SetStanding:
			for i := range out {
				if out[i].Name == p.HSM {
					out[i].Standing = p.To
				}
			}
		}
	}

	return out
}

// Conflict is a row change that never fits.
type Conflict struct{}

// RowChange implements [audit.RowChange].
func (Conflict) RowChange() {}

// Note is a row change of a caller.
type Note struct{ Text string }

// RowChange implements [audit.RowChange].
func (Note) RowChange() {}

func (t *memoryTx) Apply(p audit.RowChange, at *audit.StoredLeaf) error {
	if at == nil {
		if err := t.m.Steps.Take(fmt.Sprintf("row %T", p)); err != nil {
			return err
		}
	}

	if k, ok := p.(record.PutKey); ok {
		k.CreationEntry = at.Index
		p = k
	}
	if r, ok := p.(record.PutRecipient); ok {
		r.Leaf = at.Index
		p = r
	}

	if t.m.Refuse != nil {
		if err := t.m.Refuse(p); err != nil {
			return err
		}
	}

	if _, bad := p.(Conflict); bad {
		return audit.ErrConflict
	}

	if n, ok := p.(record.SeenNonce); ok {
		at := [2][32]byte{n.Key, n.R}
		if old, ok := t.m.nonces[at]; ok && old != n.Message {
			return fmt.Errorf("%w: %w", audit.ErrConflict, hsmstore.ErrNonceReused)
		}
		t.m.nonces[at] = n.Message // even if the transaction fails: it never does here
	}

	t.applied = append(t.applied, p)
	return nil
}

func (t *memoryTx) Append(l audit.StoredLeaf) error {
	if t.m.Steps != nil {
		entry, err := audit.DecodeLeaf(l.Bytes)
		must(err)
		if err := t.m.Steps.Take(fmt.Sprintf("entry %s %s", entry.Op, entry.Kind)); err != nil {
			return err
		}
	}

	if l.Closes != audit.NoIndex {
		_, open := t.m.open[l.Closes]
		for _, x := range t.leaves {
			opensIt := x.Kind == audit.KindIntent && x.Index == l.Closes
			open = open || opensIt
			open = open && x.Closes != l.Closes
		}
		if !open {
			return audit.ErrConflict
		}
	}

	t.leaves = append(t.leaves, l)
	return nil
}

func (t *memoryTx) PutTiles(tiles []audit.Tile) error {
	t.m.tiles = append(t.m.tiles, tiles...)
	return nil
}

func (t *memoryTx) SetHead(h audit.Head) error { t.head = h; return nil }

// Leaf decodes one leaf.
func (m *Memory) Leaf(i uint64) audit.Leaf {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	l, err := audit.DecodeLeaf(m.StoredLeaves[i])
	if err != nil {
		panic(err)
	}
	return l
}

// Size returns the number of entries.
func (m *Memory) Size() uint64 {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return uint64(len(m.StoredLeaves))
}

// Closing returns the kind of the entry that closed an intent.
func (m *Memory) Closing(intent uint64) audit.Kind {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.closed[intent]
}

// Keys returns the key records as a database would hold them.
func (m *Memory) Keys() (out []hsmstore.KeyRecord) {
	m.Mu.Lock()
	defer m.Mu.Unlock()

	for _, p := range m.Applied {
		switch p := p.(type) {
		case record.PutKey:
			out = append(out, p.KeyRecord)
		case record.KeyCopied:
			for i := range out {
				if out[i].ID == p.ID {
					out[i].Members = append(slices.Clone(out[i].Members), p.Member)
				}
			}
		case record.KeyGone:
			for i := range out {
				if out[i].ID == p.ID {
					out[i].Members = slices.DeleteFunc(slices.Clone(out[i].Members), func(m string) bool { return m == p.Member })
				}
			}
		case record.KeyDescribed:
			for i := range out {
				if out[i].ID == p.ID {
					out[i].Description = p.Description
				}
			}
		case record.SetKeyState:
			for i := range out {
				if out[i].ID == p.ID {
					out[i].State = p.To
				}
			}
		}
	}

	return out
}

// FailWith makes every Update fail with the error; nil stops the failures.
func (m *Memory) FailWith(fail error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.fail = fail
}

// Orphans returns the Orphaned row changes so far.
func (m *Memory) Orphans() (out []record.Orphaned) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	for _, p := range m.Applied {
		if o, ok := p.(record.Orphaned); ok {
			out = append(out, o)
		}
	}
	return out
}

// Recipients implements [hsmstore.BackupStore].
func (m *Memory) Recipients(context.Context) (out []hsmstore.RecipientRecord, _ error) {
	if err := m.Steps.Take("read the recipients"); err != nil {
		return nil, err
	}

	m.Mu.Lock()
	defer m.Mu.Unlock()

	if m.ForgedRecipients != nil {
		return m.ForgedRecipients, nil
	}

	for _, p := range m.Applied {
		switch p := p.(type) {
		case record.PutRecipient:
			out = slices.DeleteFunc(out, func(r hsmstore.RecipientRecord) bool { return r.Name == p.Name })
			out = append(out, p.RecipientRecord)
		case record.RecipientRemoved:
			for i := range out {
				out[i].Removed = out[i].Removed || out[i].Name == p.Name
			}
		}
	}

	return out, nil
}

// Backups implements [hsmstore.BackupStore].
func (m *Memory) Backups(_ context.Context, name string) (out []record.BackupRecord, _ error) {
	if err := m.Steps.Take("read the backups"); err != nil {
		return nil, err
	}

	m.Mu.Lock()
	defer m.Mu.Unlock()

	for _, p := range m.Applied {
		switch p := p.(type) {
		case record.PutBackup:
			if p.Recipient == name {
				out = slices.DeleteFunc(out, func(b record.BackupRecord) bool { return p.Replaces && b.Key == p.Key })
				out = append(out, p.BackupRecord)
			}
		}
	}

	return out, nil
}
