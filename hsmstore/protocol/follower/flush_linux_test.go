package follower

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"chancery/test/kit/expect"
)

// Linux refuses to sync a named pipe (fsync(2), EINVAL), which shows that it was asked to.
func TestFlushSyncsTheJournal(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "hsm-alpha.journal")
	expect.ErrorIs(t, "creating the pipe", syscall.Mkfifo(pipe, 0o600), nil)

	writer, err := os.OpenFile(pipe, os.O_RDWR, 0) // without a writer, opening it for reading would block
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()

	expect.ErrorIs(t, "flush", flush(pipe), syscall.EINVAL)
}
