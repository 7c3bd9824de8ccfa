package inputs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/internal/exit"
	"chancery/internal/redolog"
	"chancery/ops/backup/sets"
)

// candidate is a set that may be opened.
type candidate struct {
	sets.Set
	in string // the folder or destination, in words
}

func (c candidate) String() string { return fmt.Sprintf("backup %s in %s", c.Name, c.in) }

// source identifies the node and the place.
func (c candidate) source() [2]string { return [2]string{c.in, c.Node} }

// compareAge is positive if a is newer than b.
func compareAge(a, b candidate) int {
	return cmp.Or(cmp.Compare(a.Recoveries, b.Recoveries), a.Made.Compare(b.Made))
}

// find returns the sets of one place, newest first.
func (r *Set) find(ctx context.Context, place sets.Place, in string) (out []candidate, err error) {
	found, unread, err := sets.Find(ctx, place)
	for _, why := range unread {
		r.noteUnused("a backup in %s cannot be read: %v", in, why)
	}
	for _, set := range found {
		out = append(out, candidate{Set: set, in: in})
	}
	return out, err
}

// checkNamed refuses backups that the operator has pointed to, if they cannot be opened.
func checkNamed(s Search, all []candidate) error {
	switch {
	case len(ofLedger(all, s.Ledger)) == 0:
		return exit.Errorf(exit.Verify, "no backup in %s belongs to the audit log that --ledger names; "+
			"check both against your records", all[0].in)
	case len(s.Keys) == 0:
		return exit.Errorf(exit.Usage, "backups are encrypted; give the recovery key with --key FILE")
	}
	return nil
}

// AddDestinations opens the backups at the destinations of the configuration. It stops at a destination that cannot be listed, which
// may have the newest backup. Only the operator can know that it is lost.
func (r *Set) AddDestinations(ctx context.Context, destinations []sets.Destination) error {
	if r.search.OnlyNamed && r.Backup != nil {
		return nil
	}

	var all []candidate
	for _, d := range destinations {
		if folder, isFolder := d.Place.(sets.Folder); isFolder && r.hasSearched(string(folder.Folder)) {
			continue
		}

		found, err := r.find(ctx, d.Place, d.Name)
		switch {
		case err != nil:
			return fmt.Errorf("the backups in %s cannot be read: %w. Fix that and try again, or remove the destination from "+
				"backup.to if it will never be readable", d.Name, err)
		case len(found) == 0 && r.Backup == nil:
			r.noteUnused("%s (%s) holds no backup; if it is a share, is it mounted?", d.Name, d.Address)
		}
		all = append(all, found...)
	}

	ours := ofLedger(all, r.search.Ledger)
	switch {
	case len(ours) == 0 && len(all) > 0:
		r.noteUnused("the backups in %s do not belong to the audit log that --ledger names", all[0].in)
	case len(ours) == 0:
	case len(r.search.Keys) == 0:
		r.Locked = true
		r.noteUnused("the backups in %s were not opened, because --key is missing. They may have later revocations", ours[0].in)
	default:
		return r.open(ctx, ours)
	}
	return ctx.Err()
}

// Places returns the folders and buckets that have backups of this CA.
func (r *Set) Places() (places []sets.Place) {
	seen := map[string]bool{}
	for _, c := range r.candidates {
		if !seen[c.in] {
			places = append(places, c.Place)
		}
		seen[c.in] = true
	}
	return places
}

// hasSearched reports whether all backups in a folder have been found already.
func (r *Set) hasSearched(folder string) bool {
	info, err := os.Stat(folder)
	return err == nil && slices.ContainsFunc(r.searched, func(other os.FileInfo) bool { return os.SameFile(info, other) })
}

func ofLedger(all []candidate, ledger string) []candidate {
	return slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return c.Ledger != ledger })
}

// newestFirst merges the sets of several places. Within a place their numbers give the order, which no clock can upset.
func newestFirst(all []candidate) (out []candidate) {
	all = slices.Clone(all)
	for len(all) > 0 {
		best := 0
		for i, c := range all {
			firstOfPlace := i == slices.IndexFunc(all, func(other candidate) bool { return other.in == c.in })
			newer := compareAge(c, all[best]) > 0
			if firstOfPlace && newer {
				best = i
			}
		}
		out = append(out, all[best])
		all = slices.Delete(all, best, best+1)
	}
	return out
}

// otherNodesWithin is how much older than the newest set the set of another node or place may be. An older set is from a node that had
// stopped, and all nodes have all decisions in their journals.
const otherNodesWithin = 3 * 24 * time.Hour

// open unpacks the newest set of each node in each place, because one may have updates that another has missed. The older sets are kept for
// [Set.NextBackup].
func (r *Set) open(ctx context.Context, found []candidate) error {
	found = newestFirst(found)
	r.candidates = newestFirst(slices.Concat(r.candidates, found))

	opened := map[[2]string]bool{}
	var failure error
	for _, c := range found {
		tooOld := r.Backup != nil && r.Backup.Made.Sub(c.Made) > otherNodesWithin
		if opened[c.source()] || tooOld {
			continue
		}

		journals, backup, err := r.unpack(ctx, c)
		switch {
		case err == nil:
			opened[c.source()] = true
			r.Journals = append(r.Journals, journals)
			err = r.keepNewer(backup)
		case errors.Is(err, sets.ErrOtherKey) && r.Backup == nil:
			// An older set that this key opens is not what the operator wants.
			return exit.Errorf(exit.Auth, "%w", err)
		case isUnusable(err):
			failure = cmp.Or(failure, err)
			err = nil
		}
		if err != nil {
			return err
		}
	}

	if r.Backup == nil {
		return exit.Errorf(exit.Verify, "no backup can be decrypted. The newest: %w", failure)
	}

	slices.SortStableFunc(r.Journals, func(a, b Journals) int { return b.Updated.Compare(a.Updated) })
	return nil
}

func isUnusable(err error) bool {
	return errors.Is(err, sets.ErrDamaged) || errors.Is(err, sets.ErrOtherKey)
}

// keepNewer makes the newer of two snapshots the backup, and deletes the other to save space.
func (r *Set) keepNewer(found *Backup) error {
	isNewer := r.Backup == nil || compareAge(found.set, r.Backup.set) > 0
	if isNewer {
		r.Backup, found = found, r.Backup
	}
	if found == nil {
		return nil
	}
	return os.Remove(found.Path)
}

// NextBackup replaces the backup, whose database has turned out to be damaged, and reports whether there is a replacement. That is the
// same snapshot without the updates, as these may be the cause. After that it is the newest snapshot that has not been tried.
func (r *Set) NextBackup(ctx context.Context) (bool, error) {
	damaged := r.Backup
	if !damaged.updated {
		r.rejected[damaged.set.String()] = true
	}

	for _, c := range r.candidates {
		if r.rejected[c.String()] {
			continue
		}

		_, backup, err := r.unpack(ctx, c)
		if isUnusable(err) {
			continue
		}
		if err != nil {
			return false, err
		}

		if c.String() == damaged.set.String() {
			backup.withoutUpdates = true
			backup.From = "the snapshot of " + backup.From
		}
		r.Backup = backup
		return true, os.Remove(damaged.Path)
	}
	return false, nil
}

// PreferSound replaces a backup whose database was known to be damaged with the newest other one, if there is any.
func (r *Set) PreferSound(ctx context.Context) error {
	if !r.Backup.set.Damaged {
		return nil
	}

	for _, c := range r.candidates {
		r.rejected[c.String()] = r.rejected[c.String()] || c.Damaged
	}
	_, err := r.NextBackup(ctx)
	return err
}

// Update applies the transactions from all opened backups to the backup's database.
func (r *Set) Update(ctx context.Context) error {
	b := r.Backup
	if b.withoutUpdates {
		return nil
	}

	applied, err := dbstore.Replay(ctx, b.Path, r.redoOf(b.set).All())
	b.updated = applied > 0
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil, sets.IsLocal(err), dbstore.IsLocalFailure(err):
		return r.localFailure(b.set, err)
	}

	r.noteUnused("the database of %s cannot be brought up to date, so only the journals have its newest changes: %v", b.From, err)
	return nil
}

// redoOf returns the transactions of a set's history. A recovery begins another history.
func (r *Set) redoOf(c candidate) redolog.Spool {
	return redolog.Spool(filepath.Join(r.Dir, fmt.Sprint("redo-", c.Recoveries)))
}

// unpack opens a set, and applies its updates and those of the later sets that could not be used.
func (r *Set) unpack(ctx context.Context, c candidate) (Journals, *Backup, error) {
	dir, err := r.NewFolder()
	if err != nil {
		return Journals{}, nil, err
	}

	options := sets.UnpackOptions{Keys: r.search.Keys, Folder: dir, Redo: r.redoOf(c), Later: r.laterThan(c)}
	unpacked, err := c.Unpack(ctx, options)
	if isUnusable(err) {
		r.rejected[c.String()] = true
		r.noteUnused("%s cannot be used: %v", c, err)
		return Journals{}, nil, errors.Join(fmt.Errorf("%s: %w", c, err), os.RemoveAll(dir))
	}
	if err != nil {
		return Journals{}, nil, r.localFailure(c, err)
	}

	for _, why := range unpacked.Lacks {
		r.noteUnused("%s lacks changes after %s, so repeat later revocations that are not listed as restored: %v",
			c, unpacked.Updated.Format(time.RFC3339), why)
	}

	journals := Journals{
		Intents: filepath.Join(dir, sets.Intents), Anchor: filepath.Join(dir, sets.Anchor), From: c.String(),
		Label: &unpacked.Label, Updated: unpacked.Updated,
	}
	database := Copy{Path: filepath.Join(dir, sets.Database), From: c.String()}
	return journals, &Backup{Copy: database, Dir: dir, Made: unpacked.Made, set: c}, nil
}

// laterThan returns the sets that continue a set, oldest first.
func (r *Set) laterThan(c candidate) (later []sets.Set) {
	for _, other := range r.candidates {
		if other.source() != c.source() || other.Recoveries != c.Recoveries {
			continue
		}
		if other.Name == c.Name {
			break
		}
		later = slices.Insert(later, 0, other.Set)
	}
	return later
}

// localFailure stops the recovery for a cause that the operator can remove. Continuing would lose what the backup has.
func (r *Set) localFailure(c candidate, err error) error {
	if audit.IsDiskFull(err) {
		return exit.Errorf(exit.Failure, "there is no room in %s to unpack %s, which needs about %d MiB: %w",
			filepath.Dir(r.Dir), c, unpackedPerByte*c.Size>>20+1, err)
	}
	return fmt.Errorf("%s cannot be read: %w. Fix that and try again, or move this backup away if it will never be readable", c, err)
}

// unpackedPerByte estimates the space that a recovery needs for each byte of a compressed set.
const unpackedPerByte = 8
