//go:build unix

package safefile

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// Owner returns the user and the group of a file. ok is false on a system whose files have neither.
func Owner(info fs.FileInfo) (uid, gid uint32, ok bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return stat.Uid, stat.Gid, true
}

// CheckPrivate returns an error that wraps [fs.ErrPermission] if other users have access to a file.
func CheckPrivate(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return fmt.Errorf("%s: mode %04o lets others read it; set it to 0600: %w", path, mode, fs.ErrPermission)
	}
	return nil
}

func createPrivate(dir, prefix string) (*os.File, error) { return os.CreateTemp(dir, prefix+"*") }

func setMode(f *os.File, mode fs.FileMode) error { return f.Chmod(mode) }
