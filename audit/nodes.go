package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/mod/sumdb/tlog"
)

// Several nodes can write one audit log in one PostgreSQL database. The lock on the head row orders them. A node that gets the lock and
// finds the head ahead of its own first loads what the other nodes have written, checks it against the head, copies it to its own journals,
// and notifies subscribers ([Ledger.OnForeign]). So each entry is written by a node that knows all earlier entries.

// followInterval is how often a node that writes nothing looks for what others wrote.
const followInterval = time.Second

// OnForeign registers fn to be called for each entry that another node wrote, in order, before this node writes anything after it. The
// sequencer calls fn, so it must neither block nor write to the audit log. Several functions may be registered; each sees only the entries
// after its registration.
func (l *Ledger) OnForeign(fn func(index uint64, leaf Leaf)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onForeign = append(slices.Clip(l.onForeign), fn)
}

// ErrLost accompanies ErrTampered when entries that this process knows to be committed are missing. Where several nodes share
// a database the sequencer, which polls once a second, then stops the server.
var ErrLost = errors.New("the database lost entries that it had committed, as after a failover to a standby that was not synchronous")

// Lost returns the error for a database that has fewer entries than a process knows to be committed. It wraps [ErrTampered] and
// [ErrLost].
func Lost(has, known uint64) error {
	return fmt.Errorf("%w: %w", otherHead(has, known), ErrLost)
}

// otherHead returns the error for a stored head that is not the head that a process knows. Like the sweeper's error, it names the table:
// which of the two finds the damage first is a matter of chance.
func otherHead(has, known uint64) error {
	return fmt.Errorf("%w: the head in the table ledger_head has size %d, this process knows %d", ErrTampered, has, known)
}

// CheckHeadStored checks that the database still begins with the tree of head, which this process knows to be committed. After a
// failover, another node may have continued from a point at which this node's entries were lost. That error wraps [ErrLost].
func CheckHeadStored(ctx context.Context, r Reader, head Head) error {
	now, err := r.Head(ctx)
	if err != nil {
		return fmt.Errorf("reading the head: %w", err)
	}
	if now.Size < head.Size {
		return Lost(now.Size, head.Size)
	}

	stored := hashReader(ctx, r, now.Size)
	root, err := tlog.TreeHash(int64(head.Size), stored)
	if err != nil {
		return fmt.Errorf("computing the tree of %d entries: %w", head.Size, err)
	}
	if root == head.Root() {
		return nil
	}

	// The trees differ. A failover leaves a database that is consistent in itself, so an inconsistent database was tampered with.
	storedRoot, err := tlog.TreeHash(int64(now.Size), stored)
	if err != nil {
		return fmt.Errorf("computing the tree of %d entries: %w", now.Size, err)
	}
	if storedRoot != now.Root() {
		return fmt.Errorf("%w: the tables ledger_tile and ledger_leaf do not produce the root of head %d", ErrTampered, now.Size)
	}

	return fmt.Errorf("%w: the first %d entries differ from those that this process knows: %w", ErrTampered, head.Size, ErrLost)
}

// leafReader is a [Reader] or a [Tx].
type leafReader interface {
	Leaves(ctx context.Context, from, to uint64, fn func(index uint64, leaf []byte) error) error
}

// catchUp loads what other nodes have written, up to head, which differs from this node's own. Only the sequencer calls it.
func (l *Ledger) catchUp(ctx context.Context, from leafReader, head Head) error {
	// The only innocent reason for another head is that other nodes have appended to an existing audit log.
	unexpected := otherHead(head.Size, l.edge.Size())
	switch {
	case !l.opt.Shared:
		return unexpected
	case head.Size < l.edge.Size():
		return Lost(head.Size, l.edge.Size())
	case head.Size == l.edge.Size() || l.edge.Size() == 0:
		return unexpected
	}

	l.mu.RLock()
	id := l.id
	subscribers := l.onForeign
	l.mu.RUnlock()

	// Appending the new entries to our own tree must give the stored head. That also proves that the earlier entries are ours.
	next := l.edge.clone()
	var recs []journalRecord
	var leaves []Leaf
	err := from.Leaves(ctx, l.edge.Size(), head.Size, func(index uint64, b []byte) error {
		leaf, err := DecodeLeaf(b)
		if err != nil {
			return fmt.Errorf("%w: entry %d of another node in the table ledger_leaf: %v", ErrTampered, index, err)
		}

		node, _ := leaf.Get(TagNode)
		intentInOurName := leaf.Kind == KindIntent && string(node) == l.opt.Node
		if leaf.Ledger != id || intentInOurName {
			return fmt.Errorf("%w: entry %d in the table ledger_leaf cannot have been written by another node", ErrTampered, index)
		}

		next.Add(LeafHash(b))
		next.added = append(next.added, slices.Clone(b))
		recs = append(recs, newJournalRecord(index, b, leaf))
		leaves = append(leaves, leaf)
		return nil
	})
	if err != nil {
		return err
	}
	if !next.Equal(head) {
		return otherEntries(l.edge.Size(), head.Size)
	}

	// Every decision record is an event, or is followed by one: the result of its request. So mere issuance costs no query.
	if l.opt.Decisions != nil && slices.ContainsFunc(leaves, func(l Leaf) bool { return l.Kind == KindEvent }) {
		if err := l.opt.Decisions.copyMissing(ctx, head.Size); err != nil {
			return err
		}
	}

	// These lines need no fsync of their own, because the node that wrote the entries has them in its journal.
	if l.opt.Journal != nil {
		for part := range slices.Chunk(recs, l.opt.Batch) {
			if err := l.opt.Journal.write(part[0].index, part); err != nil {
				return err
			}
		}
	}

	for i, leaf := range leaves {
		for _, fn := range subscribers {
			fn(recs[i].index, leaf)
		}
		l.noteFailedGrant(leaf)
		l.newest = newestEntry{at: leaf.Time, foreign: true}
	}

	l.advance(next)
	return nil
}

// otherEntries is the error for entries from..to-1 that do not belong to the stored head.
func otherEntries(from, to uint64) error {
	return fmt.Errorf("%w: entries %d to %d in the table ledger_leaf do not produce the tree in the table ledger_head",
		ErrTampered, from, to-1)
}

// noteFailedGrant remembers a grant that another node has ended as failed. It may be a grant of this node, which the other node presumed
// dead.
func (l *Ledger) noteFailedGrant(leaf Leaf) {
	outcome, _ := leaf.Get(TagOutcome)
	grant, named := leaf.Hash(TagGrant)
	if leaf.Op != OpGrantResult || string(outcome) != "failed" || !named {
		return
	}

	if l.failedGrants == nil {
		l.failedGrants = map[[32]byte]bool{}
	}
	l.failedGrants[grant] = true
}

// checkGrantNotFailed refuses an operation or a signature under such a grant.
func (l *Ledger) checkGrantNotFailed(leaf Leaf) error {
	grant, _ := leaf.Hash(TagGrant)

	// A key that exists is still proved, and an intent that is open is still closed.
	acts := leaf.Kind == KindEvent || leaf.Kind == KindIntent && leaf.Op != OpKeyProof
	if acts && l.failedGrants[grant] {
		return fmt.Errorf("%w: another node has ended the request", ErrConflict)
	}
	return nil
}

// pollHead lets a node that is not writing catch up with the others. It returns an error only if the sequencer must end.
func (l *Ledger) pollHead() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()

	head, err := l.st.Head(ctx)
	if err != nil {
		return nil // the next write reports a database that does not answer
	}
	if l.edge.Equal(head) || l.refusal(OpCRL) != nil {
		return nil
	}

	if err := l.catchUp(ctx, l.st, head); errors.Is(err, ErrTampered) || errors.Is(err, ErrDisk) {
		l.fence(err)
		if !l.isHalted() {
			return l.Broken()
		}
	}

	return nil
}

// Left lists the intents that a stopped node has left open.
type Left struct {
	Node    string
	Intents []Opened
}

// Abandoned calls fn for each other node that has open intents and is no longer running. It holds that node's lock, which is free
// only when the node's database session has ended. So the node cannot come back and use its intents before fn has returned.
func (l *Ledger) Abandoned(ctx context.Context, fn func(Left) error) error {
	return l.st.EachDeadNode(ctx, l.opt.Node, func(node string) error {
		open, err := l.openIntents(ctx, node)
		if err != nil {
			return err
		}
		if len(open) == 0 {
			return nil
		}
		return fn(Left{Node: node, Intents: open})
	})
}
