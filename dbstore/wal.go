package dbstore

import (
	"database/sql"
	"errors"
	"fmt"
	"sync"

	"github.com/mattn/go-sqlite3"
	"golang.org/x/sys/unix"

	"chancery/audit"
	"chancery/dbstore/internal/pool"
)

// checkpointer copies SQLite's write-ahead log into the database file while commits go on (sqlite.org/wal.html). Left to itself, SQLite
// does that inside a commit, for which all requests wait.
//
// What could not be copied stays in the log, so most errors are ignored. A failed sync is not. The kernel may then have dropped pages that
// SQLite takes for copied, and the log has their only copy. It must be neither restarted nor removed, so nothing more is written, and the
// database is not closed. The next process that opens it alone copies the whole log again.
type checkpointer struct {
	path string
	pool *sql.DB

	writer  sync.Locker // is held during a write transaction, and guards the next two
	commits int
	failed  error // wraps audit.ErrDisk; it is set under both locks

	running sync.Mutex // guards the rest, and is taken before writer
	closed  bool
	file    int // a descriptor of the database file, or -1
}

const (
	// checkpointAfter is the length of the log in pages. A page that several commits have changed is copied once, so it is large.
	checkpointAfter = 20000

	commitsBetweenLooks = 16

	// Commits wait only for the last pass. It follows a pass that found at most fewPages, or else maxPasses.
	fewPages  = 500
	maxPasses = 4
)

func newCheckpointer(path, options string, writer sync.Locker) *checkpointer {
	return &checkpointer{path: path, pool: pool.SQLite(sqliteFile(path) + "?" + options), writer: writer, file: -1}
}

// afterCommit is called with the writer's lock.
func (c *checkpointer) afterCommit() {
	c.commits++
	if c.commits%commitsBetweenLooks != 0 || !c.running.TryLock() {
		return
	}

	go func() {
		defer c.running.Unlock()
		if c.closed || c.failed != nil {
			return
		}

		mostIsCopied, err := c.copyMost()
		if err == nil && !mostIsCopied {
			return
		}

		// SQLite restarts the log only if a write transaction finds all of it copied. Under load, the writer must pause for that.
		c.writer.Lock()
		defer c.writer.Unlock()
		if err == nil {
			_, err = c.checkpoint("PASSIVE")
		}
		if err != nil {
			c.fail(err)
		}
	}()
}

// fail is called with both locks.
func (c *checkpointer) fail(err error) {
	c.failed = fmt.Errorf("%w: syncing the database file: %v", audit.ErrDisk, err)
}

func isFailedSync(err error) bool {
	failure, ok := errors.AsType[sqlite3.Error](err)
	return ok && failure.ExtendedCode == sqlite3.ErrIoErrFsync
}

// copyMost copies a long log until little of it is left, and reports whether it has. An error comes from a sync.
func (c *checkpointer) copyMost() (bool, error) {
	before, err := c.checkpoint("NOOP")
	if before.length < checkpointAfter || !c.openFile() {
		return false, err
	}

	for range maxPasses {
		after, err := c.checkpoint("PASSIVE")
		if err != nil {
			return false, err
		}

		// SQLite syncs the file only after a pass that leaves nothing in the log, and so would do it all while commits wait.
		if err := unix.Fsync(c.file); err != nil {
			return false, err
		}

		if !after.complete() { // a reader needs the file as it is
			return false, nil
		}
		if after.copied-before.copied <= fewPages {
			break
		}
		before = after
	}
	return true, nil
}

// progress is how many pages the log had when a checkpoint began, and how many of them are now in the file. It is zero after a failure.
type progress struct{ length, copied int }

func (p progress) complete() bool { return p.length > 0 && p.copied == p.length }

// checkpoint runs one pass; the mode NOOP only counts (sqlite.org/pragma.html#pragma_wal_checkpoint). An error comes from a sync.
func (c *checkpointer) checkpoint(mode string) (progress, error) {
	var p progress
	var busy bool
	err := c.pool.QueryRow("PRAGMA wal_checkpoint("+mode+")").Scan(&busy, &p.length, &p.copied)
	if isFailedSync(err) {
		return progress{}, err
	}
	if err != nil || busy {
		return progress{}, nil
	}
	return p, nil
}

// openFile reports whether there is a descriptor to sync. It is never closed, because that would drop the locks of all connections of this
// process (sqlite.org/howtocorrupt.html, §2.2).
func (c *checkpointer) openFile() bool {
	if c.file >= 0 {
		return true
	}

	file, err := unix.Open(c.path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	c.file = file
	return true
}

func (c *checkpointer) close() error {
	c.running.Lock()
	defer c.running.Unlock()

	c.closed = true
	return c.pool.Close()
}
