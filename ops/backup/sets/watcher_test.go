package sets

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"chancery/test/kit/expect"
)

// newestIn returns what a new watcher finds, newest set first.
func newestIn(t *testing.T, place Place, of Watched, recoveries int) (found []Checkpoint, err error) {
	of.IsSigned = isNote
	err = NewWatcher(place, of).Newest(t.Context(), recoveries, func(c Checkpoint) { found = append(found, c) })
	slices.SortFunc(found, func(a, b Checkpoint) int { return strings.Compare(b.Set, a.Set) })
	return found, err
}

// busyBucket lists as Amazon S3 does. One of its sets has the checkpoints of many updates, and each has its file's name as its text.
type busyBucket struct {
	Place
	set   string
	files []string

	lists, gets atomic.Int32
}

func (b *busyBucket) addUpdate(n int) {
	name := path.Base(checkpointName("", n))
	b.files = append(b.files, name, name+copySuffix)
}

func (b *busyBucket) ListAfter(ctx context.Context, folder, after string) ([]string, bool, error) {
	b.lists.Add(1)
	files := b.files
	if path.Dir(folder) != b.set {
		files, _ = b.List(ctx, folder)
	}

	const pageSize = 1000
	first, _ := slices.BinarySearch(files, after+"\x00")
	last := min(first+pageSize, len(files))
	return slices.Clone(files[first:last]), last < len(files), nil
}

func (b *busyBucket) Get(ctx context.Context, name string) ([]byte, error) {
	b.gets.Add(1)
	if strings.HasPrefix(name, path.Join(b.set, checkpointsFolder)) {
		return []byte("\nnote " + path.Base(name)), nil
	}
	return b.Place.Get(ctx, name)
}

func TestWatcherSkipsMostOfABusyBucket(t *testing.T) {
	n := newNode(t)
	var newest Set
	for range 12 {
		newest = n.backUp()
	}

	for _, c := range []struct{ updates, step int }{{1, 1}, {500, 1}, {501, 1}, {1001, 1}, {17280, 1}, {17281, 10}, {200001, 1}} {
		bucket := &busyBucket{Place: InFolder(n.folder), set: newest.Name}
		for update := 1; update <= c.updates; update += c.step {
			bucket.addUpdate(update)
		}

		watcher := NewWatcher(bucket, Watched{Ledger: "4f2a", IsSigned: isNote})
		newestNote := func() string {
			var notes []string
			err := watcher.Newest(t.Context(), 0, func(c Checkpoint) { notes = append(notes, c.Note) })
			expect.Outcome(t, "Newest", err, "")
			return notes[0]
		}

		expect.Equal(t, "the newest checkpoint", newestNote(), fmt.Sprintf("note %06d-copy", c.updates))
		if lists, gets := bucket.lists.Swap(0), bucket.gets.Swap(0); lists > 20 || gets > labelsAtOnce+setsPerNode {
			t.Errorf("%d updates took %d listings and %d downloads", c.updates, lists, gets)
		}

		bucket.addUpdate(c.updates + 1)
		expect.Equal(t, "the next checkpoint", newestNote(), fmt.Sprintf("note %06d-copy", c.updates+1))
		expect.Equal(t, "its listings and downloads", []int32{bucket.lists.Load(), bucket.gets.Load()}, []int32{setsPerNode, 1})
	}
}

// failing cannot supply the files with a prefix.
type failing struct {
	Place
	prefix string
}

var errFailing = errors.New("the file cannot be supplied")

func (f failing) Get(ctx context.Context, name string) ([]byte, error) {
	if strings.HasPrefix(name, f.prefix) {
		return nil, errFailing
	}
	return f.Place.Get(ctx, name)
}

func TestWatcherFailsIfItMayHaveMissedACheckpoint(t *testing.T) {
	n := newNode(t)
	oldest := n.backUp()
	n.backUp()
	newest := n.backUp()
	n.redo.commit(1)
	n.flush()

	for prefix, want := range map[string]error{
		newest.Name:                                 errFailing,
		checkpointName(newest.Name, 1):              errFailing,
		checkpointName(newest.Name, 1) + copySuffix: nil,
		oldest.Name:                                 nil,
	} {
		_, err := newestIn(t, failing{InFolder(n.folder), prefix}, Watched{Ledger: "4f2a"}, 0)
		expect.ErrorIs(t, "Newest without "+prefix, err, want)
	}
}

func TestEmptyFolderIsNoAnswerOnceTheNodeHasWrittenThere(t *testing.T) {
	n := newNode(t)
	hasWritten := func(recoveries int) bool {
		return HasWritten(n.cfg.Destinations[0], n.cfg.StateDir, "4f2a", recoveries)
	}
	expect.Equal(t, "HasWritten before the first set", hasWritten(0), false)

	set := n.backUp()
	expect.Equal(t, "HasWritten", hasWritten(0), true)
	expect.Equal(t, "HasWritten after a recovery", hasWritten(1), false)

	expect.Outcome(t, "emptying the folder", os.RemoveAll(filepath.Join(n.folder, set.Name)), "")
	for written, want := range map[bool]error{true: errNoSets, false: nil} {
		_, err := newestIn(t, InFolder(n.folder), Watched{Ledger: "4f2a", Written: written}, 0)
		expect.ErrorIs(t, "Newest", err, want)
	}
}
