package health

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"chancery/audit"
	"chancery/internal/exit"
)

// measure fills in the free space of a disk, and tries to write to an essential disk.
func (d Disk) measure() Disk {
	var fs unix.Statfs_t
	if unix.Statfs(d.Dir, &fs) == nil { // other folders may not exist yet
		d.Free = fs.Bavail * uint64(fs.Bsize)
		d.Size = fs.Blocks * uint64(fs.Bsize)
	}
	if d.Essential {
		d.Err = exit.RootCause(tryWrite(d.Dir))
	}
	if audit.IsDiskFull(d.Err) {
		d.Err = audit.ErrDiskFull
	}

	return d
}

// room is more than a certificate takes in the database.
const room = 256 << 10

// tryWrite writes an unnamed file, which disappears with its descriptor whatever happens. It finds quotas and read-only disks,
// which statfs(2) does not.
func tryWrite(dir string) error {
	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY, 0o600)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EISDIR) { // not all file systems have it
		f, err = os.CreateTemp(dir, ".room-*")
		if err == nil {
			defer os.Remove(f.Name())
		}
	}
	if err != nil {
		return err
	}
	defer f.Close()

	_, err = f.Write(make([]byte, room))
	return err
}
