package safefile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
)

// ErrBroken means that the content of a [Log] on the disk is no longer known. The log has closed itself.
var ErrBroken = errors.New("the file was closed after a disk error")

// Log is an append-only file of lines. Sync and Close may be called at any time; the caller must serialize the other methods.
type Log struct {
	file   *os.File
	size   int64
	closed atomic.Bool
}

// OpenLog opens or creates a log with mode 0600, and terminates a torn last line.
func OpenLog(path string) (*Log, error) {
	f, err := OpenAppend(path)
	if err != nil {
		return nil, err
	}

	l, err := NewLog(f)
	if err == nil {
		err = l.EndTornLine()
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return l, nil
}

// OpenAppend opens or creates a file of mode 0600 for reading and appending. It syncs the folder of an empty file, whose name a power
// cut could otherwise lose. It is for callers that lock the file before they call [NewLog].
func OpenAppend(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}

	info, err := f.Stat()
	if err == nil && info.Size() == 0 {
		err = SyncFolderStrictly(filepath.Dir(path))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// NewLog returns the log in a file that is open for appending, or only for reading. It does not change the file.
func NewLog(f *os.File) (*Log, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return &Log{file: f, size: info.Size()}, nil
}

// EndTornLine terminates a last line that a crash has cut short, so that the next line does not become a part of it.
func (l *Log) EndTornLine() error {
	if l.size == 0 {
		return nil
	}

	last := make([]byte, 1)
	if _, err := l.file.ReadAt(last, l.size-1); err != nil {
		return err
	}
	if last[0] == '\n' {
		return nil
	}
	return l.Append([]byte{'\n'})
}

// Append writes all of the lines or none, without syncing them. After an error other than [ErrBroken], the caller may try again.
func (l *Log) Append(lines []byte) error {
	if l.IsClosed() {
		return os.ErrClosed
	}

	if _, err := l.file.Write(lines); err != nil {
		// A partial write on a full disk must not become the start of the next line.
		if truncateErr := l.file.Truncate(l.size); truncateErr != nil {
			return l.fail(errors.Join(truncateErr, err))
		}
		return err
	}

	l.size += int64(len(lines))
	return nil
}

// Sync makes the appended lines durable. Every error wraps [ErrBroken]: after a failed fsync the kernel may have dropped the pages, so
// a second call would wrongly report success.
func (l *Log) Sync() error {
	if err := l.file.Sync(); err != nil {
		return l.fail(err)
	}
	return nil
}

func (l *Log) fail(err error) error {
	l.Close()
	return fmt.Errorf("%w: %w", ErrBroken, err)
}

// Size returns the length of the log in bytes.
func (l *Log) Size() int64 { return l.size }

// From returns a reader of the current content from an offset on.
func (l *Log) From(offset int64) io.Reader { return io.NewSectionReader(l.file, offset, l.size-offset) }

// File returns the open file. Callers must not write to it.
func (l *Log) File() *os.File { return l.file }

// IsClosed reports whether the log was closed, by the caller or after a disk error.
func (l *Log) IsClosed() bool { return l.closed.Load() }

// Close closes the file, which releases its lock. It may be called more than once.
func (l *Log) Close() error {
	if l.closed.Swap(true) {
		return nil
	}
	return l.file.Close()
}
