package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
)

// Archive writes segments to a store, and reads them. It returns only content that matches the segment's record. A file that cannot be read
// gives a [*FileError].
type Archive struct {
	store  Store
	copies []Store // are read if the store fails
	backUp func(ctx context.Context, name string, data []byte) error

	turns chan struct{} // a semaphore that limits concurrent reads

	mu       sync.Mutex
	recent   []cachedFile // the cache, oldest first
	bytes    int          // its total size
	suspects []*FileError // see [Archive.TakeSuspects]
}

type cachedFile struct {
	name string
	data []byte
	at   time.Time
}

const (
	transfers   = 8 // at a time
	cachedBytes = 32 << 20
	cachedFiles = 1024
	maxSuspects = 64
	cachedFor   = time.Minute
)

// New returns the archive in a store, which may be nil. A file that neither it nor a copy has fails with the store's error, or with
// [ErrNoStore].
func New(s Store, copies ...Store) *Archive {
	return &Archive{store: s, copies: copies, turns: make(chan struct{}, transfers)}
}

// BackUpWith has each new file passed to fn, whose failure fails the write. It must be called before anything is written.
func (a *Archive) BackUpWith(fn func(ctx context.Context, name string, data []byte) error) {
	a.backUp = fn
}

// The paths in a store; see [audit.TilePath] for those of tiles.
var (
	folderPath  = regexp.MustCompile(`^[0-9a-f]{16}/(journals(/[a-z]+)?|\d+-[0-9a-f]{16}(/chancery|/tile(/(0|entries)(/x\d{3})*)?)?)$`)
	historyPath = regexp.MustCompile(`^[0-9a-f]{16}(/[^./][^/]*){2,}$`)
)

// IsFolder reports whether a path below an audit log's folder names a folder. A bucket does not say so.
func IsFolder(path string) bool { return folderPath.MatchString(path) }

// IsHistory reports whether a file is part of a segment or a journal. The label and temporary files are not.
func IsHistory(path string) bool { return historyPath.MatchString(path) }

// folderName matches [Record.Folder].
var folderName = regexp.MustCompile(`^[0-9a-f]{16}/[0-9]{12,20}-[0-9a-f]{16}$`)

// Write stores the files of a segment and returns its record, without horizon and summary. They are not read back yet.
func (a *Archive) Write(ctx context.Context, ledger audit.LedgerID, c *Contents) (Record, error) {
	files, err := c.files()
	if err != nil {
		return Record{}, err
	}

	var sums []byte
	for _, name := range slices.Sorted(maps.Keys(files)) {
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(files[name]), name) // as sha256sum(1) writes it
	}

	r := Record{Version: Version, From: c.From, To: c.To(), Sums: sha256.Sum256(sums)}
	r.Folder = fmt.Sprintf("%x/%012d-%x", ledger[:8], r.From, r.Sums[:8])
	g, each := errgroup.WithContext(ctx)
	g.SetLimit(transfers / 2)

	for name, data := range files {
		g.Go(func() error { return a.put(each, r.Folder+"/"+name, data) })
	}
	if err := g.Wait(); err != nil {
		return Record{}, err
	}

	// The list of digests comes last, so a folder that has it is complete.
	return r, a.put(ctx, r.Folder+"/"+sumsFile, sums)
}

// put stores a file, and backs it up.
func (a *Archive) put(ctx context.Context, name string, data []byte) error {
	err := a.putOnce(ctx, name, data)
	if err == nil && a.backUp != nil && IsHistory(name) {
		err = a.backUp(ctx, name, data)
	}
	if err != nil {
		return fmt.Errorf("writing %s to the archive: %w", name, err)
	}
	return nil
}

func (a *Archive) putOnce(ctx context.Context, name string, data []byte) error {
	err := a.store.Put(ctx, name, data)
	if err == nil {
		return nil
	}

	// A write-once store refuses a name that an earlier attempt has written. That is as good as success if the content is the
	// same.
	if have, again := a.store.Get(ctx, name); again == nil && bytes.Equal(have, data) {
		return nil
	}
	return err
}

// putVerified stores a file, and reads it back.
func (a *Archive) putVerified(ctx context.Context, f file, data []byte) error {
	if err := a.put(ctx, f.name, data); err != nil {
		return err
	}
	_, err := a.fetch(ctx, f, hasDigest(sha256.Sum256(data)))
	return err
}

const labelFile = "ledger.txt"

// Label writes the audit log's name to the store, unless the name is there already. That shows that the store works before anything is due.
func (a *Archive) Label(ctx context.Context, ledger audit.LedgerID, origin string) error {
	f := labelOf(ledger)
	text := fmt.Appendf(nil, "%s\n%x\n", origin, ledger[:])
	if _, err := a.fetch(ctx, f, hasDigest(sha256.Sum256(text))); err == nil {
		return nil
	}
	return a.putVerified(ctx, f, text)
}

// CheckLabel fails if the store no longer has the file of [Archive.Label], as when a disk is unmounted.
func (a *Archive) CheckLabel(ctx context.Context, ledger audit.LedgerID) error {
	_, err := a.fetch(ctx, labelOf(ledger), func([]byte) ([]byte, bool) { return nil, true })
	return err
}

func labelOf(ledger audit.LedgerID) file {
	return file{fmt.Sprintf("%x/%s", ledger[:8], labelFile), "the name of the audit log", audit.NoIndex}
}

// file is a file of the store, as a [FileError] describes it.
type file struct {
	name, holds string
	from        uint64
}

func (r Record) file(name string) file { return file{r.Folder + "/" + name, r.String(), r.From} }

func (f file) fails(cause error) *FileError { return &FileError{f.name, f.holds, f.from, cause} }

// noteDamage remembers a missing or altered file of a segment for [Archive.TakeSuspects], and returns its error.
func (a *Archive) noteDamage(e *FileError) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if e.From != audit.NoIndex && len(a.suspects) < maxSuspects {
		a.suspects = append(a.suspects, e)
	}
	return e
}

// TakeSuspects returns the files of segments that readers have found missing or altered since the last call.
func (a *Archive) TakeSuspects() []*FileError {
	a.mu.Lock()
	defer a.mu.Unlock()
	taken := a.suspects
	a.suspects = nil
	return taken
}

// opener checks the bytes of a file, and returns its content.
type opener func(stored []byte) (content []byte, ok bool)

func hasDigest(want Hash) opener {
	return func(stored []byte) ([]byte, bool) { return stored, sha256.Sum256(stored) == want }
}

// fetch reads a file from the store or else from a copy, and returns its content if open accepts it.
func (a *Archive) fetch(ctx context.Context, f file, open opener) ([]byte, error) {
	if a == nil {
		return nil, f.fails(ErrNoStore)
	}

	content, failure := a.fetchFrom(ctx, a.store, f, open)
	for _, copied := range a.copies {
		if failure == nil {
			break
		}

		// A file is lost only if no copy is merely out of reach.
		var err error
		if content, err = a.fetchFrom(ctx, copied, f, open); !IsLost(err) {
			failure = err
		}
	}
	return content, failure
}

func (a *Archive) fetchFrom(ctx context.Context, store Store, f file, open opener) ([]byte, error) {
	if store == nil {
		return nil, f.fails(ErrNoStore)
	}

	select {
	case a.turns <- struct{}{}:
		defer func() { <-a.turns }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	stored, err := store.Get(ctx, f.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, a.noteDamage(f.fails(whyMissing(ctx, store, f)))
	}
	if errors.Is(err, ErrAltered) {
		return nil, a.noteDamage(f.fails(err))
	}
	if err != nil {
		return nil, f.fails(err)
	}

	content, ok := open(stored)
	if !ok {
		return nil, a.noteDamage(f.fails(ErrAltered))
	}

	return content, nil
}

// whyMissing distinguishes the loss of one file from a store that has nothing of this audit log, such as an empty mount point.
func whyMissing(ctx context.Context, store Store, f file) error {
	ledger, _, _ := strings.Cut(f.name, "/")
	if _, err := store.Get(ctx, ledger+"/"+labelFile); errors.Is(err, fs.ErrNotExist) {
		return ErrElsewhere
	}
	return ErrMissing
}

// fetchCached is fetch for readers, who need the same few files many times over. They must not change what it returns.
func (a *Archive) fetchCached(ctx context.Context, f file, open opener) ([]byte, error) {
	if data, ok := a.cached(f.name); ok {
		return data, nil
	}

	data, err := a.fetch(ctx, f, open)
	if err != nil {
		return nil, err
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	a.recent = append(a.recent, cachedFile{f.name, data, time.Now()})
	a.bytes += len(data)

	// The newest file always stays, however large it is.
	for len(a.recent) > 1 && a.cacheIsOverfull() {
		a.dropOldest()
	}

	return data, nil
}

func (a *Archive) cached(name string) ([]byte, bool) {
	if a == nil {
		return nil, false
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	for len(a.recent) > 0 && time.Since(a.recent[0].at) > cachedFor {
		a.dropOldest()
	}

	for _, f := range slices.Backward(a.recent) {
		if f.name == name {
			return f.data, true
		}
	}

	return nil, false
}

func (a *Archive) cacheIsOverfull() bool { return a.bytes > cachedBytes || len(a.recent) > cachedFiles }

func (a *Archive) dropOldest() {
	a.bytes -= len(a.recent[0].data)
	a.recent = slices.Delete(a.recent, 0, 1)
}

// Fresh returns a view of the same store with an empty cache.
func (a *Archive) Fresh() *Archive {
	if a == nil {
		return New(nil)
	}
	return &Archive{store: a.store, copies: a.copies, backUp: a.backUp, turns: a.turns}
}
