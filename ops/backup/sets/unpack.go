package sets

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"filippo.io/age"

	"chancery/audit"
	"chancery/internal/redolog"
)

// ErrDamaged means that a set will never open. Any other failure may pass, so it is no reason to use an older set.
var ErrDamaged = errors.New("it is damaged")

func damaged(cause error) error { return fmt.Errorf("%w: %w", ErrDamaged, cause) }

// UnpackOptions are the options of [Set.Unpack].
type UnpackOptions struct {
	Keys   []age.Identity
	Folder string        // empty; it gets the files of the set
	Redo   redolog.Spool // gets the transactions of the updates
	// Later are the newer sets of the same node and place, oldest first. Their updates continue this set's updates.
	Later []Set
}

// Unpacked says what [Set.Unpack] found.
type Unpacked struct {
	Label
	Updated time.Time // when the last update that was applied was written; Made if there is none
	Lacks   []error   // why updates were not applied
}

// Unpack decrypts a set, brings its journals up to date, and collects the transactions that its database lacks.
// Errors: [ErrOtherKey], [ErrDamaged].
func (s Set) Unpack(ctx context.Context, options UnpackOptions) (Unpacked, error) {
	root, err := os.OpenRoot(options.Folder)
	if err != nil {
		return Unpacked{}, err
	}
	defer root.Close()

	if err := s.extract(ctx, options.Keys, root); err != nil {
		return Unpacked{}, err
	}
	inner, err := s.readInnerLabel(root)
	if err != nil {
		return Unpacked{}, damaged(err)
	}

	u := &updater{options: options, root: root, secret: inner.Secret, ended: map[string]bool{}}
	u.Unpacked = Unpacked{Label: inner.Label, Updated: inner.Made}
	for _, set := range slices.Concat([]Set{s}, options.Later) {
		if err := u.applyUpdatesOf(ctx, set); err != nil {
			return Unpacked{}, err
		}
	}
	return u.Unpacked, nil
}

func (s Set) readInnerLabel(root *os.Root) (inner innerLabel, err error) {
	text, err := root.ReadFile(labelFile)
	if err != nil {
		return inner, err
	}
	if err := json.Unmarshal(text, &inner); err != nil {
		return inner, fmt.Errorf("the label inside it cannot be read: %w", err)
	}

	// Otherwise an old set could be passed off as the newest.
	sameSet := inner.Ledger == s.Ledger && inner.Node == s.Node && inner.Made.Equal(s.Made) && inner.Recoveries == s.Recoveries
	if !sameSet {
		return inner, errors.New("its label belongs to another set")
	}
	return inner, nil
}

// extract writes the files of the set. age authenticates each piece and the end, so nothing is extracted from a damaged set.
func (s Set) extract(ctx context.Context, keys []age.Identity, root *os.Root) error {
	// A ZIP file is read from its end.
	const spoolName = "set.zip"
	spool, err := root.OpenFile(spoolName, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer spool.Close()
	if err := root.Remove(spoolName); err != nil {
		return err
	}
	size, err := s.decryptTo(ctx, keys, spool)
	if err != nil {
		return err
	}

	z, err := zip.NewReader(spool, size)
	if err != nil {
		return damaged(err)
	}
	for _, f := range z.File {
		err := extractFile(f, root)
		if err != nil && !IsLocal(err) {
			err = damaged(err)
		}
		if err != nil {
			return fmt.Errorf("extracting %q: %w", f.Name, err)
		}
	}
	return nil
}

func (s Set) decryptTo(ctx context.Context, keys []age.Identity, to io.Writer) (size int64, err error) {
	var unreadable error
	fetch := func(n int) ([]byte, error) {
		part, err := s.Place.Get(ctx, partName(s.Name, n))
		if err == nil {
			return part, nil
		}

		err = fmt.Errorf("part %d of %d: %w", n+1, s.Parts, err)
		if !errors.Is(err, fs.ErrNotExist) {
			unreadable = err
		}
		return nil, err
	}

	plain, err := decrypt(&partReader{fetch: fetch, parts: s.Parts}, keys)
	if err == nil {
		size, err = io.Copy(to, plain)
	}

	switch {
	case unreadable != nil:
		return 0, unreadable
	case err == nil, errors.Is(err, ErrOtherKey), IsLocal(err):
		return size, err
	}
	return 0, damaged(fmt.Errorf("%.120v", err)) // age quotes the whole line of a damaged header
}

// extractFile makes a regular file whatever the entry says, and root keeps it inside the folder.
func extractFile(f *zip.File, root *os.Root) error {
	content, err := f.Open()
	if err != nil {
		return err
	}
	defer content.Close()

	if err := root.MkdirAll(path.Dir(f.Name), 0o700); err != nil {
		return err
	}
	out, err := root.OpenFile(f.Name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, content)
	return errors.Join(err, out.Close())
}

// IsLocal reports whether an error comes from this machine's disk or limits, and so says nothing about a backup.
func IsLocal(err error) bool {
	causes := []error{syscall.EIO, syscall.EROFS, syscall.EFBIG, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}
	return audit.IsDiskFull(err) || slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// updater applies updates to an unpacked set.
type updater struct {
	Unpacked

	options UnpackOptions
	root    *os.Root
	secret  string
	ended   map[string]bool // the journals that lack an update
}

// applyUpdatesOf notes an update that is damaged or missing together with its copy, which ends the files that it continued. An update
// that cannot be fetched is an error, because another attempt may get it.
func (u *updater) applyUpdatesOf(ctx context.Context, set Set) error {
	// A checkpoint is written after its update, and a server may be writing both, so this order lists the update of every checkpoint.
	checkpoints, err := checkpointsOf(ctx, set.Place, set.Name)
	if err != nil {
		return fmt.Errorf("listing its checkpoints: %w", err)
	}
	all, err := set.updates(ctx)
	if err != nil {
		return fmt.Errorf("listing its updates: %w", err)
	}

	reported := false
	for _, name := range all {
		opened, err := u.open(ctx, set, path.Join(set.Name, name))
		if errors.Is(err, ErrDamaged) {
			if !reported {
				u.Lacks = append(u.Lacks, fmt.Errorf("%s cannot be used: %w", name, err))
			}
			reported = true
			continue
		}
		if err == nil {
			err = u.apply(opened, name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}

	if !reported && len(checkpoints) > 0 && lacksUpdateOf(checkpoints[0], all) {
		u.Lacks = append(u.Lacks, errors.New("its last update is missing"))
	}
	return nil
}

// lacksUpdateOf reports whether a checkpoint is of a later update than all those listed.
func lacksUpdateOf(checkpoint string, updates []string) bool {
	n, err := strconv.Atoi(strings.TrimSuffix(path.Base(checkpoint), copySuffix))
	if err != nil || n == 0 {
		return false
	}
	wanted := fmt.Sprintf("%s%06d", updatePrefix, n-1) // their names count from 0
	return len(updates) == 0 || slices.Max(updates) < wanted
}

// updates lists the updates of which the set has at least one copy.
func (s Set) updates(ctx context.Context) ([]string, error) {
	originals, err := s.Place.List(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	copies, err := s.Place.List(ctx, path.Join(s.Name, copiesFolder))
	return slices.Compact(updatesAmong(slices.Concat(originals, copies))), err
}

// open reads an update, or else its copy.
func (u *updater) open(ctx context.Context, set Set, name string) (update, error) {
	opened, failure := u.openFile(ctx, set, name)
	if failure == nil {
		return opened, nil
	}

	opened, err := u.openFile(ctx, set, copyOf(name))
	if errors.Is(err, ErrDamaged) {
		return update{}, failure
	}
	return opened, err
}

func (u *updater) openFile(ctx context.Context, set Set, name string) (opened update, err error) {
	encrypted, err := set.Place.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return opened, damaged(err)
	}
	if err != nil {
		return opened, err
	}

	plain, err := decrypt(bytes.NewReader(encrypted), u.options.Keys)
	if err == nil {
		opened, err = readUpdate(plain)
	}
	if err == nil {
		err = opened.check(u.secret, set)
	}
	if err != nil {
		return update{}, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	return opened, nil
}

func (u *updater) apply(opened update, name string) error {
	if err := u.options.Redo.Add(opened.Redo); err != nil {
		return err
	}

	for _, t := range opened.Tails {
		err := t.apply(u.root)
		switch {
		case errors.Is(err, errGap) && !u.ended[t.File]:
			u.ended[t.File] = true
			u.Lacks = append(u.Lacks, fmt.Errorf("an update before %s is missing, so %s ends there", name, t.File))
		case err != nil && !errors.Is(err, errGap):
			return err
		}
	}

	if len(u.ended) == 0 && opened.Made.After(u.Updated) {
		u.Updated = opened.Made
	}
	return nil
}
