package audit_test

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

var errStorage = errors.New("the storage has failed")

// memoryStorage is a [plainStorage] that commits. Each of its methods is a point of package inject, and can have a hook.
type memoryStorage struct {
	*plainStorage
	hooks sync.Map // by the name of a method, "commit" or "committed": a func() error

	mu       sync.Mutex
	tiles    map[[2]uint64][]byte // by level and number
	openings map[uint64]audit.StoredOpenings
	records  []audit.DecisionRecord
}

func newMemoryStorage(size uint64) *memoryStorage {
	s := &memoryStorage{plainStorage: newPlainStorage(1), tiles: map[[2]uint64][]byte{}, openings: map[uint64]audit.StoredOpenings{}}
	s.userLists = []audit.UserListRow{plainUserList(1)}
	s.grow(size)
	return s
}

// fork returns a copy of the first entries, followed by another one.
func (s *memoryStorage) fork(common uint64) *memoryStorage {
	fork := newMemoryStorage(1)
	fork.id = s.id
	fork.signer = s.signer
	fork.rewrite(s.leaves[0])
	for _, leaf := range s.leaves[1:common] {
		fork.add(leaf)
	}

	fork.add(s.intentOf("fork"))
	return fork
}

func (s *memoryStorage) add(leaf []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.leaves = append(s.leaves, leaf)
	for _, tile := range s.edge.Add(audit.LeafHash(leaf)) {
		s.tiles[[2]uint64{uint64(tile.Level), tile.N}] = tile.Data
	}
	s.head = s.edge.Head()
}

func (s *memoryStorage) grow(size uint64) {
	event := s.entry(audit.KindEvent, audit.OpCounts, nil)
	for s.head.Size < size {
		s.add(event)
	}
}

// addDecision adds an entry with a decision record, as another node would.
func (s *memoryStorage) addDecision() {
	leaf := s.entry(audit.KindEvent, audit.OpConfig, audit.Fields{{Tag: audit.TagReason, Value: fmt.Append(nil, s.head.Size)}})
	s.records = append(s.records, audit.DecisionRecord{Index: s.head.Size, Leaf: leaf, Rows: []byte(`"rows"`)})
	s.add(leaf)
}

// addRecovery adds a recovery that the officers have approved.
func (s *memoryStorage) addRecovery(common, known uint64) {
	terms := recoveryTerms{"recover-ledger", s.head.Size, common, known, s.id, s.head.Root(), [32]byte{1}}
	items, grant := terms.approvedBy("bob", "carol")

	var f audit.Fields
	f.List(audit.TagWarrant, items...)
	f.Hash(audit.TagGrant, grant)
	f.Uint64(audit.TagCommon, common)
	f.Uint64(audit.TagKnown, known)

	s.recoveries = append(s.recoveries, s.head.Size)
	s.add(s.entry(audit.KindEvent, audit.OpRecovery, f))
}

// addCheckpointKey adds the generation of a checkpoint key, and returns its signer.
func (s *memoryStorage) addCheckpointKey() laterSigner {
	signer := laterSigner{newPlainStorage(1).signer, s.head.Size}

	var f audit.Fields
	f.Bytes(audit.TagSPKI, signer.spki())
	f.Hash(audit.TagKey, sha256.Sum256(signer.spki()))
	f.Uint8(audit.TagPurpose, uint8(audit.PurposeCheckpoint))
	f.Hash(audit.TagGrant, [32]byte{7})

	s.add(s.entry(audit.KindEvent, audit.OpKeyGenerate, f))
	return signer
}

// laterSigner has a checkpoint key that was generated after genesis.
type laterSigner struct {
	softSigner
	index uint64
}

func (s laterSigner) SignCheckpoint(ctx context.Context, body []byte) ([]audit.CheckpointLine, error) {
	lines, err := s.softSigner.SignCheckpoint(ctx, body)
	lines[0].CreationEntry = s.index
	return lines, err
}

func (s softSigner) spki() []byte { return must(x509.MarshalPKIXPublicKey(s.key.Public())) }

func (s *memoryStorage) origin() string { return audit.Origin("ca.example", s.id) }

// signedBy returns a checkpoint of the present head.
func (s *memoryStorage) signedBy(signer softSigner) string {
	verifier := must(audit.NoteVerifier(s.origin(), signer.spki()))
	return string(must(note.Sign(&note.Note{Text: string(s.head.Body(s.origin()))}, noteSigner{verifier, signer})))
}

func (s *memoryStorage) signed() string { return s.signedBy(s.signer) }

func (s *memoryStorage) on(name string, hook func() error) { s.hooks.Store(name, hook) }

func (s *memoryStorage) fail(name string, err error) { s.on(name, func() error { return err }) }

func (s *memoryStorage) failOnce(name string, err error) {
	s.on(name, func() error {
		s.hooks.Delete(name)
		return err
	})
}

func (s *memoryStorage) step(name string) error {
	if hook, ok := s.hooks.Load(name); ok {
		return hook.(func() error)()
	}
	return inject.Point(name)
}

func (s *memoryStorage) Head(context.Context) (audit.Head, error) {
	if err := s.step("Head"); err != nil {
		return audit.Head{}, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.head, nil
}

func (s *memoryStorage) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	if err := s.step("Leaves"); err != nil {
		return err
	}

	s.mu.Lock()
	leaves := inMemory(s.leaves)
	s.mu.Unlock()

	if to > uint64(len(leaves)) {
		return fmt.Errorf("entry %d: %w", to-1, audit.ErrNotFound)
	}
	return leaves.Leaves(ctx, from, to, fn)
}

func (s *memoryStorage) Tile(_ context.Context, level int, n uint64) ([]byte, error) {
	if err := s.step("Tile"); err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if data, ok := s.tiles[[2]uint64{uint64(level), n}]; ok {
		return data, nil
	}
	return nil, audit.ErrNotFound
}

func (s *memoryStorage) KeptHashes(context.Context, uint64) (map[uint64]tlog.Hash, error) {
	return after(s.step("KeptHashes"), map[uint64]tlog.Hash(nil), audit.ErrNotFound)
}

func (s *memoryStorage) Recoveries(context.Context) ([]uint64, error) {
	return after(s.step("Recoveries"), s.recoveries, nil)
}

func (s *memoryStorage) UserListRows(context.Context) ([]audit.UserListRow, error) {
	return after(s.step("UserListRows"), s.userLists, nil)
}

func (s *memoryStorage) OpenIntents(context.Context, string) ([]audit.StoredLeaf, error) {
	return after(s.step("OpenIntents"), s.open, nil)
}

func (s *memoryStorage) LastCheckpoint(ctx context.Context) (string, error) {
	s.mu.Lock()
	signed, err := s.plainStorage.LastCheckpoint(ctx)
	s.mu.Unlock()

	return after(s.step("LastCheckpoint"), signed, err)
}

// after returns the result of a method, unless its step has failed.
func after[T any](step error, value T, err error) (T, error) {
	if step != nil {
		var zero T
		return zero, step
	}
	return value, err
}

func (s *memoryStorage) PutCheckpoint(_ context.Context, _ uint64, _, signed string) error {
	if err := s.step("PutCheckpoint"); err != nil || signed == "" {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkpoint = signed
	return nil
}

func (s *memoryStorage) Reconnect(context.Context) error { return s.step("Reconnect") }
func (s *memoryStorage) Scrub(context.Context) error     { return s.step("Scrub") }

func (s *memoryStorage) EachDeadNode(_ context.Context, _ string, fn func(string) error) error {
	return fn("dead")
}

func (s *memoryStorage) Openings(_ context.Context, q audit.OpeningQuery, fn func(audit.StoredOpenings) error) error {
	if err := s.step("Openings"); err != nil {
		return err
	}

	s.mu.Lock()
	openings := maps.Clone(s.openings)
	s.mu.Unlock()

	for _, index := range slices.Sorted(maps.Keys(openings)) {
		isDue := q.Before.IsZero() || openings[index].RetainUntil.Before(q.Before)
		if index < q.From || index >= q.To || !isDue {
			continue
		}
		if err := fn(openings[index]); err != nil {
			return err
		}
	}
	return nil
}

func (s *memoryStorage) DecisionRecords(ctx context.Context, from, to uint64, fn func(audit.DecisionRecord) error) error {
	if err := s.step("DecisionRecords"); err != nil {
		return err
	}

	isOutside := func(r audit.DecisionRecord) bool { return r.Index < from || r.Index >= to }
	return storedRecords(slices.DeleteFunc(slices.Clone(s.records), isOutside)).DecisionRecords(ctx, from, to, fn)
}

func (s *memoryStorage) Update(_ context.Context, fn func(audit.Tx) error) error {
	tx := &memoryTx{memoryStorage: s}
	if err := fn(tx); err != nil {
		return err
	}
	if err := s.step("commit"); err != nil {
		return err
	}

	s.mu.Lock()
	for _, change := range tx.changes {
		change()
	}
	s.mu.Unlock()
	for _, leaf := range tx.appended {
		s.add(leaf)
	}

	if hook, ok := s.hooks.Load("committed"); ok {
		return hook.(func() error)()
	}
	return nil
}

// memoryTx collects what is to be committed.
type memoryTx struct {
	*memoryStorage
	changes  []func()
	appended [][]byte
}

func (tx *memoryTx) Head() (audit.Head, error)   { return tx.memoryStorage.Head(context.Background()) }
func (tx *memoryTx) Optimistic(audit.Head)       { tx.note("Optimistic") }
func (tx *memoryTx) Apart()                      { tx.note("Apart") }
func (tx *memoryTx) Item(fn func() error) error  { return fn() }
func (tx *memoryTx) PutTiles([]audit.Tile) error { return tx.step("PutTiles") }
func (tx *memoryTx) SetHead(audit.Head) error    { return tx.step("SetHead") }

// note runs the hook of a method that cannot fail.
func (tx *memoryTx) note(name string) {
	if hook, ok := tx.hooks.Load(name); ok {
		_ = hook.(func() error)()
	}
}

func (tx *memoryTx) Append(leaf audit.StoredLeaf) error {
	if err := tx.step("Append"); err != nil {
		return audit.Unavailable(err)
	}
	tx.appended = append(tx.appended, leaf.Bytes)
	return nil
}

func (tx *memoryTx) Apply(change audit.RowChange, at *audit.StoredLeaf) error {
	if err := tx.step("Apply"); err != nil {
		return err
	}

	tx.changes = append(tx.changes, func() {
		switch change := change.(type) {
		case audit.PutOpenings:
			tx.openings[at.Index] = audit.StoredOpenings{Index: at.Index, RetainUntil: change.RetainUntil, Openings: change.Openings}
		case audit.EraseOpenings:
			for _, ref := range change.Refs {
				delete(tx.openings, ref.Index)
			}
		case audit.PutDecisionRecord:
			tx.records = append(tx.records, audit.DecisionRecord{Index: at.Index, Leaf: at.Bytes, Rows: change.Rows})
		}
	})
	return nil
}

// memoryNode is an open audit log on a [memoryStorage].
type memoryNode struct {
	*audit.Ledger
	t   *testing.T
	log *logged
}

// openNode opens the audit log as the node "this". Its sequencer does not run yet.
func (s *memoryStorage) openNode(t *testing.T, options audit.Options) memoryNode {
	log := &logged{}
	options.Node = "this"
	options.Log = log.logger()
	return memoryNode{must(audit.Open(t.Context(), s, options)), t, log}
}

// runNode is openNode with a sequencer, which stops when the test ends.
func (s *memoryStorage) runNode(t *testing.T, options audit.Options) memoryNode {
	n := s.openNode(t, options)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := inBackground(func() error { return n.Run(ctx) })

	t.Cleanup(func() {
		stop()
		<-ended
	})
	return n
}

func (n memoryNode) appendEvent(changes ...audit.RowChange) error {
	return errorOf(n.Append(context.WithoutCancel(n.t.Context()), audit.Event(audit.OpCounts, nil), changes...))
}

func inBackground(operation func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- operation() }()
	return result
}

// writeFile creates a file in a new folder, and returns its path.
func writeFile(t *testing.T, text string) string {
	t.Helper()

	path := filepath.Join(t.TempDir(), "file")
	expect.ErrorIs(t, "writing a file", os.WriteFile(path, []byte(text), 0o600), nil)
	return path
}

func readFile(path string) string { return string(must(os.ReadFile(path))) }

// journalOf opens an intent journal with some lines.
func journalOf(t *testing.T, text string) *audit.Journal {
	journal := must(audit.OpenJournal(writeFile(t, text)))
	t.Cleanup(func() { journal.Close() })
	return journal
}

// sweep fails the test unless an operation reports each fault of the storage, and then succeeds.
func sweep(t *testing.T, what string, operation func() error, spared ...string) {
	t.Helper()
	expect.ErrorIs(t, what, inject.EachFault(t, what, operation, spared...), nil)
}
