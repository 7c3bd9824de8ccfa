package archive_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"chancery/audit/archive"
	"chancery/test/kit/expect"
)

func TestFolderReadsOnlyPlainFilesOfLimitedSize(t *testing.T) {
	dir := t.TempDir()
	huge := filepath.Join(dir, "huge")
	err := errors.Join(os.WriteFile(huge, nil, 0o600), os.Truncate(huge, 256<<20+1), syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"huge", "pipe"} {
		_, err := archive.Folder(dir).Get(t.Context(), name)
		expect.ErrorIs(t, "Get of the file "+name, err, archive.ErrAltered)
	}
}

func TestFolderIsNotCreated(t *testing.T) {
	unavailable := archive.Folder(filepath.Join(t.TempDir(), "not mounted"))
	for _, name := range []string{"file", "a/b/file"} {
		expect.Error(t, "Put of "+name, unavailable.Put(t.Context(), name, nil), "does not exist; create or mount it")
	}
}

func TestFolderReportsMissingFilesAndFolders(t *testing.T) {
	dir := archive.Folder(t.TempDir())
	_, err := dir.Get(t.Context(), "file")
	expect.ErrorIs(t, "Get of a missing file", err, fs.ErrNotExist)

	expect.Outcome(t, "Put", dir.Put(t.Context(), "file", nil), "")
	expect.Error(t, "Put below a file", dir.Put(t.Context(), "file/a/b", nil), "mkdir")
}

func TestFolderReadsAFileOfTheLargestSize(t *testing.T) {
	dir := t.TempDir()
	largest := filepath.Join(dir, "largest")
	expect.Outcome(t, "making a sparse file", errors.Join(os.WriteFile(largest, nil, 0o600), os.Truncate(largest, 256<<20)), "")

	data, err := archive.Folder(dir).Get(t.Context(), "largest")
	expect.Outcome(t, "Get", err, "")
	expect.Equal(t, "the size", len(data), 256<<20)
}
