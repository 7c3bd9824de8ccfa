package audit

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
)

// journalFile is a file of lines that are appended and made durable.
type journalFile struct {
	mu   sync.Mutex
	f    *os.File
	name string // in messages
	path string
	size int64 // of the file
}

// openAppend opens a file to be appended to; a newly created one survives a power failure.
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
		return err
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

// endLine terminates a last line that a crash truncated, so that later lines stay intact.
func (j *journalFile) endLine() error {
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

func (j *journalFile) whole() io.Reader { return io.NewSectionReader(j.f, 0, j.size) }

func (j *journalFile) append(b []byte) error {
	if j.f == nil {
		return fmt.Errorf("%w: the %s %s is closed", ErrUnavailable, j.name, j.path)
	}

	if _, err := j.f.Write(b); err != nil {
		// A partial write on a full disk must not become the start of the next line.
		if terr := j.f.Truncate(j.size); terr != nil {
			return errors.Join(j.giveUp(terr), err)
		}
		return fmt.Errorf("%w: writing the %s: %w", ErrUnavailable, j.name, err)
	}

	j.size += int64(len(b))
	return nil
}

func (j *journalFile) sync() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.f == nil {
		return fmt.Errorf("%w: the %s %s is closed", ErrDisk, j.name, j.path)
	}
	if err := j.f.Sync(); err != nil {
		return j.giveUp(err)
	}
	return nil
}

// giveUp closes the file permanently. A failed fsync may have dropped the pages: a retry would wrongly report success.
func (j *journalFile) giveUp(err error) error {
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
