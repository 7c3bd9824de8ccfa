package sets

import (
	"bytes"
	"context"
	"crypto/subtle"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
)

// update holds what the journals have gained since the previous update, or since the set.
type update struct {
	Secret string    `json:"secret"` // of its set
	Made   time.Time `json:"made"`
	Tails  []tail    `json:"tails"`
}

// tail continues one file.
type tail struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	Bytes  []byte `json:"bytes"`
}

const updatePrefix = "update-"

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

// growth is the part of the journals that a place lacks.
type growth struct {
	tails     []tail
	positions map[string]position // afterwards
	decided   bool                // the decision journal has grown
	more      bool                // one update cannot hold all of the growth
	rewritten bool                // a file does not continue what was sent, so only a new set can bring it up to date
}

// growthSince reads what the journals have after the positions.
func (s Source) growthSince(sent map[string]position) (growth, error) {
	g := growth{positions: map[string]position{}}
	maps.Copy(g.positions, sent)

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

	g.tails = append(g.tails, tail{File: f.name, Offset: sent.Size, Bytes: gained})
	g.decided = g.decided || f.name == Decisions
	g.more = g.more || end < journal.size
	g.positions[f.name], err = journal.positionAt(end)
	return err
}

func (u update) encrypt(keys []age.Recipient) ([]byte, error) {
	var out bytes.Buffer
	w, err := age.Encrypt(&out, keys...)
	if err != nil {
		return nil, err
	}
	if err := json.MarshalWrite(w, u); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// applyUpdates continues the journals of an unpacked set. An update that is damaged or missing is noted in unpacked, and ends the files
// that it continued. An update that cannot be fetched is an error, because another attempt may get it.
func (s Set) applyUpdates(ctx context.Context, keys []age.Identity, secret string, root *os.Root, unpacked *Unpacked) error {
	files, err := s.Place.List(ctx, s.Name)
	if err != nil {
		return fmt.Errorf("listing its updates: %w", err)
	}

	ended := map[string]bool{}
	for _, name := range updatesAmong(files) {
		encrypted, err := s.Place.Get(ctx, path.Join(s.Name, name))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		u, err := openUpdate(encrypted, keys, secret)
		if err != nil {
			unpacked.Lacks = append(unpacked.Lacks, fmt.Errorf("%s cannot be used: %w", name, err))
			continue
		}

		for _, t := range u.Tails {
			err := t.apply(root)
			switch {
			case errors.Is(err, errGap) && !ended[t.File]:
				ended[t.File] = true
				unpacked.Lacks = append(unpacked.Lacks, fmt.Errorf("an update before %s is missing, so %s ends there", name, t.File))
			case err != nil && !errors.Is(err, errGap):
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		if len(ended) == 0 {
			unpacked.Updated = u.Made
		}
	}
	return nil
}

func openUpdate(encrypted []byte, keys []age.Identity, secret string) (u update, err error) {
	plain, err := decrypt(bytes.NewReader(encrypted), keys)
	if err != nil {
		return u, err
	}
	if err := json.UnmarshalRead(plain, &u); err != nil {
		return u, err
	}
	return u, u.check(secret)
}

func (u update) check(secret string) error {
	if subtle.ConstantTimeCompare([]byte(u.Secret), []byte(secret)) != 1 {
		return errors.New("it does not belong to this set")
	}

	for _, t := range u.Tails {
		isAccount, _ := path.Match(accountNames, t.File) // the pattern is valid
		isJournal := isAccount || slices.Contains([]string{Intents, Decisions, Anchor}, t.File)
		if !isJournal || t.Offset < 0 {
			return fmt.Errorf("it continues %q, which is not a journal", t.File)
		}
	}
	return nil
}

var errGap = errors.New("the file ends before the update begins")

// apply writes a tail at its offset. It may overlap the previous one, if the server did not learn that this had arrived.
func (t tail) apply(root *os.Root) error {
	if err := root.MkdirAll(Journals, 0o700); err != nil {
		return err
	}
	f, err := root.OpenFile(t.File, os.O_WRONLY|os.O_CREATE, 0o600)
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

	if _, err := f.WriteAt(t.Bytes, t.Offset); err != nil {
		return err
	}
	return f.Truncate(t.Offset + int64(len(t.Bytes)))
}
