package export

import (
	"io/fs"
	"os"
	"testing"

	"chancery/test/kit/expect"
)

func TestOnlyTheFolderOfAKilledProcessIsRemoved(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	inUse, err := newScratch()
	expect.ErrorIs(t, "newScratch", err, nil)
	defer inUse.remove()

	killed, err := newScratch()
	expect.ErrorIs(t, "newScratch", err, nil)
	killed.lock.Close()

	RemoveLeftovers()

	_, err = os.Stat(inUse.path)
	expect.ErrorIs(t, "the folder in use", err, nil)
	_, err = os.Stat(killed.path)
	expect.ErrorIs(t, "the leftover", err, fs.ErrNotExist)
}
