package export

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"chancery/internal/safefile"

	"golang.org/x/sys/unix"
)

// scratch is a temporary folder, which is locked for as long as its process uses it. It may hold personal data, so what a killed process
// has left must be found and removed.
type scratch struct {
	path string
	lock *os.File
}

// A folder gets the second prefix once it is locked.
const (
	unlockedPrefix = "chancery-new-"
	scratchPrefix  = "chancery-scratch-"
)

func newScratch() (*scratch, error) {
	RemoveLeftovers()

	made, err := os.MkdirTemp("", unlockedPrefix)
	if err != nil {
		return nil, err
	}
	lock, err := lockFolder(made)
	if err != nil {
		return nil, errors.Join(err, os.Remove(made))
	}

	name := scratchPrefix + strings.TrimPrefix(filepath.Base(made), unlockedPrefix)
	s := &scratch{path: filepath.Join(filepath.Dir(made), name), lock: lock}
	if err := os.Rename(made, s.path); err != nil {
		return nil, errors.Join(err, lock.Close(), os.Remove(made))
	}
	return s, nil
}

// remove is only tidying: what it cannot remove is a leftover.
func (s *scratch) remove() {
	_ = os.RemoveAll(s.path)
	s.lock.Close()
}

func lockFolder(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if err := safefile.TryLock(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// RemoveLeftovers removes the temporary folders of processes that were killed while they wrote an export.
func RemoveLeftovers() {
	entries, _ := os.ReadDir(os.TempDir()) // A folder that cannot be read has nothing of ours.
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), scratchPrefix) {
			continue
		}

		// A folder that cannot be locked is in use, or another user's.
		path := filepath.Join(os.TempDir(), entry.Name())
		if lock, err := lockFolder(path); err == nil {
			(&scratch{path: path, lock: lock}).remove()
		}
	}
}
