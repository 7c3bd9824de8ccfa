// Package folder writes the folder of an export, from the database or from what a server has sent. It never overwrites an export that
// contradicts the new export.
package folder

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

	"chancery/audit"
	"chancery/internal/safefile/userfile"
)

// Tree is a folder whose files are never half-written.
type Tree struct {
	Dir       string
	Temporary bool // nothing needs to be durable
}

// Path returns the path of a file, whose name has slashes.
func (x Tree) Path(name string) string { return filepath.Join(x.Dir, filepath.FromSlash(name)) }

// Put writes a file unless it already has that content.
func (x Tree) Put(name string, b []byte) error {
	path := x.Path(name)
	if x.Temporary { // Nobody could find it half-written.
		return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, b, 0o600))
	}

	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, b) {
		return nil
	}
	return x.Stream(name, func(w io.Writer) error { _, err := w.Write(b); return err })
}

// JSON is [Tree.Put] for a value.
func (x Tree) JSON(name string, v any) error {
	b, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err
	}
	return x.Put(name, append(b, '\n'))
}

// Stream writes a file. It is safe on disk only after [Tree.Sync].
func (x Tree) Stream(name string, fn func(io.Writer) error) error {
	path := x.Path(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}

	file := userfile.Output{Path: path, Kind: userfile.Own, Unsynced: syncsAtOnce}
	if name == OpeningsFile {
		file.Mode = userfile.Private
	}
	return file.Stream(fn)
}

// Sync makes everything under the folder durable.
func (x Tree) Sync() error {
	if x.Temporary {
		return nil
	}
	return syncAll(x.Dir)
}

// dropPartial deletes the partial tiles and bundles that a shorter export left. It is only tidying, as C2SP tlog-tiles
// allows: what cannot be removed stays.
func (x Tree) dropPartial(size uint64) {
	drop := func(kind string, count uint64) {
		keep := x.Path(audit.TilePath(kind, count/audit.TileWidth, count%audit.TileWidth))
		_ = filepath.WalkDir(x.Path("tile/"+kind), func(path string, d fs.DirEntry, err error) error {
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
