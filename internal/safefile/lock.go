package safefile

import (
	"errors"
	"os"
)

var (
	// ErrLocked means that another process holds the lock of a file.
	ErrLocked = errors.New("another process holds the lock")

	// ErrReplaced means that the previous holder of a lock has given the file's name to a new file.
	ErrReplaced = errors.New("another process has replaced the file")
)

// IsAt reports whether path names the open file.
func IsAt(f *os.File, path string) bool {
	open, err := f.Stat()
	if err != nil {
		return false
	}
	named, err := os.Stat(path)
	return err == nil && os.SameFile(open, named)
}
