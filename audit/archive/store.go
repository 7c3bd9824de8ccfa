package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"chancery/internal/safefile"
)

// Store holds the files of an archive. Nothing is ever listed, deleted, or replaced by other content.
type Store interface {
	// Put returns once the file is durable.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns an error that wraps [fs.ErrNotExist] if there is no such file.
	Get(ctx context.Context, name string) ([]byte, error)
}

// Folder is a [Store] in a folder. The folder must exist, so that a disk that is not mounted is noticed.
type Folder string

// Put implements [Store].
func (d Folder) Put(_ context.Context, name string, data []byte) error {
	if err := d.makeFolder(filepath.Dir(name)); err != nil {
		return err
	}
	return safefile.Write(filepath.Join(string(d), name), data, 0o640)
}

// Get implements [Store].
func (d Folder) Get(_ context.Context, name string) ([]byte, error) {
	if err := d.checkExists(); err != nil {
		return nil, err
	}

	// Anyone who can write to the folder could put a named pipe here. Without O_NONBLOCK, opening that would wait forever.
	f, err := os.OpenFile(filepath.Join(string(d), name), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !st.Mode().IsRegular() || st.Size() > maxFile {
		return nil, ErrAltered
	}

	data := make([]byte, st.Size())
	if _, err := io.ReadFull(f, data); err != nil {
		return nil, err
	}

	return data, nil
}

// maxFile keeps anyone who can write to the folder from using up the server's memory. Buckets and chancery-verify have the same
// limit.
const maxFile = 256 << 20

// checkExists fails if the folder itself is missing. The error does not wrap fs.ErrNotExist, which would mean that a file is
// lost.
func (d Folder) checkExists() error {
	_, err := os.Stat(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the folder %s does not exist; create or mount it", string(d))
	}
	return err
}

// makeFolder makes a folder and those above it, durably.
func (d Folder) makeFolder(name string) error {
	if name == "." {
		return d.checkExists()
	}

	path := filepath.Join(string(d), name)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := d.makeFolder(filepath.Dir(name)); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}

	return safefile.SyncFolder(filepath.Dir(path))
}

// ErrUnreadable is wrapped by every [FileError].
var ErrUnreadable = errors.New("the archive cannot be read")

// The causes of a [FileError] that are not the store's.
var (
	ErrMissing = errors.New("it is missing")
	ErrAltered = errors.New("it was altered")
	ErrLocked  = errors.New("its key needs the database secret, or was changed in the table archive_key")
	ErrNoStore = errors.New("no archive is configured; set archive.folder or archive.s3")

	ErrElsewhere = fmt.Errorf("%w, and there is no %s; check that the archive is mounted, and that its folder or prefix is right",
		ErrMissing, labelFile)
)

// FileError names a file of the archive that cannot be used.
type FileError struct {
	Name  string
	Holds string // what the file contains, in words
	From  uint64 // the first entry of its segment; audit.NoIndex if it belongs to no segment
	Cause error
}

func (e *FileError) Error() string {
	return fmt.Sprintf("the archive's file %s (%s): %v", e.Name, e.Holds, e.Cause)
}

func (e *FileError) Unwrap() []error { return []error{ErrUnreadable, e.Cause} }

// IsDamage reports whether an error says that a file is missing, altered or without its key, rather than out of reach.
func IsDamage(err error) bool {
	return errors.Is(err, ErrMissing) || errors.Is(err, ErrAltered) || errors.Is(err, ErrLocked)
}

// IsLost reports whether an error says that a file is damaged, or that there is no archive at all. Officers can accept such a loss.
func IsLost(err error) bool { return IsDamage(err) || errors.Is(err, ErrNoStore) }
