package safefile

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/test/kit/expect"
)

// A file is put in place as a whole, with its mode, and through no link.
func TestWriteFile(t *testing.T) {
	dir := t.TempDir()
	path, victim := filepath.Join(dir, "f"), filepath.Join(t.TempDir(), "victim")
	if err := os.WriteFile(victim, []byte("precious"), 0o644); err != nil {
		t.Fatal(err)
	}

	for what, prepare := range map[string]func() error{
		"beside a link of a known name": func() error { return os.Symlink(victim, path+".new") },
		"in place of a link":            func() error { return os.Symlink(victim, path) },
		"in place of an open file":      func() error { return os.WriteFile(path, []byte("old"), 0o666) },
	} {
		if err := prepare(); err != nil {
			t.Fatal(err)
		}
		if err := Write(path, []byte("secret"), 0o600); err != nil {
			t.Fatal(err)
		}

		st := must(os.Lstat(path))
		if b := must(os.ReadFile(path)); string(b) != "secret" || st.Mode() != 0o600 {
			t.Errorf("%s: the file holds %q with mode %s, want secret with 0600", what, b, st.Mode())
		}
		if b := must(os.ReadFile(victim)); string(b) != "precious" {
			t.Errorf("%s: wrote through it", what)
		}
		if left := must(os.ReadDir(dir)); len(left) > 2 {
			t.Errorf("%s: the folder holds %v, want at most the file and the victim", what, left)
		}

		os.Remove(path)
		os.Remove(path + ".new")
	}

	expect.ErrorIs(t, "Write into a folder that does not exist", Write(filepath.Join(dir, "none", "f"), nil, 0o600), os.ErrNotExist)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
