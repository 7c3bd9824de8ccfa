package sets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"chancery/audit/archive"
)

// Place is a folder or a bucket that holds sets. Put is atomic and durable.
type Place interface {
	archive.Store
	// List returns the names of the files and folders directly in a folder; "" is the top. A folder that is missing has none.
	List(ctx context.Context, folder string) ([]string, error)
}

// Folder is a [Place] in a folder. The folder must exist, so that a disk that is not mounted is noticed.
type Folder struct{ archive.Folder }

// InFolder returns the place at a path.
func InFolder(path string) Folder { return Folder{archive.Folder(path)} }

// List implements [Place].
func (d Folder) List(_ context.Context, folder string) (names []string, err error) {
	entries, err := os.ReadDir(filepath.Join(string(d.Folder), folder))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(string(d.Folder)); err != nil {
			return nil, fmt.Errorf("the folder %s does not exist; create or mount it", d.Folder)
		}
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, nil
}

// remove deletes a set. Its labels go first, so that an interruption leaves a set that counts as incomplete.
func (d Folder) remove(set string) error {
	folder := filepath.Join(string(d.Folder), set)
	for _, file := range []string{copyOf(labelFile), labelFile} {
		if err := os.Remove(filepath.Join(folder, file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.RemoveAll(folder)
}

// putChecked stores a file and reads it back. A backup counts only if the place can return it.
func putChecked(ctx context.Context, place Place, name string, data []byte) error {
	if err := place.Put(ctx, name, data); err != nil {
		return fmt.Errorf("writing %s: %w", name, err)
	}

	back, err := place.Get(ctx, name)
	if err != nil {
		return fmt.Errorf("reading %s back: %w", name, err)
	}
	if !bytes.Equal(back, data) {
		return fmt.Errorf("reading %s back: it is not what was written", name)
	}
	return nil
}

// partSize bounds the memory that a set needs, and lets a slow link send a part within the time of one request.
const partSize = 8 << 20

func partName(set string, n int) string { return path.Join(set, fmt.Sprintf("part-%05d", n)) }

// partWriter cuts a stream into parts.
type partWriter struct {
	store  func(n int, part []byte) error
	buffer []byte
	parts  int
	size   int64
}

// Write implements [io.Writer].
func (w *partWriter) Write(data []byte) (int, error) {
	for rest := data; len(rest) > 0; {
		n := min(len(rest), partSize-len(w.buffer))
		w.buffer = append(w.buffer, rest[:n]...)
		rest = rest[n:]

		if len(w.buffer) < partSize {
			break
		}
		if err := w.flush(); err != nil {
			return 0, err
		}
	}
	return len(data), nil
}

// flush stores what is buffered as a part.
func (w *partWriter) flush() error {
	if len(w.buffer) == 0 {
		return nil
	}
	if err := w.store(w.parts, w.buffer); err != nil {
		return err
	}

	w.parts++
	w.size += int64(len(w.buffer))
	w.buffer = nil // a destination that was given up may still be reading it
	return nil
}

// partReader joins the parts of a set.
type partReader struct {
	fetch func(n int) ([]byte, error)
	parts int

	next   int
	unread []byte
}

// Read implements [io.Reader].
func (r *partReader) Read(into []byte) (n int, err error) {
	for len(r.unread) == 0 {
		if r.next >= r.parts {
			return 0, io.EOF
		}
		if r.unread, err = r.fetch(r.next); err != nil {
			return 0, err
		}
		r.next++
	}

	n = copy(into, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}
