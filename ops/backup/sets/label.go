package sets

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Label says what a set is, to somebody who lacks the key. Only the copy inside the set can be trusted.
type Label struct {
	Version    int       `json:"version"`
	Ledger     string    `json:"ledger"` // ID, hex
	Node       string    `json:"node"`
	Made       time.Time `json:"made"`
	Recoveries int       `json:"recoveries"`       // the number of recoveries that the audit log had gone through
	Damaged    bool      `json:"damaged,omitzero"` // the database was known to be damaged

	Parts int   `json:"parts,omitzero"`
	Size  int64 `json:"size,omitzero"` // of all parts, in bytes

	// Checksum covers the other fields. A bad byte could otherwise make the newest set look like another CA's. 0.4.0 left it out.
	Checksum uint32 `json:"checksum,omitzero"`
}

func (l Label) checksum() uint32 {
	return crc32.ChecksumIEEE(fmt.Append(nil, l.Ledger, l.Node, l.Made.Unix(), l.Recoveries, l.Damaged, l.Parts, l.Size))
}

const (
	version   = 1
	labelFile = "set.json"
)

// ErrNewer means that a later version of Chancery wrote a set in a form that this one does not know.
var ErrNewer = errors.New("it was written by a newer version of Chancery; use that one")

func parseLabel(text []byte) (l Label, err error) {
	if err := json.Unmarshal(text, &l); err != nil {
		return l, fmt.Errorf("%s cannot be read: %w", labelFile, err)
	}

	switch {
	case l.Version > version:
		return l, ErrNewer
	case l.Checksum != 0 && l.Checksum != l.checksum():
		return l, fmt.Errorf("%s is damaged", labelFile)
	case l.Version < 1, l.Parts < 1:
		return l, fmt.Errorf("%s is not the label of a set", labelFile)
	}
	return l, nil
}

// Set is a complete set in a place.
type Set struct {
	Label
	Name  string
	Place Place
}

var setName = regexp.MustCompile(`^(\d{6,15})-\d{8}T\d{6}Z-[0-9a-f]{4}$`)

// numberOf returns the number in the name of a set, or 0 if it is another name.
func numberOf(name string) int {
	match := setName.FindStringSubmatch(name)
	if match == nil {
		return 0
	}
	number, _ := strconv.Atoi(match[1])
	return number
}

// IsName reports whether a folder is named like a set.
func IsName(name string) bool { return numberOf(name) > 0 }

// names lists the sets of a place, complete or not, newest first.
func names(ctx context.Context, place Place) ([]string, error) {
	all, err := place.List(ctx, "")
	if err != nil {
		return nil, err
	}

	all = slices.DeleteFunc(all, func(name string) bool { return !IsName(name) })
	slices.SortFunc(all, func(a, b string) int { return cmp.Or(cmp.Compare(numberOf(b), numberOf(a)), cmp.Compare(b, a)) })
	return all, nil
}

// nextName returns a name for a new set. Its end is random, because several nodes may choose the same number.
func nextName(ctx context.Context, place Place, made time.Time) (string, error) {
	all, err := names(ctx, place)
	if err != nil {
		return "", err
	}

	number := 1
	if len(all) > 0 {
		number = numberOf(all[0]) + 1
	}
	return fmt.Sprintf("%06d-%s-%s", number, made.UTC().Format("20060102T150405Z"), randomSuffix()), nil
}

func randomSuffix() string {
	var b [2]byte
	rand.Read(b[:])
	return fmt.Sprintf("%x", b)
}

// Read returns the set of a name. The error wraps [fs.ErrNotExist] if the set is incomplete.
func Read(ctx context.Context, place Place, name string) (Set, error) {
	file := path.Join(name, labelFile)
	label, err := readLabel(ctx, place, file)
	if err == nil {
		return Set{Label: label, Name: name, Place: place}, nil
	}

	copied, copyErr := readLabel(ctx, place, copyOf(file))
	if copyErr == nil {
		return Set{Label: copied, Name: name, Place: place}, nil
	}
	if isUnfetched(copyErr) {
		return Set{}, copyErr
	}
	return Set{}, err
}

// isUnfetched reports whether an error of [readLabel] is the place's fault, so that the label may well be intact.
func isUnfetched(err error) bool {
	_, isBad := errors.AsType[badLabel](err)
	return !isBad && !errors.Is(err, fs.ErrNotExist)
}

func readLabel(ctx context.Context, place Place, file string) (Label, error) {
	text, err := place.Get(ctx, file)
	if err != nil {
		return Label{}, err
	}

	label, err := parseLabel(text)
	if err != nil {
		return Label{}, badLabel{err}
	}
	return label, nil
}

// badLabel is the error for a label that was fetched, and cannot be used.
type badLabel struct{ error }

func (e badLabel) Unwrap() error { return e.error }

// ErrUnfetched means that a place lists a set, but fails to supply its label. That may pass, so it is no reason to use an older set.
var ErrUnfetched = errors.New("its label cannot be fetched")

// searched is how many of the newest sets [Find] looks at, unless too few of them are complete. A bucket may keep years of sets, and
// every failed attempt.
const searched = 256

// Find returns the complete sets of a place, newest first, and why it cannot use the labels of recent ones. Errors:
// [ErrUnfetched], and those of the place.
func Find(ctx context.Context, place Place) (found []Set, unread []error, err error) {
	all, err := names(ctx, place)
	if err != nil {
		return nil, nil, err
	}

	for i, name := range all {
		if i >= searched && allRenewed(found) {
			break
		}

		set, err := Read(ctx, place, name)
		switch {
		case err == nil:
			found = append(found, set)
		case allRenewed(found):
			// Newer sets have made it needless.
		case isUnfetched(err):
			return nil, nil, fmt.Errorf("set %s: %w: %w", name, ErrUnfetched, err)
		case !errors.Is(err, fs.ErrNotExist):
			unread = append(unread, fmt.Errorf("set %s: %w", name, err))
		case hasUpdates(ctx, place, name):
			unread = append(unread, fmt.Errorf("set %s has lost its %s, so its updates are lost too", name, labelFile))
		}
	}
	return found, unread, ctx.Err()
}

// allRenewed reports whether the sets that were found reach back far enough to have the newest of every node. Each node writes one a
// day, and a damaged set does not say whose it is.
func allRenewed(found []Set) bool {
	return len(found) > 0 && found[0].Made.Sub(found[len(found)-1].Made) >= Interval
}

// hasUpdates tells a set that has lost its label from a set that was never finished.
func hasUpdates(ctx context.Context, place Place, set string) bool {
	files, err := place.List(ctx, set)
	return err != nil || len(updatesAmong(files)) > 0
}
