package audit

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"chancery/internal/safefile"
)

// journalFile is the file of either journal. It maps the errors of the file to the errors of the audit log.
type journalFile struct {
	mu   sync.Mutex
	log  *safefile.Log
	name string // what error messages call it
	path string
}

// journalTail is how much of a journal is inspected when it is opened.
const journalTail = 1 << 20

func (j *journalFile) tail() io.Reader { return j.log.From(max(j.log.Size()-journalTail, 0)) }

func (j *journalFile) contents() io.Reader { return j.log.From(0) }

// append writes whole lines or nothing, without syncing them. The caller must have exclusive use of the file.
func (j *journalFile) append(b []byte) error { return j.writeError(j.log.Append(b)) }

// sync makes the appended lines durable. Every error wraps ErrDisk, and is final.
func (j *journalFile) sync() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.writeError(j.log.Sync())
}

// writeError wraps ErrDisk if the file can never be written again, and otherwise ErrUnavailable. It returns nil for nil.
func (j *journalFile) writeError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, safefile.ErrBroken):
		return j.diskError(err)
	}
	return fmt.Errorf("%w: writing the %s: %w", ErrUnavailable, j.name, err)
}

func (j *journalFile) diskError(err error) error {
	return fmt.Errorf("%w: %s %s: %w", ErrDisk, j.name, j.path, err)
}

// Close closes the file.
func (j *journalFile) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.log.Close()
}

// Path returns the journal's file.
func (j *journalFile) Path() string { return j.path }
