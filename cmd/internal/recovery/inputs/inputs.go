// Package inputs collects what is left of a CA after a disaster: backups, copies of the database, journals, manifests, and the lists
// of revocations that clients have kept. It recognizes each by its content, and copies it into one work folder.
//
// So the originals are never changed, and a command that was started by root can read them all before it becomes the server's user. Nothing
// here is trusted: the recovery verifies what it uses.
package inputs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"filippo.io/age"

	"chancery/internal/exit"
	"chancery/ops/backup/sets"
)

// Search says where to look.
type Search struct {
	Ledger string         // ID, hex in lower case
	Paths  []string       // the paths that the operator has named
	Keys   []age.Identity // none if the operator has given no recovery key

	// OnlyNamed uses no backups besides those in Paths, if that names any. Otherwise newer backups are never left out.
	OnlyNamed bool
}

// Set is what was found. All paths are in Dir.
type Set struct {
	Dir string

	Backup    *Backup    // the newest that could be opened, before [Set.Update]; nil: none
	Copies    []Copy     // of a SQLite database
	Journals  []Journals // the journals that reach furthest come first
	Manifests []Copy
	CRLs      []List
	KRLs      []List

	// Unused says what is there and could not be used. The officers read it before they sign.
	Unused []string
	// Locked is set if there are backups, and no key to open them.
	Locked bool

	search  Search
	folders int
	lock    *os.File // Dir itself

	searched   []os.FileInfo   // the folders of backups that the operator has named
	candidates []candidate     // newest first
	rejected   map[string]bool // by their description
}

// Copy is a file that was copied.
type Copy struct {
	Path string
	From string // where it was found, in words
}

// Backup is an unpacked set.
type Backup struct {
	Copy // its database
	Dir  string
	Made time.Time

	set            candidate
	updated        bool // transactions were applied to the snapshot
	withoutUpdates bool // none are to be applied
}

// Journals are those of one node.
type Journals struct {
	Intents, Anchor string // there may be no anchor
	From            string

	Label   *sets.Label // of their backup; nil: the operator has named them
	Updated time.Time   // when that was last brought up to date
}

// List is a CRL in DER, or an SSH host's list of revoked keys.
type List struct {
	From  string
	Bytes []byte
}

// Gather collects what the operator has named. The caller must call [Set.Remove].
func Gather(ctx context.Context, s Search) (*Set, error) {
	folder, err := newWorkFolder()
	if err != nil {
		return nil, fmt.Errorf("making a work folder: %w; TMPDIR names another place", err)
	}

	r := &Set{Dir: folder.Name(), search: s, lock: folder, rejected: map[string]bool{}}
	if err := r.collect(ctx, s); err != nil {
		return nil, errors.Join(err, r.Remove())
	}
	return r, nil
}

func (r *Set) collect(ctx context.Context, s Search) error {
	var named []candidate
	for _, path := range s.Paths {
		found, err := r.recognize(ctx, path)
		if err != nil {
			return err
		}
		named = append(named, found...)
	}

	if len(named) == 0 {
		return nil
	}
	if err := checkNamed(s, named); err != nil {
		return err
	}
	return r.open(ctx, ofLedger(named, s.Ledger))
}

// Remove deletes the work folder, which holds the database in clear.
func (r *Set) Remove() error {
	err := os.RemoveAll(r.Dir)

	// The command has left root, and only root may write to TMPDIR. The next command removes the empty folder.
	if left, unreadable := os.ReadDir(r.Dir); unreadable == nil && len(left) == 0 {
		err = nil
	}
	return errors.Join(err, r.lock.Close())
}

// NewFolder makes an empty folder in the work folder.
func (r *Set) NewFolder() (string, error) {
	r.folders++
	dir := filepath.Join(r.Dir, fmt.Sprint(r.folders))
	return dir, os.Mkdir(dir, 0o700)
}

func (r *Set) noteUnused(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(r.Unused, line) {
		r.Unused = append(r.Unused, line)
	}
}

// copyFiles copies a file into a new folder, together with those of its companions that exist, and returns the path of the copy.
// companions maps the paths of these to their names beside the copy.
func (r *Set) copyFiles(path, name string, companions map[string]string) (string, error) {
	dir, err := r.NewFolder()
	if err != nil {
		return "", err
	}

	for from, to := range companions {
		if err := copyFile(from, filepath.Join(dir, to)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}

	copied := filepath.Join(dir, name)
	return copied, copyFile(path, copied)
}

// openRegular follows no symbolic link. The server's user may own the folder and will get the copy, so a link would let that user read
// any file of root's. Without O_NONBLOCK, opening a named pipe would wait forever.
func openRegular(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, syscall.ELOOP) {
		return nil, exit.Errorf(exit.Usage, "%s is a symbolic link; name the file itself", path)
	}
	if err != nil {
		return nil, err
	}

	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(exit.Errorf(exit.Usage, "%s is not a regular file", path), f.Close())
	}
	return f, nil
}

func copyFile(from, to string) error {
	in, err := openRegular(from)
	if err != nil {
		return err
	}
	defer in.Close()

	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
