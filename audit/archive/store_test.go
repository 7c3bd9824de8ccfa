package archive_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"chancery/audit/archive"
)

func TestFolderReadsOnlyPlainFilesOfLimitedSize(t *testing.T) {
	dir := t.TempDir()
	huge := filepath.Join(dir, "huge")
	err := errors.Join(os.WriteFile(huge, nil, 0o600), os.Truncate(huge, 256<<20+1), syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"huge", "pipe"} {
		if _, err := archive.Folder(dir).Get(t.Context(), name); !archive.IsDamage(err) {
			t.Fatalf("%s: %v", name, err)
		}
	}
}

func TestFolderIsNotCreated(t *testing.T) {
	away := archive.Folder(filepath.Join(t.TempDir(), "not mounted"))
	for _, name := range []string{"file", "a/b/file"} {
		if err := away.Put(t.Context(), name, nil); err == nil {
			t.Errorf("%s was written", name)
		}
	}
}
