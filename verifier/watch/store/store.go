// Package store keeps the files of a watch in a folder that one process uses at a time. A write is on disk when it returns, and a crash
// leaves the old file or the new file.
package store

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"chancery/internal/safefile"
)

// Folder is the state folder. Names of files are relative to it, with slashes. Each file must have one writer.
type Folder struct {
	path string
	lock io.Closer
}

// Open creates the folder if it does not exist, and locks it. Two witnesses with one key and two memories would cosign a fork.
func Open(path string) (*Folder, error) {
	if err := makeFolder(filepath.Clean(path)); err != nil {
		return nil, err
	}

	// Later writes would accept a file system that cannot sync folders.
	if err := safefile.SyncFolderStrictly(path); err != nil {
		return nil, err
	}

	lock, err := safefile.TryLockFile(filepath.Join(path, "lock"))
	if errors.Is(err, safefile.ErrLocked) {
		return nil, fmt.Errorf("%s: another chancery-verify watch is using it", path)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &Folder{path: path, lock: lock}, nil
}

// makeFolder is [os.MkdirAll] whose result survives a power cut.
func makeFolder(path string) error {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is not a folder", path)
	}

	parent := filepath.Dir(path)
	if !errors.Is(err, fs.ErrNotExist) || parent == path {
		return err
	}

	if err := makeFolder(parent); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	return safefile.SyncFolderStrictly(parent)
}

// Close unlocks the folder.
func (f *Folder) Close() error { return f.lock.Close() }

// Path returns the path of a file, for messages.
func (f *Folder) Path(name string) string { return filepath.Join(f.path, filepath.FromSlash(name)) }

// Read returns the content of a file, or nil if it does not exist.
func (f *Folder) Read(name string) ([]byte, error) {
	content, err := os.ReadFile(f.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return content, err
}

// Write replaces a file, which only its owner can read.
func (f *Folder) Write(name string, content []byte) error {
	path := f.Path(name)
	if err := makeFolder(filepath.Dir(path)); err != nil {
		return err
	}
	return safefile.Write(path, content, 0o600)
}

// ReadJSON decodes a file, and reports whether it exists.
func (f *Folder) ReadJSON(name string, into any) (found bool, err error) {
	content, err := f.Read(name)
	if err != nil || content == nil {
		return false, err
	}
	if err := json.Unmarshal(content, into); err != nil {
		return false, fmt.Errorf("%s is damaged (%w)", f.Path(name), err)
	}
	return true, nil
}

// WriteJSON replaces a file with a value. Text that is not UTF-8 does not keep it from being written.
func (f *Folder) WriteJSON(name string, value any) error {
	content, err := json.Marshal(value, jsontext.AllowInvalidUTF8(true))
	if err != nil {
		return err
	}
	return f.Write(name, append(content, '\n'))
}

// Remove deletes a file if it exists.
func (f *Folder) Remove(name string) error {
	err := os.Remove(f.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return safefile.SyncFolderStrictly(filepath.Dir(f.Path(name)))
}

// Glob returns the names that match a pattern of [fs.Glob], in order.
func (f *Folder) Glob(pattern string) ([]string, error) { return fs.Glob(os.DirFS(f.path), pattern) }
