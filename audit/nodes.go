package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/mod/sumdb/tlog"
)

// Several nodes write one ledger on one PostgreSQL. The lock on the head row orders them: a node that gets it and finds the
// head ahead of its last write first loads what the others have written, checks it against the head, notes it in its own
// journal, and notifies subscribers ([Ledger.OnForeign]). So each entry is written by a node that knows all earlier ones.

// followInterval is how often a node that writes nothing looks for what others wrote.
const followInterval = time.Second

// OnForeign registers fn to be called for each leaf that another node wrote, in order, before this node writes anything after
// it. The sequencer calls fn, so it must neither block nor write to the ledger. Several may be registered; each sees only the
// leaves after its registration.
func (l *Ledger) OnForeign(fn func(index uint64, leaf Leaf)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.foreign = append(slices.Clip(l.foreign), fn)
}

// ErrLost accompanies ErrTampered when entries that this process knows to be committed are missing. Where several nodes share
// a database the sequencer, which polls once a second, then stops the server.
var ErrLost = errors.New("the database lost entries that it had committed, as after a failover to a standby that was not synchronous")

// Lost is the ErrTampered of a database whose head has fewer entries than a process knows
// to be committed.
func Lost(has, known uint64) error {
	return fmt.Errorf("%w: head has size %d, this process knows %d: %w", ErrTampered, has, known, ErrLost)
}

// CheckHeadStored checks a head that this process knows against the database: after a failover another node may have
// continued from a point where this node's entries were lost. That error wraps [ErrLost].
func CheckHeadStored(ctx context.Context, r Reader, head Head) error {
	now, err := r.Head(ctx)
	if err != nil {
		return fmt.Errorf("reading the head: %w", err)
	}
	if now.Size < head.Size {
		return Lost(now.Size, head.Size)
	}

	stored := hashes(ctx, r, now.Size)
	root, err := tlog.TreeHash(int64(head.Size), stored)
	if err != nil {
		return fmt.Errorf("computing the tree of %d entries: %w", head.Size, err)
	}
	if root == head.Root() {
		return nil
	}

	whole, err := tlog.TreeHash(int64(now.Size), stored)
	if err != nil {
		return fmt.Errorf("computing the tree of %d entries: %w", now.Size, err)
	}
	if whole != now.Root() { // no failover leaves a database that contradicts itself
		return fmt.Errorf("%w: stored tiles and leaves do not produce the root of head %d", ErrTampered, now.Size)
	}

	return fmt.Errorf("%w: the first %d entries differ from those that this process knows: %w", ErrTampered, head.Size, ErrLost)
}

// catchUp loads what other nodes have written up to head. Only the sequencer calls it. The new entries must continue from
// what this node knows; a head that went back does not: the database lost what it had committed.
func (l *Ledger) catchUp(ctx context.Context, head Head) error {
	behind := fmt.Errorf("%w: head has size %d, this process knows %d", ErrTampered, head.Size, l.edge.Size())
	switch {
	case !l.opt.Shared:
		return behind
	case head.Size < l.edge.Size():
		return Lost(head.Size, l.edge.Size())
	case head.Size == l.edge.Size() || l.edge.Size() == 0:
		return behind
	}

	l.mu.RLock()
	id, tell := l.id, l.foreign
	l.mu.RUnlock()
	next := l.edge.clone()
	var recs []journalRecord

	var leaves []Leaf
	err := l.st.Leaves(ctx, l.edge.Size(), head.Size, func(index uint64, b []byte) error {
		leaf, err := DecodeLeaf(b)
		if err != nil {
			return fmt.Errorf("%w: entry %d of another node: %v", ErrTampered, index, err)
		}
		if node, _ := leaf.Get(TagNode); leaf.Ledger != id || leaf.Kind == KindIntent && string(node) == l.opt.Node {
			return fmt.Errorf("%w: entry %d cannot have been written by another node", ErrTampered, index)
		}

		next.Add(LeafHash(b))
		recs = append(recs, record(index, b, leaf))
		leaves = append(leaves, leaf)
		return nil
	})
	if err != nil {
		return err
	}
	if !next.Equal(head) {
		return fmt.Errorf("%w: entries %d to %d do not produce the head's tree", ErrTampered, l.edge.Size(), head.Size-1)
	}

	// Every lasting entry is an event, or is followed by one: the result of its request. Issuance alone costs no query.
	if l.opt.Decisions != nil && slices.ContainsFunc(leaves, func(l Leaf) bool { return l.Kind == KindEvent }) {
		if err := l.opt.Decisions.follow(ctx, head.Size); err != nil {
			return err
		}
	}

	if l.opt.Journal != nil { // its fsync comes with the next batch: the writer's own journal has them
		for part := range slices.Chunk(recs, l.opt.Batch) {
			if err := l.opt.Journal.write(part[0].index, part); err != nil {
				return err
			}
		}
	}

	for i, leaf := range leaves {
		for _, fn := range tell {
			fn(recs[i].index, leaf)
		}
		l.newest = newestEntry{at: leaf.Time, foreign: true}
	}

	l.advance(next)
	return nil
}

// pollHead catches up on a node that is not writing. An unresponsive database is ignored; the next write reports it.
func (l *Ledger) pollHead() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()

	head, err := l.st.Head(ctx)
	if err != nil || l.edge.Equal(head) || l.Broken() != nil {
		return nil
	}

	if err := l.catchUp(ctx, head); errors.Is(err, ErrTampered) || errors.Is(err, ErrDisk) {
		l.fence(err)
		if !l.isHalted() {
			return l.Broken()
		}
	}

	return nil
}

// Left are the intents that a node has left open.
type Left struct {
	Node    string
	Intents []Opened
}

// Abandoned calls fn for each other node that has open intents and is no longer running, holding that node's lock: it cannot
// come back before fn has returned.
func (l *Ledger) Abandoned(ctx context.Context, fn func(Left) error) error {
	return l.st.EachDeadNode(ctx, l.opt.Node, func(node string) error {
		open, err := l.openIntents(ctx, node)
		if err != nil || len(open) == 0 {
			return err
		}
		return fn(Left{Node: node, Intents: open})
	})
}
