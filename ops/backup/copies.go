package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery/feature"
	"chancery/hsmstore"
	"chancery/ops/publish"
)

// Copies sends each recipient's newest manifest to other sites. A copy counts only once it has been read back from there and
// has passed the checks of a restore. It is safe for concurrent use.
type Copies struct {
	sites map[string]publish.Target

	mu     sync.Mutex
	states map[[2]string]CopyState // by recipient and site
}

// CopyState describes the copies that one site has for one recipient, as far as this process knows.
type CopyState struct {
	Recipient, Site string
	Made            time.Time       // of the newest manifest that was read back; zero: none yet
	Keys            map[string]bool // the names of the keys in that manifest
	Err             error           // of the last attempt
	Failures        int             // attempts in a row

	hash [32]byte
}

// NewCopies takes the sites by name. There may be none.
func NewCopies(sites map[string]publish.Target) *Copies {
	return &Copies{sites: sites, states: map[[2]string]CopyState{}}
}

// States lists the copies by recipient and site. c may be nil.
func (c *Copies) States() []CopyState {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.states), func(a, b CopyState) int {
		return cmp.Or(strings.Compare(a.Recipient, b.Recipient), strings.Compare(a.Site, b.Site))
	})
}

// send brings every site up to date with the manifests in dir. A site that fails does not keep the others from theirs.
func (c *Copies) send(ctx context.Context, features feature.List, dir string, recipients []hsmstore.RecipientRecord, now time.Time) error {
	if c == nil || len(c.sites) == 0 {
		return nil
	}

	c.mu.Lock()
	before := c.states // never changed, only replaced
	c.mu.Unlock()

	after := map[[2]string]CopyState{}
	var errs []error
	for _, r := range recipients {
		path, m, missing := newestValid(features, dir, r.Name, now)
		if missing == nil && m == nil {
			missing = errors.New("there is no manifest to copy")
		}

		for name, site := range c.sites {
			st := before[[2]string{r.Name, name}]
			st.Recipient, st.Site = r.Name, name
			st.Err = missing
			if missing == nil && st.hash != m.Hash {
				st.Err = copyTo(ctx, features, site, path, m)
			}

			if st.Err == nil {
				st.Made, st.hash, st.Failures = m.Made, m.Hash, 0
				st.Keys = map[string]bool{}
				for _, k := range m.WrappedKeys {
					st.Keys[k.Name] = true
				}
			} else {
				st.Failures++
				errs = append(errs, fmt.Errorf("copy for %s at %s: %w", r.Name, name, st.Err))
			}

			after[[2]string{r.Name, name}] = st
		}
	}

	c.mu.Lock()
	c.states = after
	c.mu.Unlock()
	return errors.Join(errs...)
}

// copyTo stores a manifest at a site, its proof first, and opens what comes back.
func copyTo(ctx context.Context, features feature.List, site publish.Target, path string, m *Manifest) error {
	proof, err := roundTrip(ctx, site, ProofOf(path))
	if err != nil {
		return err
	}

	text, err := roundTrip(ctx, site, path)
	if err != nil {
		return err
	}

	back, err := Open(features, text, proof)
	if err == nil && back.Hash != m.Hash {
		err = errors.New("it is another manifest")
	}
	if err != nil {
		return fmt.Errorf("what was read back could not be restored: %w", err)
	}

	return nil
}

// roundTrip returns a file as the site has it, after sending it unless it is there: some stores refuse to overwrite.
func roundTrip(ctx context.Context, site publish.Target, path string) ([]byte, error) {
	ours, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	name := filepath.Base(path)
	if theirs, err := site.Get(ctx, name); err == nil && bytes.Equal(theirs, ours) {
		return theirs, nil
	}
	if err := site.Put(ctx, publish.File{Name: name, Bytes: ours}); err != nil {
		return nil, fmt.Errorf("sending %s: %w", name, err)
	}

	theirs, err := site.Get(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("reading %s back: %w; the site must allow reading as well as writing", name, err)
	}

	return theirs, nil
}
