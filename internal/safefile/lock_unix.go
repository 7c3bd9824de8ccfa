//go:build unix

package safefile

import (
	"errors"
	"io"
	"os"
	"syscall"
	"time"
)

// The locks use flock(2). Closing the file releases its lock, and so does the end of the process.

func flock(f *os.File, how int) error {
	err := syscall.Flock(int(f.Fd()), how)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

// TryLock takes the exclusive lock of a file or folder, or returns [ErrLocked].
func TryLock(f *os.File) error { return flock(f, syscall.LOCK_EX|syscall.LOCK_NB) }

// TryLockShared takes a shared lock, or returns [ErrLocked] if the exclusive lock is held.
func TryLockShared(f *os.File) error { return flock(f, syscall.LOCK_SH|syscall.LOCK_NB) }

// LockWithin is [TryLock] that waits for a holder that is exiting. That holder may rotate the file meanwhile. The lock would then be
// on a file without its name, so the result is [ErrReplaced].
func LockWithin(f *os.File, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	err := TryLock(f)
	for errors.Is(err, ErrLocked) && time.Now().Before(deadline) {
		time.Sleep(10 * time.Millisecond)
		err = TryLock(f)
	}
	if err != nil {
		return err
	}

	if !IsAt(f, f.Name()) {
		return ErrReplaced
	}
	return nil
}

// LockFile opens or creates a lock file, and waits for its lock.
func LockFile(path string) (io.Closer, error) { return lockFile(path, syscall.LOCK_EX) }

// TryLockFile opens or creates a lock file, and takes its lock or returns [ErrLocked].
func TryLockFile(path string) (io.Closer, error) {
	return lockFile(path, syscall.LOCK_EX|syscall.LOCK_NB)
}

func lockFile(path string, how int) (io.Closer, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := flock(f, how); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
