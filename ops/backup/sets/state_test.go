package sets

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/internal/redolog"
	"chancery/test/kit/expect"
)

func (n *node) restorable(after time.Duration) error {
	return n.keeper.States()[0].Restorable(time.Now().Add(after))
}

func TestOnlyACurrentSetElsewhereIsRestorable(t *testing.T) {
	n := newNode(t)
	sameDisk := true
	n.cfg.Destinations[0].SameDisk = func() (bool, error) { return sameDisk, nil }
	n.restart()
	expect.ErrorIs(t, "before the first set", n.restorable(0), ErrNoSet)

	n.backUp()
	n.restart()
	expect.ErrorIs(t, "on the CA's disk", n.restorable(0), ErrSameDisk)

	sameDisk = false
	n.keeper.writeDue(t.Context(), time.Now())
	expect.Outcome(t, "once a share is mounted", n.restorable(0), "")
	expect.ErrorIs(t, "while an update hangs", n.restorable(MaxLoss+time.Second), ErrBehind)

	n.damage = errors.New("a forged row")
	n.backUp()
	expect.ErrorIs(t, "with a damaged database", n.restorable(0), ErrUnsound)
}

func TestSetFromBeforeARecoveryIsNotRestorable(t *testing.T) {
	n := newNode(t)
	n.backUp()
	n.past.Recoveries++
	n.restart()
	expect.ErrorIs(t, "after a recovery", n.restorable(0), ErrNoSet)

	n.backUp()
	expect.Outcome(t, "with a new set", n.restorable(0), "")
}

func TestSetThatWasDamagedAtTheDestinationIsReplaced(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	expect.Outcome(t, "cutting a part", os.Truncate(filepath.Join(n.folder, partName(set.Name, 0)), 100), "")

	expect.Equal(t, "a set is due", n.isDue(0), true)
	n.restart()
	expect.ErrorIs(t, "until it is written", n.restorable(0), ErrNoSet)
}

func TestChangedConfigurationNeedsANewSet(t *testing.T) {
	n := newNode(t)
	n.cfg.Source.Settings = []string{filepath.Join(n.cfg.StateDir, "chancery.yaml")}
	n.write("chancery.yaml", "first\n")
	n.restart()
	n.backUp()
	expect.Equal(t, "a set is due", n.isDue(0), false)

	n.write("chancery.yaml", "second\n")
	expect.Equal(t, "a set is due after the change", n.isDue(0), true)
	settings, _ := n.unpacked(n.backUp(), Settings+"/chancery.yaml")
	expect.Equal(t, "the file in it", settings, "first\nsecond\n")
}

func TestJournalsAloneDoNotKeepASetCurrent(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	complete := n.keeper.States()[0].Complete

	n.redo.fail = redolog.ErrGap
	n.decide("decision 2\n")
	expect.Equal(t, "updates", len(n.updates(set)), 1)
	expect.Equal(t, "the set is as complete as before", n.keeper.States()[0].Complete.Equal(complete), true)

	n.restart()
	expect.Equal(t, "the set is as complete after a restart", n.keeper.States()[0].Complete.Equal(complete), true)

	n.redo.fail = nil
	n.flush()
	expect.Equal(t, "the set has caught up", n.keeper.States()[0].Complete.After(complete), true)
}

func TestFailedSetIsRepeatedWhenTheOutageEnds(t *testing.T) {
	n := newNode(t)
	n.backUp()
	expect.Outcome(t, "unmounting", os.Rename(n.folder, n.folder+".away"), "")
	n.decide("decision 2\n")
	n.keeper.writeDue(t.Context(), time.Now())
	n.follow()
	expect.Equal(t, "requests for a set in the outage", len(n.keeper.needsSet), 0)

	expect.Outcome(t, "mounting", os.Rename(n.folder+".away", n.folder), "")
	n.follow()
	expect.Equal(t, "requests for a set after the outage", len(n.keeper.needsSet), 1)
}

func TestFailedSetIsRepeatedWhenUpdatesDependOnIt(t *testing.T) {
	n := newNode(t)
	n.backUp()
	n.keeper.cfg.Source.CopyDatabase = func(context.Context, string) error { return errors.New("no room") }
	expect.Error(t, "the set", n.keeper.WriteNow(t.Context(), false)[0].Err, "no room")

	n.redo.fail = redolog.ErrGap
	n.follow()
	expect.Equal(t, "requests for a set", len(n.keeper.needsSet), 1)
	expect.Equal(t, "the set is urgent", awaitsSet(n.keeper.States()[0]), true)
}

func TestPauseBetweenAttempts(t *testing.T) {
	for name, c := range map[string]struct {
		failures int
		took     time.Duration
		urgent   bool
		want     time.Duration
	}{
		"no failure":                {0, 0, true, checkInterval},
		"the first failure":         {1, 0, false, firstRetry},
		"many failures":             {100, 0, false, longestPause},
		"many failures, but urgent": {100, 0, true, urgentPause},
		"a large database":          {100, time.Minute, true, 4 * time.Minute},
	} {
		expect.Equal(t, name, pauseAfter(c.failures, c.took, c.urgent), c.want)
	}
}

func TestCopyFromACrashIsRemoved(t *testing.T) {
	n := newNode(t)
	left := n.cfg.Source.workFolder()
	for name, remove := range map[string]func(){
		"at the start": n.keeper.removeLeftovers,
		"at a move":    func() { expect.Outcome(t, "RemoveCopies", RemoveCopies(filepath.Dir(left)), "") },
	} {
		expect.Outcome(t, "leaving a copy", os.MkdirAll(filepath.Join(left, Database), 0o700), "")
		remove()
		_, err := os.Stat(left)
		expect.ErrorIs(t, name, err, os.ErrNotExist)
	}
}

func TestUncompressedUpdateIsRead(t *testing.T) {
	u, err := readUpdate(strings.NewReader(`{"secret":"s","tails":[]}`))
	expect.Outcome(t, "readUpdate", err, "")
	expect.Equal(t, "its secret", u.Secret, "s")
}
