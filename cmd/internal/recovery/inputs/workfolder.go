package inputs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

const workPrefix = "chancery-recover-"

// newWorkFolder makes a folder, which is locked for as long as it is open. It first removes the folders of commands that were killed,
// because they hold a database and its secret in clear.
func newWorkFolder() (*os.File, error) {
	entries, _ := os.ReadDir(os.TempDir()) // making the new folder reports the same cause
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), workPrefix) {
			removeAbandoned(filepath.Join(os.TempDir(), entry.Name()))
		}
	}

	// The folder gets its name once it is locked, so that no other command takes it for abandoned.
	unlocked, err := os.MkdirTemp("", "."+workPrefix)
	if err != nil {
		return nil, err
	}
	lock, err := lockFolder(unlocked)
	if err != nil {
		return nil, errors.Join(err, os.Remove(unlocked))
	}

	path := filepath.Join(filepath.Dir(unlocked), strings.TrimPrefix(filepath.Base(unlocked), "."))
	return os.NewFile(uintptr(lock), path), os.Rename(unlocked, path)
}

// removeAbandoned removes a work folder unless it is in use, or belongs to a user whose files this one may not touch.
func removeAbandoned(path string) {
	lock, err := lockFolder(path)
	if err != nil {
		return
	}
	defer unix.Close(lock)
	_ = os.RemoveAll(path)
}

func lockFolder(path string) (descriptor int, err error) {
	descriptor, err = unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	if err := unix.Flock(descriptor, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return 0, errors.Join(err, unix.Close(descriptor))
	}
	return descriptor, nil
}
