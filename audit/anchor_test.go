package audit_test

import (
	"os"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

func anchorText(notes ...string) string { return strings.Join(notes, "\n") + "\n" }

func TestReadAnchorSkipsWhatIsNoCompleteNote(t *testing.T) {
	const first, second = "origin\n1\nroot\n\n— signature\n", "origin\n3\nroot\n\n— signature\n"
	text := "nature\n\n" + first + "\nstray\n\n" + "origin\n2\nro\n" + second + "\n" + "origin\n4\nroot\n\n"

	var notes []string
	err := audit.ReadAnchor(strings.NewReader(text), "origin", func(note string) error {
		notes = append(notes, note)
		return nil
	})

	expect.ErrorIs(t, "ReadAnchor", err, nil)
	expect.Equal(t, "the notes", notes, []string{first, second})
}

func TestEmptyDatabaseOpensWithAnEmptyAnchor(t *testing.T) {
	s := newMemoryStorage(1)
	s.rewrite()
	expect.ErrorIs(t, "Open", errorOf(audit.Open(t.Context(), s, audit.Options{Anchor: writeFile(t, "")})), nil)
}

// newRecoveredStorage returns an audit log that continues from 3 entries, and an anchor with a checkpoint of the abandoned tree.
func newRecoveredStorage(t *testing.T) (s *memoryStorage, anchor string) {
	s = newMemoryStorage(3)
	abandoned := s.fork(3).signed()
	s.addRecovery(3, 4)
	s.grow(audit.TileWidth + 1)
	return s, writeFile(t, anchorText(abandoned, s.signed()))
}

func TestComparingTheAnchorReportsEachFault(t *testing.T) {
	s, anchor := newRecoveredStorage(t)
	open := func() error { return errorOf(audit.Open(t.Context(), s, audit.Options{Anchor: anchor})) }

	sweep(t, "Open", open)
	filefaults.EachFault(t, "Open", open)
}

func TestRecoveryOfACheckpointIsVerified(t *testing.T) {
	s, _ := newRecoveredStorage(t)
	n := s.openNode(t, audit.Options{})
	sweep(t, "RecoveryOf", func() error {
		_, _, _, err := n.RecoveryOf(t.Context(), 4)
		return err
	})

	recovery, root, found, _ := n.RecoveryOf(t.Context(), 4)
	expect.Equal(t, "whether it is found", found, true)
	expect.Equal(t, "the recovery", recovery, audit.Recovered{From: 3, Common: 3, Known: 4})
	expect.Equal(t, "the root", root, must(audit.RootAt(t.Context(), s, s.head.Size, 3)))

	_, _, found, _ = n.RecoveryOf(t.Context(), 5)
	expect.Equal(t, "whether a later checkpoint has a recovery", found, false)
}

func TestOnlyLaterCheckpointsOfAnotherTreeAreSetAside(t *testing.T) {
	s := newMemoryStorage(5)
	atTheLimit, beyond, own := s.fork(2).signed(), s.fork(3).signed(), s.signed()
	text := anchorText(atTheLimit, beyond, own)
	n := s.openNode(t, audit.Options{})
	anchor := writeFile(t, text)
	aside := anchor + ".aside"

	var moved int
	setAside := func() (err error) {
		restoreFile(anchor, text)
		moved, err = n.SetAsideAnchors(t.Context(), anchor, aside, 3)
		return err
	}
	sweep(t, "SetAsideAnchors", setAside)
	filefaults.EachFault(t, "SetAsideAnchors", setAside, sparedFileCalls...)

	expect.Equal(t, "the checkpoints that were moved", moved, 1)
	expect.Equal(t, "the anchor", readFile(anchor), anchorText(atTheLimit, own))
	expect.Equal(t, "the copy", readFile(aside), text)
}

// sparedFileCalls prepare an attempt, clean up, or have a fallback.
var sparedFileCalls = []string{"restoreFile", "os.Remove", "os.statOrZero", "os.Stat\n", "os.Lstat", "os.Readlink", "safefile.IsAt"}

func restoreFile(path, text string) { must(0, os.WriteFile(path, []byte(text), 0o600)) }

func TestContinuesComparesACheckpointWithTheTree(t *testing.T) {
	s := newMemoryStorage(4)
	for name, c := range map[string]struct {
		note string
		want bool
	}{
		"the head":     {s.signed(), true},
		"another tree": {s.fork(3).signed(), false},
		"a later tree": {s.fork(4).signed(), false},
	} {
		sweep(t, name, func() error { return errorOf(audit.Continues(t.Context(), s, 4, s.origin(), c.note)) })
		expect.Equal(t, name, must(audit.Continues(t.Context(), s, 4, s.origin(), c.note)), c.want)
	}

	expect.Error(t, "a text", errorOf(audit.Continues(t.Context(), s, 4, s.origin(), "x")), "three lines")
}
