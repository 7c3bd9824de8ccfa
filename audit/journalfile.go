package audit

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
)

// journalFile is an append-only file of lines, as both journals use it.
type journalFile struct {
	mu   sync.Mutex
	f    *os.File // nil once it is closed
	name string   // what error messages call it
	path string
	size int64 // of the file
}

// openAppend opens a file for appending. If it creates the file, it also syncs the folder, so that the name survives a power
// failure.
func openAppend(path string, mode int) (*os.File, error) {
	f, err := os.OpenFile(path, mode|os.O_APPEND, 0o600)
	if !errors.Is(err, os.ErrNotExist) {
		return f, err
	}

	if f, err = os.OpenFile(path, mode|os.O_APPEND|os.O_CREATE, 0o600); err != nil {
		return nil, err
	}
	if err := syncFolder(path); err != nil {
		f.Close()
		return nil, err
	}

	return f, nil
}

// syncFolder makes the name of a file durable.
func syncFolder(path string) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("syncing the folder of a new file: %w", err)
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func (j *journalFile) readSize() error {
	st, err := j.f.Stat()
	if err != nil {
		return err
	}
	j.size = st.Size()
	return nil
}

// endTornLine terminates a last line that a crash cut short, so that it does not spoil the next one.
func (j *journalFile) endTornLine() error {
	if j.size == 0 {
		return nil
	}

	last := make([]byte, 1)
	if _, err := j.f.ReadAt(last, j.size-1); err != nil {
		return err
	}
	if last[0] != '\n' {
		return j.append([]byte{'\n'})
	}

	return nil
}

// journalTail is how much of a journal is inspected when it is opened.
const journalTail = 1 << 20

func (j *journalFile) tail() io.Reader {
	off := max(j.size-journalTail, 0)
	return io.NewSectionReader(j.f, off, j.size-off)
}

func (j *journalFile) contents() io.Reader { return io.NewSectionReader(j.f, 0, j.size) }

// append writes whole lines or nothing, without syncing them. The caller must have exclusive use of the file.
func (j *journalFile) append(b []byte) error {
	if j.f == nil {
		return fmt.Errorf("%w: the %s %s is closed", ErrUnavailable, j.name, j.path)
	}

	if _, err := j.f.Write(b); err != nil {
		// A partial write on a full disk must not become the start of the next line.
		if terr := j.f.Truncate(j.size); terr != nil {
			return errors.Join(j.closeAsFailed(terr), err)
		}
		return fmt.Errorf("%w: writing the %s: %w", ErrUnavailable, j.name, err)
	}

	j.size += int64(len(b))
	return nil
}

// sync makes the appended lines durable. Every error wraps ErrDisk, and is final.
func (j *journalFile) sync() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.f == nil {
		return fmt.Errorf("%w: the %s %s is closed", ErrDisk, j.name, j.path)
	}
	if err := j.f.Sync(); err != nil {
		return j.closeAsFailed(err)
	}
	return nil
}

// closeAsFailed closes the file permanently and returns an error that wraps ErrDisk. After a failed fsync the kernel may have
// dropped the pages, so a retry would wrongly report success.
func (j *journalFile) closeAsFailed(err error) error {
	j.f.Close()
	j.f = nil
	return fmt.Errorf("%w: %s %s: %w", ErrDisk, j.name, j.path, err)
}

// Close closes the file.
func (j *journalFile) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.f == nil {
		return nil
	}
	err := j.f.Close()
	j.f = nil
	return err
}

// Path returns the journal's file.
func (j *journalFile) Path() string { return j.path }
