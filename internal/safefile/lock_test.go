//go:build unix

package safefile_test

import (
	"os"
	"testing"
	"time"

	"chancery/internal/safefile"
)

func TestLockHasOneHolder(t *testing.T) {
	path := newPath(t)
	holder := must(safefile.LockFile(path))
	other := must(os.Open(path))
	defer other.Close()

	_, err := safefile.TryLockFile(path)
	wantError(t, "TryLockFile", err, safefile.ErrLocked)
	wantError(t, "TryLock", safefile.TryLock(other), safefile.ErrLocked)
	wantError(t, "TryLockShared", safefile.TryLockShared(other), safefile.ErrLocked)
	wantError(t, "LockWithin", safefile.LockWithin(other, 20*time.Millisecond), safefile.ErrLocked)

	time.AfterFunc(20*time.Millisecond, func() { holder.Close() })
	check(t, safefile.LockWithin(other, time.Minute))
}

func TestLockOfAReplacedFileIsRefused(t *testing.T) {
	path := newPath(t)
	old := must(safefile.OpenAppend(path))
	defer old.Close()

	check(t, safefile.Write(path, nil, 0o600))
	wantError(t, "LockWithin", safefile.LockWithin(old, time.Minute), safefile.ErrReplaced)
}
