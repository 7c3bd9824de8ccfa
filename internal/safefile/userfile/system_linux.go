package userfile

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"chancery/internal/safefile"
)

// acl returns a file's POSIX ACL for comparison, or "" if it has none.
func acl(path string) string {
	value, _ := sized(func(into []byte) (int, error) { return unix.Getxattr(path, posixACL, into) }) // an absent ACL is an error
	return string(value)
}

// createSecret creates a private file that has no name until it is complete (O_TMPFILE, open(2)), so that not even SIGKILL leaves
// a part of a secret behind. That needs support from the file system, and /proc.
func createSecret(path string) (f *os.File, unnamed bool, err error) {
	if _, err := os.Stat("/proc/self/fd"); err == nil {
		if f, err := os.OpenFile(filepath.Dir(path), os.O_RDWR|unix.O_TMPFILE, Private); err == nil {
			return f, true, nil
		}
	}

	f, err = safefile.Temp(path)
	return f, false, err
}

// link names a file from [createSecret]. It fails if the name is taken.
func link(f *os.File, path string) error {
	if err := unix.Linkat(unix.AT_FDCWD, fmt.Sprint("/proc/self/fd/", f.Fd()), unix.AT_FDCWD, path, unix.AT_SYMLINK_FOLLOW); err != nil {
		return &fs.PathError{Op: "create", Path: path, Err: err}
	}
	return nil
}
