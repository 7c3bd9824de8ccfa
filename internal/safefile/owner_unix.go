//go:build unix

package safefile

import (
	"io/fs"
	"os"
	"syscall"
)

// CopyOwner gives a file from [Temp] the owner and the group of the file that it will replace.
func CopyOwner(f *os.File, from fs.FileInfo) error {
	was, ok := from.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return f.Chown(int(was.Uid), int(was.Gid))
}
