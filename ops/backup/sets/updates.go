package sets

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/subtle"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"chancery/internal/redolog"
)

// update holds what the database and the journals have gained since the previous update, or since the set.
type update struct {
	Secret string    `json:"secret"`       // of its set
	Set    time.Time `json:"set,omitzero"` // when its set was made; 0.4.0 left it out
	Made   time.Time `json:"made"`

	Tails []tail           `json:"tails"`
	Redo  []redolog.Record `json:"redo,omitempty"`
}

// tail continues one file.
type tail struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	After  []byte `json:"after,omitempty"` // the [position.End] at that offset; 0.4.0 left it out
	Bytes  []byte `json:"bytes"`
}

const (
	updatePrefix = "update-"
	copiesFolder = "copies"
)

// copyOf returns where a label or an update is stored a second time. All later updates depend on it, so one bad byte must not lose it.
func copyOf(file string) string { return path.Join(path.Dir(file), copiesFolder, path.Base(file)) }

// updateName returns a name that no earlier attempt had, because a store may refuse to overwrite.
func updateName(set string, n int) string {
	return path.Join(set, fmt.Sprintf("%s%06d-%s", updatePrefix, n, randomSuffix()))
}

// updatesAmong returns the updates among the files of a set, in order.
func updatesAmong(files []string) []string {
	updates := slices.DeleteFunc(slices.Clone(files), func(name string) bool { return !strings.HasPrefix(name, updatePrefix) })
	slices.Sort(updates)
	return updates
}

// growth is what a place lacks.
type growth struct {
	checkpoint     string // it covers nothing that the tails lack
	checkpointFile []byte

	redo         []redolog.Record
	redoPosition redolog.Position // afterwards
	redoErr      error

	tails     []tail
	positions map[string]position // afterwards
	decided   bool                // the decision journal has grown
	rewritten bool                // a file does not continue what was sent, so only a new set can bring it up to date

	more bool // there is so much that it should not wait, or one update cannot hold it
}

func (g growth) isEmpty() bool { return len(g.tails) == 0 && len(g.redo) == 0 }

// growthSince reads the database before the journals, so that these know all that the database has. The journals are read even if the
// database cannot be, because it may just have been lost.
func (s Source) growthSince(ctx context.Context, has progress) (growth, error) {
	sent := has.Sent
	g := growth{positions: map[string]position{}}
	maps.Copy(g.positions, sent)

	reading, cancel := context.WithTimeout(ctx, followInterval/2)
	defer cancel()
	g.checkpoint, _ = s.Checkpoint(reading) // the next update brings another
	g.checkpointFile = checkpointFile(g.checkpoint, has.Disasters.Recoveries, has.Made, s.Secret)
	g.addRedo(reading, s.Redo, has.Redo)

	for _, f := range s.followed() {
		if err := g.add(f, sent[f.name]); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return g, fmt.Errorf("reading %s: %w", f.path, err)
		}
	}
	return g, nil
}

func (g *growth) add(f followed, sent position) error {
	journal, err := openJournal(f.path)
	if err != nil {
		return err
	}
	defer journal.Close()

	continues, err := journal.continues(sent)
	switch {
	case err != nil:
		return err
	case !continues:
		g.rewritten = true
		return nil
	case journal.size == sent.Size:
		return nil
	}

	end := min(journal.size, sent.Size+partSize)
	gained := make([]byte, end-sent.Size)
	if _, err := journal.ReadAt(gained, sent.Size); err != nil {
		return err
	}

	g.tails = append(g.tails, tail{File: f.name, Offset: sent.Size, After: sent.End, Bytes: gained})
	g.decided = g.decided || f.name == Decisions
	g.more = g.more || end < journal.size
	g.positions[f.name], err = journal.positionAt(end)
	return err
}

func (u update) encrypt(keys []age.Recipient) ([]byte, error) {
	var out bytes.Buffer
	w, err := encrypt(&out, keys)
	if err != nil {
		return nil, err
	}

	compressed, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	if err := json.MarshalWrite(compressed, u); err != nil {
		return nil, err
	}
	if err := errors.Join(compressed.Close(), w.Close()); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// readUpdate decodes a decrypted update. Up to format version 5, updates were not compressed.
func readUpdate(plain io.Reader) (u update, err error) {
	buffered := bufio.NewReader(plain)
	if first, _ := buffered.Peek(1); string(first) == "{" {
		err = json.UnmarshalRead(buffered, &u)
		return u, err
	}

	text, err := gzip.NewReader(buffered)
	if err != nil {
		return u, err
	}
	err = json.UnmarshalRead(io.LimitReader(text, maxUpdate), &u)
	return u, err
}

// maxUpdate is far above the size of any update. It limits the memory that a forged one can take.
const maxUpdate = 1 << 30

// check refuses an update that another server has written, or that was moved from another set.
func (u update) check(secret string, set Set) error {
	hasSecret := subtle.ConstantTimeCompare([]byte(u.Secret), []byte(secret)) == 1
	wasMoved := !u.Set.IsZero() && !u.Set.Equal(set.Made)
	if !hasSecret || wasMoved {
		return errors.New("it does not belong to this set")
	}

	for _, t := range u.Tails {
		isStateLog, _ := path.Match(stateLogNames, t.File) // the pattern is valid
		isJournal := isStateLog || slices.Contains([]string{Intents, Decisions, Anchor}, t.File)
		if !isJournal || t.Offset < 0 {
			return fmt.Errorf("it continues %q, which is not a journal", t.File)
		}
	}
	return nil
}

var errGap = errors.New("the update does not continue the file")

// apply writes a tail at its offset. It may overlap the previous one, if the server did not learn that this had arrived.
func (t tail) apply(root *os.Root) error {
	if err := root.MkdirAll(Journals, 0o700); err != nil {
		return err
	}
	f, err := root.OpenFile(t.File, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return err
	}
	if t.Offset > info.Size() {
		return errGap
	}

	// The journal may have been trimmed between an older set and the set of this update.
	if t.After != nil {
		continues, err := (&journal{File: f, size: info.Size()}).continues(position{Size: t.Offset, End: t.After})
		if err != nil {
			return err
		}
		if !continues {
			return errGap
		}
	}

	// Anybody who can write to the place could store an old update again under a later name. That must not cut the journal short.
	present := make([]byte, len(t.Bytes))
	if _, err := f.ReadAt(present, t.Offset); err == nil && bytes.Equal(present, t.Bytes) {
		return nil
	}

	if _, err := f.WriteAt(t.Bytes, t.Offset); err != nil {
		return err
	}
	return f.Truncate(t.Offset + int64(len(t.Bytes)))
}
