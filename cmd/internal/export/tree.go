package export

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"chancery/audit"
	"chancery/internal/safefile"
)

// exportWidth is the number of entries of a full bundle (C2SP tlog-tiles).
const exportWidth = audit.TileWidth

// tree is a folder whose files are never half-written.
type tree struct {
	dir       string
	temporary bool // nothing needs to be durable
}

func (x tree) path(name string) string { return filepath.Join(x.dir, filepath.FromSlash(name)) }

// put writes a file unless it already has that content.
func (x tree) put(name string, b []byte) error {
	path := x.path(name)
	if x.temporary { // Nobody could find it half-written.
		return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, b, 0o600))
	}

	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, b) {
		return nil
	}
	return x.stream(name, func(w io.Writer) error { _, err := w.Write(b); return err })
}

func (x tree) json(name string, v any) error {
	b, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err
	}
	return x.put(name, append(b, '\n'))
}

// stream writes a file. It is safe on disk only after [tree.sync].
func (x tree) stream(name string, fn func(io.Writer) error) error {
	path := x.path(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}

	if name == openingsFile {
		return safefile.StreamUnsynced(path, 0o600, fn)
	}
	return safefile.StreamUnsynced(path, 0o644, fn)
}

// sync makes everything under the folder durable, in one go (syncfs(2)): a sync of each of tens of thousands of files would
// take minutes.
func (x tree) sync() error {
	if x.temporary {
		return nil
	}

	f, err := os.Open(x.dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
}

// dropPartial deletes the partial tiles and bundles that a shorter export left. It is only tidying, as C2SP tlog-tiles
// allows: what cannot be removed stays.
func (x tree) dropPartial(size uint64) {
	drop := func(kind string, count uint64) {
		keep := x.path(audit.TilePath(kind, count/exportWidth, count%exportWidth))
		_ = filepath.WalkDir(x.path("tile/"+kind), func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.IsDir() || !strings.HasSuffix(path, ".p") {
				return nil
			}

			files, _ := os.ReadDir(path)
			for _, f := range files {
				if p := filepath.Join(path, f.Name()); p != keep {
					_ = os.Remove(p)
				}
			}

			_ = os.Remove(path) // if it is empty
			return fs.SkipDir
		})
	}

	drop("entries", size)
	for level := 0; size>>(8*level) > 0; level++ {
		drop(fmt.Sprint(level), size>>(8*level))
	}
}
