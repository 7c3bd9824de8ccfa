package sets

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"
)

// Each set and each update comes with the audit log's newest checkpoint, which is not encrypted. The server cannot read its own backups,
// but it can verify these signatures. So it can tell a backup that proves a later history from a file that anybody could have written.
//
// The checkpoints that a recovery has abandoned are authentic too. So the file begins with a line that binds its checkpoint to the time of
// its set and the number of recoveries before that, with a MAC under the database secret.

const checkpointsFolder = "checkpoints"

func checkpointFile(note string, recoveries int, made time.Time, secret []byte) []byte {
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "chancery backup checkpoint\n%d %d\n%s", recoveries, made.Unix(), note)
	return fmt.Appendf(nil, "%x\n%s", mac.Sum(nil), note)
}

// checkpointName names the checkpoint that goes with the nth update of a set, or with the set itself if n is 0.
func checkpointName(set string, n int) string {
	return path.Join(set, checkpointsFolder, fmt.Sprintf("%06d", n))
}

// copySuffix names the second copy of an update's checkpoint, which may be the only proof of a rollback.
const copySuffix = "-copy"

// Checkpoint is a signed note that a backup holds.
type Checkpoint struct {
	Note string
	Set  string
	Made time.Time // of the set
}

// Watcher reads the newest checkpoints of one audit log at a destination. It is not safe for concurrent use.
type Watcher struct {
	ledger   string
	secret   []byte // nil: the database is not protected
	isSigned func(note string) bool
	place    Place
	labels   map[string]Label // they never change
}

// NewWatcher returns a watcher for an audit log's ID in hex. isSigned verifies the audit log's signature. It contacts nothing.
func NewWatcher(place Place, ledger string, secret []byte, isSigned func(note string) bool) *Watcher {
	return &Watcher{ledger: ledger, secret: secret, isSigned: isSigned, place: &withTimeout{place: place, limit: answerTime}}
}

// A [Watcher] looks at so many of the newest sets, and at so many of the newest checkpoints of a set.
const (
	watchedSets        = 32
	watchedCheckpoints = 16

	// setsPerNode includes the previous set, which gets the updates while a snapshot is written, and so can have the later checkpoint.
	setsPerNode = 2
)

// Newest returns the newest authentic checkpoints of each node, so that a damaged file hides no rollback. It leaves out those that are not
// known to follow the audit log's last recovery, because the officers may have given them up. It may return both checkpoints and an error.
func (w *Watcher) Newest(ctx context.Context, recoveries int) (found []Checkpoint, failure error) {
	if recoveries > 0 && w.secret == nil {
		return nil, nil
	}

	all, err := names(ctx, w.place)
	if err != nil {
		return nil, err
	}
	w.readLabels(ctx, all)

	seen := map[string]int{}
	for _, set := range all {
		label, isComplete := w.labels[set]
		if !isComplete || label.Ledger != w.ledger || label.Recoveries < recoveries || seen[label.Node] == setsPerNode {
			continue
		}

		note, err := w.newestOf(ctx, set, recoveries > 0)
		failure = cmp.Or(failure, err)
		if note != "" {
			seen[label.Node]++
			found = append(found, Checkpoint{Note: note, Set: set, Made: label.Made})
		}
	}
	return found, failure
}

// readLabels reads the labels of the newest sets, unless it knows them. A label that cannot be read is tried again the next time.
func (w *Watcher) readLabels(ctx context.Context, sets []string) {
	known := w.labels
	w.labels = map[string]Label{}
	for i, name := range sets {
		// Failed attempts stay in a bucket, and any number of them can follow the set that gets the updates.
		if i >= watchedSets && len(w.labels) > 0 {
			return
		}

		if label, ok := known[name]; ok {
			w.labels[name] = label
		} else if set, err := Read(ctx, w.place, name); err == nil {
			w.labels[name] = set.Label
		}
	}
}

// newestOf returns the newest authentic note of a set, or "", and the first error that it has met.
func (w *Watcher) newestOf(ctx context.Context, set string, needsMAC bool) (note string, failure error) {
	files, err := checkpointsOf(ctx, w.place, set)
	if err != nil {
		return "", err
	}

	label := w.labels[set]
	for _, name := range files[:min(len(files), watchedCheckpoints)] {
		file, err := w.place.Get(ctx, name)
		failure = cmp.Or(failure, err)

		_, note, _ := strings.Cut(string(file), "\n")
		hasMAC := hmac.Equal(file, checkpointFile(note, label.Recoveries, label.Made, w.secret))
		if (hasMAC || !needsMAC) && w.isSigned(note) {
			return note, failure
		}
	}
	return "", failure
}

// checkpointsOf returns the names of a set's checkpoints, newest first. A set of 0.4.0 has none.
func checkpointsOf(ctx context.Context, place Place, set string) (names []string, err error) {
	folder := path.Join(set, checkpointsFolder)
	files, err := place.List(ctx, folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	slices.Sort(files)
	for _, name := range slices.Backward(files) {
		isTemporary := name < "0" || name > "9999999"
		if !isTemporary {
			names = append(names, path.Join(folder, name))
		}
	}
	return names, nil
}
