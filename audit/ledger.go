package audit

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Options configures a [Ledger].
type Options struct {
	Node    string // node_id, in every intent
	Build   string // version of the program, in every intent
	Journal *Journal
	// DecisionRows chooses the entries that go into the decision journal. For such an entry it returns, as JSON, the rows that a recovery
	// needs to repeat it, and nil for any other entry. leaf is nil for [Ledger.Write]. An error refuses the write. If DecisionRows is nil,
	// no entry is chosen.
	DecisionRows func(leaf *Leaf, p []RowChange) ([]byte, error)
	Decisions    *Decisions // the decision journal; it needs Journal, and is nil during a recovery
	Anchor       string     // path of the anchor file, against which Open checks the audit log; "" for none
	// CheckpointKeyEntries are the indexes of the entries that generated checkpoint keys after genesis, according to the database.
	// Open needs these keys, because an anchored checkpoint may be signed by one of them alone.
	CheckpointKeyEntries []uint64
	Archived             uint64 // number of archived entries, according to the database
	// Recall brings the openings of an entry back from the archive if they are there, so that they can be erased. It may be nil.
	Recall func(ctx context.Context, index uint64) error

	Log     *slog.Logger
	Now     func() time.Time // default: time.Now
	Queue   int              // how many entries may wait; default: 4,096
	Batch   int              // maximum entries per transaction; default: 1,024
	Shared  bool             // other nodes write to the same database
	Recover bool             // for a recovery: Open does not compare the database with the journal and the anchor
	Retain  time.Duration    // how long personal values are kept; default: DefaultRetain

	KeepRecent bool // [Ledger.Next] will be called, and needs no database for new entries
}

// Ledger appends entries to the tree. A process has one Ledger, and all its writes go through that Ledger's queue. It is safe for
// concurrent use.
type Ledger struct {
	st    Storage
	opt   Options
	queue chan *item
	stop  chan struct{} // closed when Run has ended
	ended atomic.Bool   // Run is ending, and accepts no new items

	mu           sync.RWMutex
	id           LedgerID
	origin       string
	keys         [][]byte // checkpoint keys, SPKI DER: the keys of entry 0, then the keys generated later
	genesisGrant [32]byte // the grant of genesis, for which no officer voted
	replaced     uint64   // see [Ledger.Replaced]
	head         Head     // the newest that this process knows to be committed
	broken       error    // why the audit log is closed; see [Ledger.Broken]
	halted       bool     // see [Ledger.Halt]
	faults       int      // how often it has been closed
	crlsContinue bool     // see [Ledger.ContinueCRLs]

	onForeign []func(uint64, Leaf) // see [Ledger.OnForeign]

	failedGrants map[[32]byte]bool // used only by the sequencer; see [Ledger.noteFailedGrant]

	edge    *Edge         // replaced only by the sequencer, under mu
	newest  newestEntry   // used only by the sequencer
	changed chan struct{} // wakes the checkpointer

	recent  recentEntries
	refused *refusals
	proved  provedLeaves
}

// Open loads the audit log in st, and checks it against the intent journal and the anchor. A database that was rolled back or rewritten
// gives an error that wraps [ErrTampered]. Nothing can be appended until [Ledger.Run] runs. An empty log has a zero [Ledger.ID] until
// [Ledger.Genesis].
func Open(ctx context.Context, st Storage, opt Options) (*Ledger, error) {
	if opt.Now == nil {
		opt.Now = time.Now
	}
	if opt.Queue == 0 {
		opt.Queue = 4096
	}
	if opt.Batch == 0 {
		opt.Batch = 1024
	}
	if opt.Log == nil {
		opt.Log = slog.Default()
	}
	if opt.Retain == 0 {
		opt.Retain = DefaultRetain
	}

	l := &Ledger{
		st:      st,
		opt:     opt,
		queue:   make(chan *item, opt.Queue),
		stop:    make(chan struct{}),
		changed: make(chan struct{}, 1),
		refused: newRefusals(),
	}

	head, err := st.Head(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the audit log's head: %w", err)
	}
	l.head = head
	if l.edge, err = loadEdge(ctx, st, head); err != nil {
		return nil, err
	}

	// The checkpoint keys come first, because the anchor cannot be verified without them.
	if head.Size > 0 {
		if err := l.readGenesis(ctx); err != nil {
			return nil, err
		}

		for _, index := range opt.CheckpointKeyEntries {
			if index == 0 { // a key of genesis, which is loaded already
				continue
			}
			if _, err := l.addCheckpointKey(ctx, index); err != nil {
				return nil, err
			}
		}
	}

	// A recovery exists because the witnesses know more than the database, so comparing them would only refuse it.
	if opt.Recover {
		return l, nil
	}
	if err := compareWitnesses(ctx, l); err != nil {
		return nil, err
	}

	if opt.Journal != nil && opt.Shared {
		if err := opt.Journal.disownUncommitted(ctx, st, head); err != nil {
			return nil, err
		}
	}

	// This must follow the comparison. It voids the decisions that the database lacks, which is right only if nothing was lost.
	if opt.Decisions != nil {
		if err := opt.Decisions.reconcile(ctx, l); err != nil {
			return nil, err
		}
	}

	return l, nil
}

// compareWitnesses checks the audit log against the intent journal and the anchor, and returns an error that wraps [ErrTampered] if it is
// older than they are or differs from them.
func compareWitnesses(ctx context.Context, l *Ledger) error {
	j := l.opt.Journal
	if j == nil {
		_, err := l.compareAnchor(ctx)
		return err
	}
	if err := j.compareSize(l.head); err != nil {
		return err
	}

	// The anchor shows only that some entry differs. The journal may be able to name it, so its error takes precedence.
	anchored, anchorErr := l.compareAnchor(ctx)
	if anchorErr != nil {
		anchored = l.head.Size
	}

	// Archived entries that an anchored checkpoint covers are skipped, so that the server can start without its archive.
	if err := j.compareLeaves(ctx, l.st, l.head, min(anchored, l.opt.Archived)); err != nil {
		return err
	}

	return anchorErr
}

// readGenesis loads the ledger ID, origin and first checkpoint keys from entry 0.
func (l *Ledger) readGenesis(ctx context.Context) error {
	g, err := l.Leaf(ctx, 0)
	if err != nil {
		return err
	}

	// The ID is the hash of entry 0 with the ID left blank. So nobody can change the first keys or officers and keep the ID.
	zero := g
	zero.Ledger = LedgerID{}
	b, err := zero.Encode()
	if err != nil {
		return fmt.Errorf("%w: leaf 0: %v", ErrTampered, err)
	}
	if id := LedgerID(Digest("ledger", b)); id != g.Ledger || g.Kind != KindGenesis {
		return fmt.Errorf("%w: leaf 0 is not the genesis of this audit log", ErrTampered)
	}

	domain, _ := g.Get(TagDomain)
	list, _ := g.Get(TagCheckpointKeys)
	keys, err := ParseList(list)
	if err != nil {
		return fmt.Errorf("%w: leaf 0: %v", ErrTampered, err)
	}
	acts, _ := g.Get(TagActs)

	l.mu.Lock()
	l.id = g.Ledger
	l.origin = Origin(string(domain), g.Ledger)
	l.keys = keys
	l.genesisGrant = GenesisGrant(acts)
	l.mu.Unlock()
	return nil
}

// Append makes an entry durable together with its row changes, or does nothing. It returns once the database and the journals are on disk.
// Errors wrap [ErrUnavailable], [ErrBusy] or [ErrLeaf], or come from a row change or from the entry's precondition. Only after an error
// that also wraps [ErrDisk] or [ErrTampered] may the entry have been committed. Package hsmstore is more cautious, and treats the outcome
// of a done entry as unknown after any ErrUnavailable.
func (l *Ledger) Append(ctx context.Context, e Entry, p ...RowChange) (Appended, error) {
	leaf := Leaf{Kind: e.Kind, Op: e.Op, Ledger: l.ID(), ID: e.ID, Time: l.opt.Now().UTC().Truncate(time.Microsecond), Closes: e.Closes}
	switch {
	case e.Kind == KindGenesis:
		return Appended{}, fmt.Errorf("%w: only Genesis can write a genesis leaf", ErrLeaf)
	case leaf.Ledger == (LedgerID{}):
		return Appended{}, fmt.Errorf("%w: the audit log has no genesis yet", ErrUnavailable)
	}

	if leaf.ID == (OpID{}) {
		leaf.ID = NewOpID()
	}

	// Personal values enter the leaf as commitments, and their openings commit with it as one more row change.
	p = append(p[:len(p):len(p)], l.addCommitments(&e.Fields, leaf, e.Private, e.retainUntil)...)
	leaf.Fields = e.Fields.Sorted()

	it, err := l.newItem(leaf, p)
	if err != nil {
		return Appended{}, err
	}
	it.precondition = e.precondition
	if err := l.submit(ctx, it); err != nil {
		return Appended{}, err
	}

	return Appended{Index: it.leaf.Index, Bytes: it.leaf.Bytes, Leaf: leaf}, nil
}

// newItem encodes an entry for the queue, and finds out whether it belongs in the decision journal.
func (l *Ledger) newItem(leaf Leaf, p []RowChange) (*item, error) {
	b, err := leaf.Encode()
	if err != nil {
		return nil, err
	}

	it := &item{leaf: &StoredLeaf{Kind: leaf.Kind, Closes: leaf.Closes, Bytes: b}, content: leaf, proj: p}
	if leaf.Kind == KindIntent {
		it.leaf.Node = l.opt.Node
	}

	if l.opt.DecisionRows == nil {
		return it, nil
	}
	if it.decisionRows, err = l.opt.DecisionRows(&it.content, p); err != nil {
		return nil, err
	}

	// The rows are stored in the database too, from where other nodes copy them into their own decision journals.
	if it.decisionRows != nil {
		it.proj = append(slices.Clip(p), PutDecisionRecord{it.decisionRows})
	}

	return it, nil
}

// Write durably stores row changes that have no entry, such as an ACME account or order: all of them or none. They go through the same
// queue as entries, so that SQLite has a single writer and never answers "busy".
func (l *Ledger) Write(ctx context.Context, p ...RowChange) error {
	// Without an entry nothing reaches the decision journal, so a row that must survive the loss of the database is refused.
	if l.opt.DecisionRows != nil {
		if _, err := l.opt.DecisionRows(nil, p); err != nil {
			return err
		}
	}
	return l.submit(ctx, &item{proj: p})
}

// Begin makes an intent durable. Only then may the HSM be called. The caller must close the intent with [Ledger.Done],
// [Ledger.Failed] or [Ledger.Orphan].
func (l *Ledger) Begin(ctx context.Context, in Intent, p ...RowChange) (Opened, error) {
	a, err := l.Append(ctx, in.entry(l.opt.Node, l.opt.Build), p...)
	if err != nil {
		return Opened{}, err
	}
	return Opened{Index: a.Index, Hash: LeafHash(a.Bytes), Leaf: a.Leaf}, nil
}

// Done closes an intent whose signature was made. The row changes store the result in the same transaction.
func (l *Ledger) Done(ctx context.Context, o Opened, d Done, p ...RowChange) (Appended, error) {
	return l.Append(ctx, o.closing(KindDone, d.fields(o.Hash)), p...)
}

// Failed closes an intent under which no signature was made.
func (l *Ledger) Failed(ctx context.Context, o Opened, reason string, as []Attempt, p ...RowChange) (Appended, error) {
	return l.Append(ctx, o.closing(KindFailed, failureFields(o, reason, as)), p...)
}

// Orphan closes an intent under which a signature may have been made, but none was released.
func (l *Ledger) Orphan(ctx context.Context, o Opened, reason string, as []Attempt, p ...RowChange) (Appended, error) {
	return l.Append(ctx, o.closing(KindOrphan, failureFields(o, reason, as)), p...)
}

// failureFields returns the fields of a failed or orphan entry.
func failureFields(o Opened, reason string, as []Attempt) Fields {
	var f Fields
	f.Hash(TagIntentHash, o.Hash)
	f.Bytes(TagAttempts, EncodeAttempts(as))
	f.Text(TagReason, reason)
	return f
}

// OpenIntents returns this node's intents that have no closing entry. At startup these are the intents that a crash left open.
func (l *Ledger) OpenIntents(ctx context.Context) ([]Opened, error) {
	return l.openIntents(ctx, l.opt.Node)
}

// openIntents returns the open intents of any node.
func (l *Ledger) openIntents(ctx context.Context, node string) ([]Opened, error) {
	leaves, err := l.st.OpenIntents(ctx, node)
	if err != nil {
		return nil, fmt.Errorf("reading open intents: %w", err)
	}

	var out []Opened
	for _, s := range leaves {
		leaf, err := DecodeLeaf(s.Bytes)
		if err == nil && leaf.Kind != KindIntent {
			err = fmt.Errorf("a %s leaf is listed as an open intent", leaf.Kind)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: leaf %d: %v", ErrTampered, s.Index, err)
		}

		hash := LeafHash(s.Bytes)
		if err := l.CheckIncluded(ctx, s.Index, hash); err != nil {
			return nil, err
		}
		out = append(out, Opened{Index: s.Index, Hash: hash, Leaf: leaf})
	}

	return out, nil
}

// ID returns the ledger ID, which is zero before genesis.
func (l *Ledger) ID() LedgerID {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.id
}

// Head returns the last committed head.
func (l *Ledger) Head() Head {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.head
}

// Options returns the options that the audit log was opened with, defaults filled in.
func (l *Ledger) Options() Options { return l.opt }

// Node returns the node_id of this process.
func (l *Ledger) Node() string { return l.opt.Node }

// Origin returns the checkpoint origin <operator domain>/ledger/<hex ledger_id[:8]>.
func (l *Ledger) Origin() string {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.origin
}

// Broken returns why the audit log is closed, or nil. It then refuses every write, except after [Ledger.ContinueCRLs].
func (l *Ledger) Broken() error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.broken
}

// Genesis is the content of entry 0. The ledger ID is a hash over it, so an auditor who knows the ID also knows the first checkpoint keys
// and officers.
type Genesis struct {
	Random         [32]byte
	Dev            bool
	Domain         string   // operator domain
	Previous       string   // last checkpoint of a predecessor audit log, or ""
	CheckpointKeys [][]byte // SPKI DER
	UserList       [32]byte
	Acts           []string // what may be done without officers until genesis ends
}

// The values of [TagMode].
const (
	ModeDev        = 1 // chancery dev started the audit log
	ModeProduction = 2 // chancery init did
)

// Leaf returns entry 0. Its field Ledger is the ID of the new audit log.
func (g Genesis) Leaf(now time.Time) (Leaf, error) {
	var f Fields
	f.Hash(TagRandom, g.Random)
	mode := uint8(ModeProduction)
	if g.Dev {
		mode = ModeDev
	}
	f.Uint8(TagMode, mode)
	f.Text(TagDomain, g.Domain)
	f.Bytes(TagPrevious, []byte(g.Previous))
	f.List(TagCheckpointKeys, g.CheckpointKeys...)
	f.Hash(TagRoster, g.UserList)

	acts := make([][]byte, len(g.Acts))
	for i, a := range g.Acts {
		acts[i] = []byte(a)
	}
	f.List(TagActs, acts...)

	// The ID is computed from the leaf while its field Ledger is still zero.
	leaf := Leaf{Kind: KindGenesis, Op: OpGenesis, Time: now.UTC().Truncate(time.Microsecond), Closes: NoIndex, Fields: f.Sorted()}
	leaf.ID = OpID(g.Random[:16])
	b, err := leaf.Encode()
	if err != nil {
		return Leaf{}, err
	}
	leaf.Ledger = LedgerID(Digest("ledger", b))
	return leaf, nil
}

// Genesis writes entry 0 of an empty audit log.
func (l *Ledger) Genesis(ctx context.Context, g Genesis, p ...RowChange) error {
	leaf, err := g.Leaf(l.opt.Now())
	if err != nil {
		return err
	}

	b, err := leaf.Encode()
	if err != nil {
		return err
	}
	if l.Head().Size != 0 {
		return fmt.Errorf("%w: the audit log already has a genesis", ErrExists)
	}

	sl := &StoredLeaf{Kind: KindGenesis, Closes: NoIndex, Bytes: b}
	if err := l.submit(ctx, &item{leaf: sl, content: leaf, proj: p}); err != nil {
		return err
	}

	return l.readGenesis(context.WithoutCancel(ctx))
}
