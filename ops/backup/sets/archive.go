package sets

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
)

// The archive never changes and outgrows everything else, so a destination has one copy of it beside the sets. Each file goes there before
// its rows leave the database. The files are encrypted with a key that follows from the database secret, which every set contains. So a
// new recovery key needs no new copy, and the server can check what it has written.

// archiveCopy is the [Place] of that copy.
type archiveCopy struct {
	place  Place
	folder string // is named after the key, so a new database secret begins a new copy
	aead   cipher.AEAD
}

// ArchiveIn returns the copy of the archive that a destination has.
func ArchiveIn(place Place, secret []byte) (Place, error) {
	const keySize, nameSize = 32, 8
	derived, err := hkdf.Key(sha256.New, secret, nil, "chancery backup of the archive", keySize+nameSize)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(derived[:keySize])
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	return archiveCopy{place: place, folder: fmt.Sprintf("archive-%x", derived[keySize:]), aead: aead}, nil
}

// Put implements [Place], and reads the file back. A bucket refuses a name that it has, which is no failure if the content is the same.
func (c archiveCopy) Put(ctx context.Context, name string, data []byte) error {
	refusal := c.place.Put(ctx, path.Join(c.folder, name), c.aead.Seal(nil, nil, data, []byte(name)))

	back, err := c.Get(ctx, name)
	if err == nil && bytes.Equal(back, data) {
		return nil
	}
	return fmt.Errorf("writing %s: %w", name, cmp.Or(refusal, err, archive.ErrAltered))
}

// Get implements [Place]. Errors: [archive.ErrAltered].
func (c archiveCopy) Get(ctx context.Context, name string) ([]byte, error) {
	encrypted, err := c.place.Get(ctx, path.Join(c.folder, name))
	if err != nil {
		return nil, err
	}

	data, err := c.aead.Open(nil, nil, encrypted, []byte(name))
	if err != nil {
		return nil, archive.ErrAltered
	}
	return data, nil
}

// List implements [Place].
func (c archiveCopy) List(ctx context.Context, folder string) ([]string, error) {
	return c.place.List(ctx, path.Join(c.folder, folder))
}

// CopyArchive copies the files of an audit log's archive that a place lacks. It calls found before each.
func CopyArchive(ctx context.Context, from, to Place, ledger string, found func()) error {
	return copyMissing(ctx, from, to, fmt.Sprintf("%.16s", ledger), found)
}

func copyMissing(ctx context.Context, from, to Place, folder string, found func()) error {
	wanted, err := from.List(ctx, folder)
	if err != nil {
		return err
	}
	present, err := to.List(ctx, folder)
	if err != nil {
		return err
	}
	slices.Sort(present)

	// One damaged file must not keep the others from being copied.
	var damage error
	for _, entry := range wanted {
		name := path.Join(folder, entry)
		_, isPresent := slices.BinarySearch(present, entry)

		var err error
		switch {
		case archive.IsFolder(name):
			err = copyMissing(ctx, from, to, name, found)
		case archive.IsHistory(name) && !isPresent:
			found()
			err = copyFile(ctx, from, to, name)
		}
		if err != nil && !errors.Is(err, archive.ErrAltered) {
			return err
		}
		damage = cmp.Or(damage, err)
	}
	return damage
}

func copyFile(ctx context.Context, from, to Place, name string) error {
	data, err := from.Get(ctx, name)
	if err != nil {
		return fmt.Errorf("reading %s: %w", name, err)
	}
	return to.Put(ctx, name, data)
}

// archiveAt returns a destination's copy, unless that would go into the empty folder of a share that is not mounted.
func (k *Keeper) archiveAt(ctx context.Context, s *site) (Place, error) {
	if err := s.checkMounted(ctx); err != nil {
		return nil, err
	}
	return ArchiveIn(s.place, k.cfg.Source.Secret)
}

// BackUpArchived stores a new file of the archive at every destination.
func (k *Keeper) BackUpArchived(ctx context.Context, name string, data []byte) error {
	for _, s := range k.sites {
		copied, err := k.archiveAt(ctx, s)
		if err == nil {
			err = copied.Put(ctx, name, data)
		}
		if err != nil {
			return fmt.Errorf("backing it up to %s: %w", s.Name, err)
		}
	}
	return nil
}

// followArchive completes a destination's copy at the start, after each set, and whenever it lacks the newest segment. It may lack what was
// archived before the destination was added, or by a node with other destinations.
func (k *Keeper) followArchive(ctx context.Context, s *site) {
	var completeFor string // the set
	var newest archive.Segment
	var failed time.Time

	every(ctx, func() {
		set := s.newest().Set
		if set == "" || time.Since(failed) < urgentPause {
			return
		}
		segment, err := k.cfg.Source.NewestSegment(ctx)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return // other checks report the database
		}

		isComplete := set == completeFor && (segment.Folder == newest.Folder || k.checkHasSegment(ctx, s, segment) == nil)
		if !isComplete && k.completeArchive(ctx, s, segment) != nil {
			completeFor = ""
			failed = time.Now()
			return
		}
		completeFor = set
		newest = segment
	})
}

var errCopying = errors.New("it is being copied")

// completeArchive looks for the newest segment afterwards, because an archive that is not mounted seems to have no files.
func (k *Keeper) completeArchive(ctx context.Context, s *site, newest archive.Segment) error {
	copied, err := k.archiveAt(ctx, s)
	if err == nil {
		original := &withTimeout{place: k.cfg.Source.Archive, limit: answerTime}
		err = CopyArchive(ctx, original, copied, k.cfg.Source.Ledger, func() { s.setArchiveFailure(errCopying) })
	}
	if err == nil {
		err = k.checkHasSegment(ctx, s, newest)
	}

	s.setArchiveFailure(err)
	return err
}

func (k *Keeper) checkHasSegment(ctx context.Context, s *site, segment archive.Segment) error {
	if segment.Folder == "" {
		return nil
	}

	copied, err := k.archiveAt(ctx, s)
	if err != nil {
		return err
	}
	return archive.New(copied).Present(ctx, segment.Record)
}

func (s *site) setArchiveFailure(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.observed.ArchiveErr = err
}
