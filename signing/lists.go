package signing

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/signing/release"
)

// The lists of releases are too long for the parameters of a request, so they are stored apart, by their hash.

// errListGone is the answer for a release whose list has been deleted.
var errListGone = refusal.New(refusal.NoSuchItem, "id",
	"the list of this release's files is no longer kept; the audit log has the hash of each file that was signed")

// Files returns the parameters and the list of a request, which the caller may see. Errors: *refusal.Error.
func (r *Releases) Files(ctx context.Context, a *admin.Approval) (admin.ReleaseParameters, *release.List, error) {
	p, err := releaseParameters(a)
	if err != nil {
		return p, nil, err
	}

	list, err := r.signer.loadList(ctx, p.List)
	if err != nil {
		return p, nil, err
	}
	return p, list.List, nil
}

func releaseParameters(a *admin.Approval) (admin.ReleaseParameters, error) {
	if a.Asked.Action != admin.SignRelease {
		return admin.ReleaseParameters{}, admin.ErrNoRequest
	}
	return admin.DecodeParameters[admin.ReleaseParameters](a.Parameters)
}

// loadList reads a list by its hash, in hex. The database is not trusted: the text must have that hash.
func (s *Signer) loadList(ctx context.Context, hash string) (*indexedList, error) {
	if list := s.lists.get(hash); list != nil {
		return list, nil
	}

	// A client asks for many signatures at once, and one of these calls reads the list for all.
	s.lists.reading.Lock()
	defer s.lists.reading.Unlock()

	if list := s.lists.get(hash); list != nil {
		return list, nil
	}

	sum, err := hex.DecodeString(hash)
	if err != nil || len(sum) != sha256.Size {
		return nil, errListGone
	}
	text, err := s.cfg.Storage.ReleaseList(ctx, [32]byte(sum))
	if errors.Is(err, audit.ErrNotFound) {
		return nil, errListGone
	}
	if err != nil {
		return nil, fmt.Errorf("reading the list of a release: %w", err)
	}
	if sha256.Sum256(text) != [32]byte(sum) {
		return nil, fmt.Errorf("%w: the stored list %s does not match its hash", audit.ErrTampered, hash)
	}

	list, err := release.Decode(text)
	if err != nil {
		return nil, err
	}
	return s.lists.put(hash, list), nil
}

// listLifetime is how long a list is kept. Its request has long ended by then.
const listLifetime = 30 * 24 * time.Hour

// PutList stores the JSON of a list, and deletes the lists from before Oldest.
type PutList struct {
	JSON       []byte
	At, Oldest time.Time
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutList) RowChange() {}

func (r *Releases) storeList(ctx context.Context, encoded []byte) error {
	now := r.signer.cfg.Now()
	if err := r.signer.cfg.Ledger.Write(ctx, PutList{JSON: encoded, At: now, Oldest: now.Add(-listLifetime)}); err != nil {
		return fmt.Errorf("storing the list of a release: %w", err)
	}
	return nil
}

// indexedList is a list with the identities of its files and statements. It is never changed.
type indexedList struct {
	*release.List
	hash              string
	files, statements map[[32]byte]bool
	leaves            func() (*leaves, error) // only requests with terms need them
}

// listCache keeps the lists that were read last, because each signature of a release needs its list.
type listCache struct {
	reading sync.Mutex // held while a list that is missing is read

	mu    sync.Mutex
	lists []*indexedList // oldest first
}

const cachedLists = 4

func (c *listCache) get(hash string) *indexedList {
	c.mu.Lock()
	defer c.mu.Unlock()

	at := slices.IndexFunc(c.lists, func(l *indexedList) bool { return l.hash == hash })
	if at < 0 {
		return nil
	}
	return c.lists[at]
}

func (c *listCache) put(hash string, list *release.List) *indexedList {
	indexed := &indexedList{List: list, hash: hash, files: map[[32]byte]bool{}, statements: map[[32]byte]bool{}}
	indexed.leaves = sync.OnceValues(func() (*leaves, error) { return leavesOfList(list) })
	for _, f := range list.Files {
		indexed.files[f.Identity()] = true
		for s := range f.Statements() {
			indexed.statements[release.StatementIdentity(s)] = true
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if len(c.lists) == cachedLists {
		c.lists = slices.Delete(c.lists, 0, 1)
	}
	c.lists = append(c.lists, indexed)
	return indexed
}
