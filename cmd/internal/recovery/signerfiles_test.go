package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/test/kit/expect"
)

func TestSignerTakesNoOfficersFromTheServersFiles(t *testing.T) {
	const account = "ledger 4f\nroster ab\nsealed\nrecovered 3 10 ab\nrecovered 3 11 cd\napproved ef\n"

	var copied strings.Builder
	check(t, copyStateLog(&copied, strings.NewReader(account), 10))
	expect.Equal(t, "the copy", copied.String(), "sealed\nrecovered 3 10 ab\n")
}

func TestSignerTakesOnlyRegularFilesThatAreNotInUse(t *testing.T) {
	dir := t.TempDir()
	journal := filepath.Join(dir, "journal")
	worker := must(safefile.LockFile(journal))
	_, err := openUnused(journal)
	expect.Error(t, "opening a locked file", err, "is in use")

	check(t, worker.Close())
	check(t, must(openUnused(journal)).Close())

	link := filepath.Join(dir, "link")
	check(t, os.Symlink(journal, link))
	_, err = openUnused(link)
	expectExit(t, "opening a link", err, exit.Verify, "is a symbolic link")

	_, err = openUnused(dir)
	expectExit(t, "opening a folder", err, exit.Verify, "is not a regular file")
}
