package watch

import (
	"fmt"
	"reflect"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
	"chancery/verifier/watch/report"
)

// The files in the state folder.
const (
	positionFile   = "position.json"
	followerFile   = "follower.json"
	checkpointFile = "checkpoint" // a copy for users, as --trusted-checkpoint takes it
)

const stateVersion = 1

// position is what the watch must never forget.
type position struct {
	Version  int              `json:"version"`
	Ledger   string           `json:"ledger"`
	From     *uint64          `json:"from,omitzero"` // as given at the first start
	Verified check.Checkpoint `json:"verified"`
	Reported uint64           `json:"reported"` // entries below this one are not reported again

	// These are from the last poll that reached the newest checkpoint and found nothing wrong.
	Keys       [][]byte              `json:"keys"`          // the keys that sign checkpoints
	Recoveries []leaf.Hash           `json:"recoveries"`    // their grants. None of them can excuse a later fork
	Open       map[uint64]openIntent `json:"open,omitzero"` // by their entries

	Grew    time.Time `json:"grew,omitzero"`    // when the log was last seen to grow
	Failing time.Time `json:"failing,omitzero"` // since when no poll has succeeded
	Silent  bool      `json:"silent,omitzero"`  // the silence was reported
	Alarm   alarm     `json:"alarm,omitzero"`   // the alarm that was reported, and is not over
}

// hasBegun reports whether a poll has ever reached the newest checkpoint.
func (p *position) hasBegun() bool { return len(p.Keys) > 0 }

// beginAgain is the advice when the position is lost. A watch that simply began again would accept any history.
const beginAgain = "keep the folder, verify an export with its " + checkpointFile + " as --trusted-checkpoint, " +
	"and begin with a new one and --from 0"

func (w *Watch) loadPosition() error {
	w.position.Version = stateVersion
	if _, err := w.folder.ReadJSON(positionFile, &w.position); err != nil {
		return fmt.Errorf("%w; if that cannot be repaired, %s", err, beginAgain)
	}
	w.stored = w.position

	kept, err := w.folder.Read(checkpointFile)
	if err != nil {
		return err
	}

	p := &w.position
	switch {
	case p.Verified.Size == 0 && kept != nil:
		return fmt.Errorf("%s is missing or empty, but this watch has verified a log before; %s", w.folder.Path(positionFile), beginAgain)
	case p.Version != stateVersion:
		return fmt.Errorf("%s has version %d, which this program does not know", w.folder.Path(positionFile), p.Version)
	case p.Verified.Size == 0: // until something is verified, a mistyped ID or --from can be corrected
		p.Ledger = w.Ledger
		p.From = w.From
	case p.Ledger != w.Ledger:
		return fmt.Errorf("%s is the state of audit log %s; give each audit log a folder of its own", w.Folder, p.Ledger)
	case w.From != nil && (p.From == nil || *p.From != *w.From):
		return fmt.Errorf("--from is for the first start, and %s has begun elsewhere; leave it out, or name a new folder", w.Folder)
	}
	return nil
}

// savePosition writes the position if it has changed, so a poll that finds nothing new writes nothing.
func (w *Watch) savePosition() error {
	if reflect.DeepEqual(w.position, w.stored) {
		return nil
	}
	if err := w.folder.WriteJSON(positionFile, w.position); err != nil {
		return err
	}

	moved := w.position.Verified != w.stored.Verified
	w.stored = w.position
	if !moved {
		return nil
	}
	return w.folder.Write(checkpointFile, []byte(w.position.Verified.Note))
}

// savedFollower only saves time. Without it the log is verified from entry 0.
type savedFollower struct {
	Version  int             `json:"version"`
	Followed check.Followed  `json:"followed"`
	History  *report.History `json:"memory"`
}

func (w *Watch) followerOptions() check.Options {
	return check.Options{Ledger: w.Ledger, ReplacementKeys: w.ReplacementKeys, Observe: w.observe}
}

// resetFollower begins before entry 0.
func (w *Watch) resetFollower() {
	w.follower = check.NewFollower(w.followerOptions())
	w.memory = report.NewHistory()
	w.saved = 0
	w.pending = nil
}

// loadFollower continues from the saved state if there is one.
func (w *Watch) loadFollower() {
	w.resetFollower()
	if err := w.resumeFollower(); err != nil {
		w.say("the log is verified from entry 0 again, because the saved state cannot be used: %v", err)
	}
}

func (w *Watch) resumeFollower() error {
	saved := savedFollower{History: report.NewHistory()}
	found, err := w.folder.ReadJSON(followerFile, &saved)
	if err != nil || !found {
		return err
	}

	verified := saved.Followed.Verified
	isAhead := verified.Size > w.position.Verified.Size
	isOfAnotherTree := verified.Size == w.position.Verified.Size && verified.Root != w.position.Verified.Root
	if saved.Version != stateVersion || saved.History == nil || isAhead || isOfAnotherTree {
		return fmt.Errorf("%s does not belong to %s", followerFile, positionFile)
	}

	follower, err := check.ResumeFollower(saved.Followed, w.followerOptions())
	if err != nil {
		return err
	}

	w.follower = follower
	w.memory = saved.History
	w.saved = follower.Size()
	return nil
}

// isSaveDue lets the distance between two saves grow with the state, so that their cost for each entry stays the same.
func (w *Watch) isSaveDue() bool { return w.follower.Size()-w.saved >= max(4096, w.saved/8) }

// saveFollower does nothing unless the follower has new entries and is exactly at the position on disk, with all of them reported.
func (w *Watch) saveFollower() error {
	if w.follower == nil || w.follower.Size() == w.saved {
		return nil
	}
	size := w.stored.Verified.Size
	isAtPosition := w.follower.Size() == size && w.follower.Verified().Size == size
	if !isAtPosition || w.stored.Reported != size {
		return nil
	}

	followed, err := w.follower.Save()
	if err != nil {
		return err
	}
	if err := w.folder.WriteJSON(followerFile, savedFollower{Version: stateVersion, Followed: followed, History: w.memory}); err != nil {
		return err
	}

	w.saved = size
	return nil
}
