package watch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/watch/report"
)

// AcceptRecovery lets the watch and its witness continue with the history that begins at the entry of a recovery. It verifies the whole
// log, and requires that the recovery gave up whichever of their last checkpoints the log no longer has.
func (w *Watch) AcceptRecovery(ctx context.Context, entry uint64) error {
	if w.position.Verified.Size == 0 {
		return fmt.Errorf("%s has verified nothing yet, so there is nothing to accept", w.Folder)
	}

	newest, err := w.verifyFromStart(ctx)
	if err != nil {
		return err
	}

	lost, err := w.lostCheckpoints(ctx)
	if err != nil {
		return err
	}

	recovery, err := w.findRecovery(entry)
	if err != nil && len(lost) > 0 && len(w.memory.Recoveries) == 0 {
		return diverges(entry, "the checkpoint of %d entries is lost, and %v", lost[0].Size, err)
	}
	if err != nil {
		return err
	}
	if len(lost) == 0 {
		w.say("the log continues all that this watch has seen, so there is nothing to accept")
		return nil
	}

	// A recovery's range also covers entries that were written after it, and must not excuse their loss.
	if slices.Contains(w.position.Recoveries, recovery.Grant) {
		return diverges(entry, "this watch has followed the log since this recovery, which therefore does not explain the fork")
	}
	for _, c := range lost {
		if !recovery.MayCoverLostEntries(c.Size) {
			return diverges(entry, "this recovery does not explain the loss of the checkpoint of %d entries: %s", c.Size, recovery)
		}
	}

	if err := w.continueAfter(recovery, newest, slices.Contains(lost, w.position.Verified)); err != nil {
		return err
	}
	w.say("accepted entry %d, where %s", entry, recovery)
	return nil
}

// verifyFromStart verifies the log that the server has now, whatever it had before, and reports nothing.
func (w *Watch) verifyFromStart(ctx context.Context) (check.Checkpoint, error) {
	newest, err := w.Server.Checkpoint(ctx)
	if err != nil {
		return check.Checkpoint{}, err
	}

	w.resetFollower()
	return newest, w.catchUp(ctx, newest, check.Checkpoint{}, func() error {
		w.pending = nil
		return nil
	})
}

func (w *Watch) findRecovery(entry uint64) (report.Recovery, error) {
	var entries []uint64
	for _, r := range w.memory.Recoveries {
		if r.Entry == entry {
			return r, nil
		}
		entries = append(entries, r.Entry)
	}

	if len(entries) == 0 {
		return report.Recovery{}, errors.New("the log records no recovery")
	}
	return report.Recovery{}, fmt.Errorf("entry %d is not a recovery; the log has them at the entries %d", entry, entries)
}

// lostCheckpoints returns the checkpoints of the follower and the witness that do not match the entries just verified.
func (w *Watch) lostCheckpoints(ctx context.Context) (lost []check.Checkpoint, err error) {
	kept := []check.Checkpoint{w.position.Verified}
	if w.witness != nil {
		cosigned, _ := w.witness.Seen()
		kept = append(kept, cosigned)
	}

	for _, c := range kept {
		included, err := w.includes(ctx, c)
		if err != nil {
			return nil, err
		}
		if !included {
			lost = append(lost, c)
		}
	}
	return lost, nil
}

// continueAfter moves to the new history. The position comes last, so that the command can be repeated after a crash.
func (w *Watch) continueAfter(recovery report.Recovery, newest check.Checkpoint, hasReportedLostEntries bool) error {
	// Without its saved state, the next start reads all entries, and reports the entries that it has not reported yet.
	if err := w.folder.Remove(followerFile); err != nil {
		return err
	}
	if w.witness != nil {
		if err := w.witness.BeginAt(newest); err != nil {
			return err
		}
	}

	p := &w.position
	if hasReportedLostEntries {
		p.Reported = min(p.Reported, recovery.Kept)
	}
	p.Verified = newest
	p.Grew = time.Now().UTC()
	p.Keys = w.follower.Keys()
	p.Recoveries = grantsOf(w.memory.Recoveries)
	return w.savePosition()
}
