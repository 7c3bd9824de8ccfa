package safefile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// ErrRefused means that a command was told to write a file that must stay as it is.
var ErrRefused = errors.New("the file must not be replaced")

// Write replaces the file at path with data. The mode is not subject to the umask.
func Write(path string, data []byte, mode fs.FileMode) error {
	return Stream(path, mode, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Stream replaces the file at path with what fill writes. If fill fails, the old file stays.
func Stream(path string, mode fs.FileMode, fill func(io.Writer) error) error {
	f, err := Temp(path)
	if err != nil {
		return err
	}

	w := bufio.NewWriterSize(f, 1<<16)
	if err = fill(w); err == nil {
		err = w.Flush()
	}
	if err != nil {
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}

	return Commit(f, path, mode)
}

// WriteNew writes a file that must not exist yet; otherwise the error wraps [fs.ErrExist]. It is for secrets, which must never replace
// other secrets. The name is claimed first, so a crash may leave an empty file, but never a partial file. (A hard link would avoid that,
// but the FAT drives on which users keep keys have no hard links.)
func WriteNew(path string, data []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}

	if err = f.Close(); err == nil {
		err = Write(path, data, mode)
	}
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}

	return nil
}

// Temp creates a hidden file of mode 0600 beside path, for callers that read back what they wrote before they [Commit] it.
//
// It refuses a path that names a folder, a device or a pipe. Root would otherwise replace /dev/null by the file.
func Temp(path string) (*os.File, error) {
	there, err := os.Stat(path)
	isSpecial := err == nil && !there.Mode().IsRegular()

	// /dev/stdout and its like are links to whatever a process has open, which may be a regular file.
	target, _ := os.Readlink(path)
	if isSpecial || strings.HasPrefix(target, "/proc/self/fd/") {
		return nil, fmt.Errorf("%s is a folder, a device or a pipe; name a file", path)
	}
	return createPrivate(filepath.Dir(path), "."+filepath.Base(path)+".")
}

// Commit closes a file from [Temp] and moves it to path. If that fails, the file is removed.
func Commit(f *os.File, path string, mode fs.FileMode) error {
	var err error
	if mode != 0o600 { // the mode of Temp; file systems without modes refuse chmod
		err = setMode(f, mode)
	}
	if err == nil {
		err = f.Sync()
	}

	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}

	return SyncFolder(filepath.Dir(path))
}

// SyncFolder makes the names in a folder durable (fsync(2)) wherever the system can. Some network file systems cannot, nor can a
// folder that may be written but not read.
func SyncFolder(path string) error {
	err := SyncFolderStrictly(path)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// SyncFolderStrictly is [SyncFolder] for files that must never be lost: it fails if the folder cannot be synced. On Windows, which has
// no such operation, it does nothing.
func SyncFolderStrictly(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}

	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
