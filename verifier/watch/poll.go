package watch

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
	"chancery/verifier/watch/remote"
	"chancery/verifier/watch/report"
	"chancery/verifier/watch/webhook"
)

// poll verifies and reports the entries up to the server's newest checkpoint, and compares them with what the witness has seen.
func (w *Watch) poll(ctx context.Context) error {
	// The witness is asked first. A server has stored each checkpoint before it sends it, so its newest cannot be smaller than these.
	w.exhibits = exhibits{verified: w.position.Verified}
	if w.witness != nil {
		w.exhibits.cosigned, w.exhibits.refused = w.witness.Seen()
	}

	newest, err := w.Server.Checkpoint(ctx)
	if err != nil {
		return err
	}
	w.exhibits.served = newest

	if err := checkNotBehind(newest, w.position.Verified); err != nil {
		return err
	}

	// A poll may have failed between two checkpoints, and the server owes nothing for entries that it has not signed.
	if w.follower.Size() > w.follower.Verified().Size && w.follower.Size() >= newest.Size {
		w.loadFollower()
	}

	if err := w.catchUp(ctx, newest, w.position.Verified, w.commit); err != nil {
		return err
	}
	if err := w.compareWithWitness(ctx); err != nil {
		return err
	}
	return w.settle()
}

// checkNotBehind finds the rollbacks and forks that show without any entry.
func checkNotBehind(newest, verified check.Checkpoint) error {
	switch {
	case verified.Size == 0:
		return nil
	case newest.Origin != verified.Origin:
		return &check.Violation{What: fmt.Sprintf("it began %s, and the server now has the log %.100q", verified.Origin, newest.Origin)}
	case newest.Size < verified.Size:
		return diverges(newest.Size, "%d entries were verified before, and now the log ends here: a rollback", verified.Size)
	case newest.Size == verified.Size && newest.Root != verified.Root:
		return diverges(0, "the first %d entries are not those that were verified before: a fork", verified.Size)
	}
	return nil
}

func diverges(index uint64, format string, args ...any) error {
	return &check.Divergence{Index: index, What: fmt.Sprintf(format, args...)}
}

// catchUp takes the follower to a checkpoint, by way of the kept checkpoint. It calls verified at each checkpoint where a step ends.
func (w *Watch) catchUp(ctx context.Context, newest, kept check.Checkpoint, verified func() error) error {
	if newest.Size == 0 {
		return remote.Failure("its checkpoint has no entries")
	}

	progress := time.Now()
	for w.follower.Size() < newest.Size {
		step, err := w.fetchStep(ctx, newest)
		if err != nil {
			return err
		}

		if err := w.follower.Advance(step, kept); err != nil {
			w.follower = nil
			w.exhibits.step = &step
			return err
		}

		if len(step.Checkpoints) > 0 {
			progress = time.Now()
			if err := verified(); err != nil {
				return err
			}
		} else if time.Since(progress) > w.Silence {
			return remote.Failure("it has given entries for %s, and no checkpoint of them", w.Silence)
		}
	}

	return w.follower.CheckComplete()
}

// fetchStep gets all that a step needs before any of it is verified, so a failure of the network never looks like a missing record.
func (w *Watch) fetchStep(ctx context.Context, newest check.Checkpoint) (check.Step, error) {
	step, err := w.Server.Step(ctx, w.follower.Size(), newest)
	if err != nil {
		return check.Step{}, err
	}

	if w.follower.NeedsAuthorities(step.Entries) {
		if step.Authorities, err = w.Server.Authorities(ctx); err != nil {
			return check.Step{}, err
		}
	}
	return step, nil
}

// observe collects the events of an entry, unless it was reported before, or precedes what is asked for.
func (w *Watch) observe(e check.Entry) error {
	p := &w.position
	isAskedFor := p.From == nil && p.hasBegun() || p.From != nil && e.Index >= *p.From

	var filter *report.Filter
	if isAskedFor && e.Index >= p.Reported {
		filter = &w.Filter
	}

	w.pending = append(w.pending, w.memory.Read(e, filter)...)
	return nil
}

// commit reports the events of what was just verified, and then moves the position.
func (w *Watch) commit() error {
	verified := w.follower.Verified()
	if verified.Size < w.position.Verified.Size {
		return nil // the follower is on its way to the position, and only that shows whether these are the same entries
	}

	if err := w.emit(webhook.Normal, w.pending...); err != nil {
		return err
	}
	w.pending = nil

	if verified.Size > w.position.Verified.Size {
		w.position.Verified = verified
		w.position.Grew = time.Now().UTC()
	}
	w.position.Reported = verified.Size
	if err := w.savePosition(); err != nil {
		return err
	}

	if !w.isSaveDue() {
		return nil
	}
	return w.saveFollower()
}

func (w *Watch) emit(priority webhook.Priority, events ...report.Event) error {
	if len(events) == 0 {
		return nil
	}

	var lines bytes.Buffer
	for _, e := range events {
		if !w.JSON {
			lines.WriteString(e.Line())
			continue
		}

		line, err := e.JSON()
		if err != nil {
			return err
		}
		lines.Write(line)
	}

	if w.outbox != nil {
		if err := w.outbox.Put(priority, events); err != nil {
			return err
		}
	}
	_, err := w.Events.Write(lines.Bytes())
	return err
}

// compareWithWitness finds a server that shows the witness one history and the follower another.
func (w *Watch) compareWithWitness(ctx context.Context) error {
	if err := w.requireIncluded(ctx, w.exhibits.cosigned, "has cosigned"); err != nil {
		return err
	}

	// Anybody may have kept a checkpoint that a recovery gave up, and send it.
	refused := w.exhibits.refused
	if slices.ContainsFunc(w.memory.Recoveries, func(r report.Recovery) bool { return r.MayCoverLostEntries(refused.Size) }) {
		return nil
	}
	return w.requireIncluded(ctx, refused, "was sent")
}

func (w *Watch) requireIncluded(ctx context.Context, c check.Checkpoint, role string) error {
	if c == w.agreed[role] {
		return nil
	}

	included, err := w.includes(ctx, c)
	if err != nil {
		return err
	}

	size := w.follower.Size()
	switch {
	case c.Size > size:
		return diverges(size, "the witness %s a checkpoint of %d entries, and now the log ends here: a rollback", role, c.Size)
	case !included:
		return diverges(0, "the first %d entries are not those of a checkpoint that the witness %s: a fork", c.Size, role)
	}

	w.agreed[role] = c
	return nil
}

// includes reports whether a checkpoint is of the verified entries, as the zero value is.
func (w *Watch) includes(ctx context.Context, c check.Checkpoint) (bool, error) {
	if c.Size == 0 {
		return true, nil
	}

	included, err := w.follower.Includes(c, w.Server.Tiles(ctx))
	if err != nil {
		return false, remote.Failure("its tiles of hashes: %w", err)
	}
	return included, nil
}

// settle ends a poll that has found nothing wrong.
func (w *Watch) settle() error {
	if !w.position.hasBegun() && w.position.From == nil {
		w.say("reports begin at entry %d; for earlier ones, run --from 0 with another --state", w.position.Reported)
	}
	if !w.warned {
		w.warned = true
		if from := w.position.From; from != nil && *from > w.position.Verified.Size {
			w.say("warning: nothing is reported before entry %d (--from), and the log has only %d", *from, w.position.Verified.Size)
		}
		for _, name := range w.memory.UnknownKeys(w.Filter.Keys) {
			w.say("warning: --key %s: the log has no key of this name; it is reported if one is made", name)
		}
	}

	if err := w.reportStalled(); err != nil {
		return err
	}

	w.position.Keys = w.follower.Keys()
	w.position.Recoveries = grantsOf(w.memory.Recoveries)
	if err := w.savePosition(); err != nil {
		return err
	}
	return w.updateWitness()
}

func grantsOf(recoveries []report.Recovery) []leaf.Hash {
	grants := []leaf.Hash{}
	for _, r := range recoveries {
		grants = append(grants, r.Grant)
	}
	return grants
}
