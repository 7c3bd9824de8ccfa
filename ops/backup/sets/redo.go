package sets

import (
	"context"
	"errors"
	"time"

	"chancery/internal/redolog"
)

// RedoLog is the database's log of transactions. It is implemented by *dbstore.Store.
type RedoLog interface {
	RedoPosition(ctx context.Context) (redolog.Position, error)
	// ReadRedo returns the records after a position, about limit bytes at most. Errors: [redolog.ErrGap].
	ReadRedo(ctx context.Context, after redolog.Position, limit int) ([]redolog.Record, error)
	// KeepRedo keeps the records after seq for a node until a time, and deletes those that no node needs.
	KeepRedo(ctx context.Context, node string, seq uint64, until time.Time) error
}

const (
	// redoKept is how long the database keeps records for a destination that fails, or for a node that has stopped.
	redoKept = 15 * time.Minute
	// redoBacklog is how many records it keeps longer than that, for up to a day, because they catch up sooner than a new set.
	redoBacklog = 20_000
)

// addRedo reads the transactions that a place lacks. The journals must be sent even if this fails, so it only notes an error.
func (g *growth) addRedo(ctx context.Context, log RedoLog, sent redolog.Position) {
	g.redoPosition = sent
	g.redo, g.redoErr = log.ReadRedo(ctx, sent, partSize)

	size := 0
	for _, record := range g.redo {
		size += len(record.Calls)
		g.redoPosition.Seq = record.Seq
		g.redoPosition.Head = record.After
	}

	if len(g.redo) > 0 {
		g.redo[len(g.redo)-1].Checkpoint = g.checkpoint
	}

	// Deleting many records at once would hold up the database's other writes.
	g.more = g.more || size >= partSize/4
}

// redoHold is what a keeper has asked the database to keep.
type redoHold struct {
	forNewSet *redolog.Position // where the updates of the set that is being written will begin; nil: none is being written

	seq   uint64
	noted time.Time
}

// holdRedoForNewSet returns the position at which the updates of a new set begin, and keeps the later records until
// [Keeper.releaseRedo]. The snapshot is made afterwards, so it has at least the transactions up to that position.
func (k *Keeper) holdRedoForNewSet(ctx context.Context) (redolog.Position, error) {
	k.holding.Lock()
	at, err := k.cfg.Source.Redo.RedoPosition(ctx)
	if err == nil {
		k.hold.forNewSet = &at
	}
	k.holding.Unlock()
	if err != nil {
		return at, err
	}

	// Other nodes delete records too. If the database takes no writes now, they cannot, and the snapshot is needed all the more.
	_ = k.trimRedo(ctx, time.Now())
	return at, nil
}

func (k *Keeper) releaseRedo() {
	k.holding.Lock()
	defer k.holding.Unlock()
	k.hold.forNewSet = nil
}

// trimRedo tells the database which records this node still needs.
func (k *Keeper) trimRedo(ctx context.Context, now time.Time) error {
	k.holding.Lock()
	defer k.holding.Unlock()

	end, err := k.cfg.Source.Redo.RedoPosition(ctx)
	if err != nil {
		return err
	}

	needed := end.Seq
	if at := k.hold.forNewSet; at != nil {
		needed = min(needed, at.Seq)
	}
	for _, s := range k.sites {
		if s.needsRedo(now, end.Seq) {
			needed = min(needed, s.newest().Redo.Seq)
		}
	}

	isCurrent := needed == k.hold.seq && now.Sub(k.hold.noted).Abs() < redoKept/3
	if isCurrent {
		return nil
	}
	if err := k.cfg.Source.Redo.KeepRedo(ctx, k.cfg.Source.Node, needed, now.Add(redoKept)); err != nil {
		return err
	}

	k.hold.seq = needed
	k.hold.noted = now
	return nil
}

// needsRedo reports whether the destination's set can still be continued.
func (s *site) needsRedo(now time.Time, end uint64) bool {
	st := s.state()
	kept := Interval
	if end > s.newest().Redo.Seq+redoBacklog {
		kept = redoKept
	}

	givenUp := st.UpdateErr != nil && now.Sub(st.Complete) > kept
	return st.Set != "" && !givenUp && !errors.Is(st.UpdateErr, redolog.ErrGap)
}
