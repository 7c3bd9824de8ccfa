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

	"chancery/internal/exit"
	"chancery/ops/backup/sets"
)

// candidate is a set that may be opened.
type candidate struct {
	sets.Set
	in string // the folder or destination, in words
}

func (c candidate) String() string { return fmt.Sprintf("backup %s in %s", c.Name, c.in) }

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

// openNamed opens backups that the operator has pointed to. So it is an error if none of them can be used.
func (r *Set) openNamed(ctx context.Context, s Search, all []candidate) error {
	ours := ofLedger(all, s.Ledger)
	switch {
	case len(ours) == 0:
		return exit.Errorf(exit.Verify, "no backup in %s is of the audit log that --ledger names; "+
			"check both against your records", all[0].in)
	case len(s.Keys) == 0:
		return exit.Errorf(exit.Usage, "backups are encrypted; give the recovery key with --key FILE")
	}
	return r.open(ctx, s, ours)
}

// AddDestinations opens the backups at the destinations of the configuration, unless the operator has named others. They may be lost with
// the rest, which is not an error.
func (r *Set) AddDestinations(ctx context.Context, destinations []sets.Destination) error {
	if r.Backup != nil {
		return nil
	}

	s := r.search
	var all []candidate
	for _, d := range destinations {
		found, err := r.find(ctx, d.Place, d.Name)
		switch {
		case err != nil:
			r.noteUnused("the backups in %s cannot be read: %v", d.Name, err)
		case len(found) == 0:
			r.noteUnused("%s (%s) holds no backup; if it is a share, is it mounted?", d.Name, d.Address)
		}
		all = append(all, found...)
	}

	ours := ofLedger(all, s.Ledger)
	switch {
	case len(ours) == 0 && len(all) > 0:
		r.noteUnused("the backups in %s are of another ledger than --ledger names", all[0].in)
	case len(ours) == 0:
	case len(s.Keys) == 0:
		r.Locked = true
		r.noteUnused("the backups in %s were not opened, because --key is missing. They may have later withdrawals of access", ours[0].in)
	default:
		return r.open(ctx, s, ours)
	}
	return ctx.Err()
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
			newer := cmp.Or(cmp.Compare(c.Recoveries, all[best].Recoveries), c.Made.Compare(all[best].Made)) > 0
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

// open unpacks the newest set that is complete. For their journals it also unpacks the newest set of each node in each place, because one
// place may have missed updates that another has.
func (r *Set) open(ctx context.Context, s Search, all []candidate) error {
	opened := map[[2]string]bool{} // by place and node
	var failure error
	for _, c := range newestFirst(all) {
		tooOld := r.Backup != nil && r.Backup.Made.Sub(c.Made) > otherNodesWithin
		if opened[[2]string{c.in, c.Node}] || tooOld {
			continue
		}

		err := r.unpack(ctx, s, c)
		switch {
		case err == nil:
			opened[[2]string{c.in, c.Node}] = true
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, sets.ErrOtherKey) && r.Backup == nil:
			// An older set that this key opens is not what the operator wants.
			return exit.Errorf(exit.Auth, "%s: %w", c, err)
		default:
			failure = cmp.Or(failure, fmt.Errorf("%s: %w", c, err))
			r.noteUnused("%s cannot be used, so what only it has is lost: %v", c, err)
		}
	}

	if r.Backup == nil {
		return exit.Errorf(exit.Verify, "no backup can be decrypted. The newest: %w", failure)
	}

	slices.SortStableFunc(r.Journals, func(a, b Journals) int { return b.Updated.Compare(a.Updated) })
	return nil
}

func (r *Set) unpack(ctx context.Context, s Search, c candidate) error {
	dir, err := r.NewFolder()
	if err != nil {
		return err
	}
	unpacked, err := c.Unpack(ctx, s.Keys, dir)
	if err != nil {
		return errors.Join(err, os.RemoveAll(dir))
	}

	for _, why := range unpacked.Lacks {
		r.noteUnused("%s lacks what was decided after %s: %v", c, unpacked.Updated.Format(time.RFC3339), why)
	}
	r.Journals = append(r.Journals, Journals{
		Intents: filepath.Join(dir, sets.Intents), Anchor: filepath.Join(dir, sets.Anchor), From: c.String(),
		Label: &unpacked.Label, Updated: unpacked.Updated,
	})

	database := filepath.Join(dir, sets.Database)
	if r.Backup != nil {
		return os.Remove(database)
	}
	r.Backup = &Backup{Copy: Copy{Path: database, From: c.String()}, Dir: dir, Made: unpacked.Made}
	return nil
}
