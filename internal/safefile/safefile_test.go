package safefile_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"chancery/internal/safefile"
	"chancery/test/kit/expect"
)

// wantOnly checks that the folder of path holds this file and no other.
func wantOnly(t *testing.T, path, text string, mode fs.FileMode) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != text {
		t.Fatalf("content %.20q, %v; want %q", got, err, text)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != mode {
		t.Errorf("%v, %v; want mode %v", info, err, mode)
	}
	if all, err := os.ReadDir(filepath.Dir(path)); err != nil || len(all) != 1 {
		t.Errorf("the folder holds %v, %v", all, err)
	}
}

func TestWholeOrNotAtAll(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := safefile.WriteNew(path, []byte("first"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := safefile.WriteNew(path, []byte("second"), 0o644); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second new file: %v", err)
	}
	wantOnly(t, path, "first", 0o600)

	err := safefile.Stream(path, 0o644, func(w io.Writer) error {
		_, err := w.Write(make([]byte, 1<<20))
		return errors.Join(err, io.ErrUnexpectedEOF)
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a source that fails: %v", err)
	}
	wantOnly(t, path, "first", 0o600)

	if err := safefile.Write(path, []byte("third"), 0o644); err != nil {
		t.Fatal(err)
	}
	wantOnly(t, path, "third", 0o644)
}

func TestFailedRenameLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "taken")
	takeMeanwhile := func(io.Writer) error { return os.MkdirAll(filepath.Join(path, "inner"), 0o700) }

	expect.Error(t, "Stream over a folder", safefile.Stream(path, 0o600, takeMeanwhile), "rename ")
	if all, err := os.ReadDir(dir); err != nil || len(all) != 1 {
		t.Errorf("the folder holds %v, %v", all, err)
	}
}

func TestALinkToAnOpenFileIsNotReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "stdout")
	expect.ErrorIs(t, "making a link", os.Symlink("/proc/self/fd/999", path), nil)
	expect.Error(t, "Write", safefile.Write(path, nil, 0o600), "a device or a pipe")
}

func TestAPipeIsNotReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	expect.ErrorIs(t, "making a pipe", syscall.Mkfifo(path, 0o600), nil)
	expect.Error(t, "Write", safefile.Write(path, nil, 0o600), "a device or a pipe")
}
