package audit

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/logformat"
)

// Errors that callers branch on with [errors.Is]. The errors of this package and of its storage wrap them.
var (
	// ErrUnavailable means that the audit log cannot be written now; try later. Nothing was changed, unless the error also wraps [ErrDisk]
	// or [ErrTampered], or the COMMIT of a [Ledger.Write] gave no clear answer.
	ErrUnavailable = errors.New("audit log unavailable")
	// ErrDiskFull says why something is unavailable: the disk of a journal or of the database has no free space.
	ErrDiskFull = logformat.ErrDiskFull
	// ErrNoStandby says why the database is unavailable.
	ErrNoStandby = errors.New("PostgreSQL's commits wait for a synchronous standby that is missing or behind")
	// ErrBusy means that the audit log's queue is full. Nothing was changed; try later.
	ErrBusy = errors.New("audit log queue is full")
	// ErrConflict means that a row change found a state other than the state that it expects.
	ErrConflict = errors.New("state changed concurrently")
	// ErrIntentClosed is the [ErrConflict] of an entry that closes an intent a second time. Other nodes close the intents of a node that
	// seems dead, so it is not the requester's fault; try again.
	ErrIntentClosed = fmt.Errorf("%w: the intent is not open", ErrConflict)
	// ErrExists means that a row change would create something that already exists.
	ErrExists = errors.New("already exists")
	// ErrNotFound means that there is no such row, leaf or tile.
	ErrNotFound = errors.New("not found")
	// ErrTampered means that what is stored contradicts itself or what this process has seen.
	ErrTampered = errors.New("audit log was changed outside the server")
	// ErrFromDatabase is also wrapped by an error that a protected database has raised itself, such as [ErrExists] for a unique index.
	// Anybody who can write to the database can cause that with a trigger, so it is no reason to give up a revocation of access.
	ErrFromDatabase = errors.New("the database has refused a statement")
	// ErrUncertain means that COMMIT gave no clear answer, as when the connection is lost. The head shows whether it succeeded.
	ErrUncertain = errors.New("outcome of a commit is not known")
	// ErrTogether means that one item spoiled the whole transaction, which must be repeated item by item; see [Tx].
	ErrTogether = errors.New("an item of the batch failed")
	// ErrStale means that another node has written since the head that [Tx.Optimistic] was given. Nothing was changed, and the storage
	// will ask for the head in the next transaction.
	ErrStale = errors.New("another node has written first")
	// ErrDisk means that a disk lost data that it had accepted (fsync failed). Nothing more is written until a restart, which
	// reads what is really there.
	ErrDisk = errors.New("disk failed; repair it, then restart")
	// ErrCorrupt means that pages of the database's file are damaged, as a failing disk leaves them.
	ErrCorrupt = errors.New("the database file is damaged")
	// ErrCorruptRows is the [ErrCorrupt] that no new indexes repair.
	ErrCorruptRows = fmt.Errorf("%w in its rows", ErrCorrupt)
	// ErrSchema means that another version of this program has changed the database so that this one cannot use it. Nothing
	// was changed.
	ErrSchema = errors.New("the database schema is not the one this program expects")
)

// Unavailable returns an [ErrUnavailable] with the text of cause. It does not wrap cause, which a caller could take for an answer to its
// own request, such as [ErrExists].
func Unavailable(cause error) error {
	text := strings.TrimPrefix(cause.Error(), ErrUnavailable.Error()+": ")
	return fmt.Errorf("%w: %s", ErrUnavailable, text)
}

// Head is the state of the tree: its size and its compact range, that is, the roots of its largest complete subtrees. The root
// follows from them (RFC 6962 §2.1).
type Head struct {
	Size  uint64
	Range []tlog.Hash // left to right: one hash per set bit of Size, largest first
}

// StoredLeaf is a leaf as Storage keeps it.
type StoredLeaf struct {
	Index  uint64
	Kind   Kind
	Closes uint64 // NoIndex if none
	Node   string // for an intent, the node that must close it
	Bytes  []byte
}

// Tile is one full tile of the tree: 256 hashes of its level (C2SP tlog-tiles).
type Tile struct {
	Level int    // 0 holds leaf hashes, 1 the hashes over full tiles of level 0, …
	N     uint64 // number of the tile in its level
	Data  []byte // 8,192 bytes
}

// Reader reads what is committed.
type Reader interface {
	Head(ctx context.Context) (Head, error)
	// Leaves calls fn for the leaves from..to-1 in order; a gap is an error that wraps ErrTampered.
	Leaves(ctx context.Context, from, to uint64, fn func(index uint64, leaf []byte) error) error
	// Tile returns one full tile, or an error that wraps ErrNotFound.
	Tile(ctx context.Context, level int, n uint64) ([]byte, error)
}

// Storage keeps the audit log. Package dbstore implements it on SQL.
type Storage interface {
	Reader
	// Update runs fn in a write transaction that holds the lock on the head row, and commits if fn returns nil. When Update
	// returns nil, all that fn did is durable: it survives a crash and a power failure. When it returns an error, nothing was
	// done, unless the error wraps ErrUncertain or ErrDisk: then the outcome is unknown.
	Update(ctx context.Context, fn func(Tx) error) error
	// Reconnect is called after ErrUncertain. When it returns nil, that transaction has ended, and the head shows its outcome, which
	// is as durable as any commit. After ErrUnavailable it is worth calling again.
	Reconnect(ctx context.Context) error
	// EachDeadNode calls fn for each node other than self that has open intents and is no longer running.
	// It holds that node's lock meanwhile, so no process with that node_id can write.
	EachDeadNode(ctx context.Context, self string, fn func(node string) error) error
	// OpenIntents returns a node's intents that have no closing entry yet.
	OpenIntents(ctx context.Context, node string) ([]StoredLeaf, error)
	// KeptHashes returns the authentic leaf hashes of an archived entry that stays in the database, and of the other entries of its
	// segment, by index. It does not read the archive. For any other entry the error wraps ErrNotFound.
	KeptHashes(ctx context.Context, index uint64) (map[uint64]tlog.Hash, error)
	// Recoveries returns the indexes of the OpRecovery entries that [PutRecovery] noted.
	Recoveries(ctx context.Context) ([]uint64, error)
	// UserListRows returns every user list that was ever in force, oldest first.
	UserListRows(ctx context.Context) ([]UserListRow, error)
	// Openings calls fn for the openings of each entry that a query selects, in the order of entries. An error from fn stops
	// it and is returned.
	Openings(ctx context.Context, q OpeningQuery, fn func(StoredOpenings) error) error
	// Scrub removes erased values from the database files as far as it can.
	Scrub(ctx context.Context) error
}

// Tx is one write transaction of [Storage.Update].
type Tx interface {
	// Optimistic lets the storage save round trips. Head may then return known without asking the database, and the statements may
	// be sent only with the commit. So a later call, or Update itself, can fail with ErrStale or ErrTogether. It must be the first call of
	// the transaction.
	Optimistic(known Head)
	Head() (Head, error)
	// Leaves is [Reader.Leaves] for the entries that other nodes have written before Head.
	Leaves(ctx context.Context, from, to uint64, fn func(index uint64, leaf []byte) error) error
	// Item runs fn as under a savepoint: if fn fails, its changes are undone and no others. Savepoints are expensive, so a
	// storage may do without them and report a failure as ErrTogether, either here or later when it stores buffered writes.
	// The caller then rolls back, and repeats the transaction after a call of Apart.
	Item(fn func() error) error
	// Apart demands real savepoints, so that items fail individually. It must be the first call of the transaction.
	Apart()
	// Apply carries out a row change. at is the entry that it commits with, or nil.
	Apply(p RowChange, at *StoredLeaf) error
	// Append stores an entry and maintains the list of open intents. It refuses to close an intent twice (ErrIntentClosed).
	Append(leaf StoredLeaf) error
	PutTiles([]Tile) error
	// SetHead advances the head. Unless the transaction is optimistic, a nil result means that only the commit can still fail.
	SetHead(Head) error
}

// Probe is a test write, which shows that a commit reaches the disk. Nothing reads its row.
type Probe struct{ Node string }

// RowChange implements [RowChange].
func (Probe) RowChange() {}
