package local

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"chancery/internal/exit"
)

func TestRequestIsNotWrittenThroughALink(t *testing.T) {
	dir := t.TempDir()
	link, target := filepath.Join(dir, "request.json"), filepath.Join(dir, "target")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	if _, err := openRequest(link); exit.Code(err) != exit.Usage {
		t.Errorf("opening the link: %v", err)
	}
	if _, err := os.Stat(target); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("its target: %v", err)
	}
}
