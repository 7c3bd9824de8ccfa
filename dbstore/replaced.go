package dbstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"chancery/audit"
)

// openFiles are a SQLite database and its write-ahead log, as they were opened, by their paths. SQLite continues to write to a file that
// has been deleted, and all of that is gone at the next start (sqlite.org/howtocorrupt.html, §2.5).
type openFiles map[string]os.FileInfo

func filesOfSQLite(path string) (openFiles, error) {
	target, err := filepath.EvalSymlinks(path) // the log lies beside the target of a link
	if err != nil {
		return nil, err
	}

	files := openFiles{}
	for _, name := range []string{path, target + "-wal"} {
		info, err := os.Stat(name)
		if err != nil {
			return nil, err
		}
		files[name] = info
	}
	return files, nil
}

// check fails if a path no longer names its file.
func (files openFiles) check() error {
	for name, opened := range files {
		now, err := os.Stat(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return audit.Unavailable(err)
		}
		if !os.SameFile(opened, now) {
			return replacedError(name)
		}
	}
	return nil
}

// replacedError is the path of a file that was deleted or replaced. It stops the server, as a failed disk does.
type replacedError string

func (e replacedError) Error() string {
	return fmt.Sprintf("the database's file %s was deleted or replaced while it was in use; see chancery recover --help", string(e))
}

func (replacedError) Unwrap() error { return audit.ErrDisk }
