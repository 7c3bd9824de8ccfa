package sets

import (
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

// Checkpoint is a signed note that a backup holds. It is not verified yet.
type Checkpoint struct {
	Note string
	Set  string
	Made time.Time // of the set
}

// Watcher reads the newest checkpoints of one audit log at a destination. It is not safe for concurrent use.
type Watcher struct {
	ledger string
	secret []byte // nil: the database is not protected
	place  Place
	labels map[string]Label // they never change
}

// NewWatcher returns a watcher for an audit log's ID in hex. It contacts nothing.
func NewWatcher(place Place, ledger string, secret []byte) *Watcher {
	return &Watcher{ledger: ledger, secret: secret, place: &withTimeout{place: place, limit: answerTime}}
}

// watched is how many of the newest sets a [Watcher] looks at.
const watched = 32

// Newest returns the newest checkpoint of each node. It leaves out those that are not known to follow the audit log's last recovery,
// because the officers may have given them up.
func (w *Watcher) Newest(ctx context.Context, recoveries int) (found []Checkpoint, err error) {
	all, err := names(ctx, w.place)
	if err != nil {
		return nil, err
	}
	all = all[:min(len(all), watched)]
	w.readLabels(ctx, all)

	seen := map[string]bool{}
	for _, set := range all {
		label, isComplete := w.labels[set]
		if !isComplete || label.Ledger != w.ledger || label.Recoveries < recoveries || seen[label.Node] {
			continue
		}
		seen[label.Node] = true

		file, err := w.newestOf(ctx, set)
		if errors.Is(err, fs.ErrNotExist) { // a set of 0.4.0
			continue
		}
		if err != nil {
			return found, err
		}

		_, note, _ := strings.Cut(string(file), "\n")
		isAuthentic := w.secret != nil && hmac.Equal(file, checkpointFile(note, label.Recoveries, label.Made, w.secret))
		if recoveries == 0 || isAuthentic {
			found = append(found, Checkpoint{Note: note, Set: set, Made: label.Made})
		}
	}
	return found, nil
}

// readLabels reads the labels that it does not know yet. One that cannot be read is tried again the next time.
func (w *Watcher) readLabels(ctx context.Context, sets []string) {
	known := w.labels
	w.labels = map[string]Label{}
	for _, name := range sets {
		if label, ok := known[name]; ok {
			w.labels[name] = label
		} else if set, err := Read(ctx, w.place, name); err == nil {
			w.labels[name] = set.Label
		}
	}
}

func (w *Watcher) newestOf(ctx context.Context, set string) ([]byte, error) {
	name, err := newestCheckpoint(ctx, w.place, set)
	if err != nil {
		return nil, err
	}
	return w.place.Get(ctx, name)
}

// newestCheckpoint returns the name of a set's newest checkpoint.
func newestCheckpoint(ctx context.Context, place Place, set string) (string, error) {
	folder := path.Join(set, checkpointsFolder)
	files, err := place.List(ctx, folder)
	if err != nil {
		return "", err
	}

	files = slices.DeleteFunc(files, func(name string) bool { return name < "0" || name > "9999999" }) // temporary files
	if len(files) == 0 {
		return "", fs.ErrNotExist
	}
	return path.Join(folder, slices.Max(files)), nil
}
