// Package disks tells whether a copy would be lost together with its original.
package disks

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// LostWith reports whether a path is in memory, or shares a disk with one of the other paths. Of those, it ignores any that do not exist.
func LostWith(path string, others ...string) (bool, error) {
	own, err := Of(path)
	if err != nil {
		return false, err
	}
	return own.LostWith(All(others...)...), nil
}

// FileSystem identifies a file system, also to another process of the machine. The zero value is none.
type FileSystem struct {
	Device uint64 `json:"device"` // st_dev of stat(2)
	Type   int64  `json:"type"`   // f_type of statfs(2)
}

// Of returns the file system that holds a path.
func Of(path string) (FileSystem, error) {
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil {
		return FileSystem{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	var system unix.Statfs_t
	if err := unix.Statfs(path, &system); err != nil {
		return FileSystem{}, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	return FileSystem{Device: file.Dev, Type: system.Type}, nil
}

// All returns the file systems of those paths that exist.
func All(paths ...string) (all []FileSystem) {
	for _, path := range paths {
		if system, err := Of(path); err == nil {
			all = append(all, system)
		}
	}
	return all
}

// LostWith reports whether the file system is in memory, or shares a disk with one of the others.
func (f FileSystem) LostWith(others ...FileSystem) bool {
	own := f.disks()
	for _, other := range others {
		theirs := other.disks()
		if slices.ContainsFunc(own, func(disk string) bool { return slices.Contains(theirs, disk) }) {
			return true
		}
	}
	return slices.Contains(own, memory)
}

const memory = "memory"

// zfsMagic is ZFS_SUPER_MAGIC in include/sys/fs/zfs.h of OpenZFS.
const zfsMagic = 0x2fc12fc1

// disks names the disks that hold the file system. A network file system is a disk of its own.
func (f FileSystem) disks() []string {
	switch f.Type {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		return []string{memory}
	case unix.BTRFS_SUPER_MAGIC, zfsMagic:
		// Each subvolume or dataset has a device number of its own, which says nothing about its disks. So all count as one.
		return []string{fmt.Sprint("file systems of type ", f.Type)}
	}
	return below(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(f.Device), unix.Minor(f.Device)))
}

// below follows a block device through partitions, logical volumes, encryption and RAID. In sysfs, a partition is a folder of its disk,
// and a virtual device lists its parts in "slaves" (Documentation/ABI/stable/sysfs-block and block/holder.c of Linux).
func below(device string) (disks []string) {
	folder, err := filepath.EvalSymlinks(device)
	if err != nil { // not a block device
		return []string{device}
	}
	if _, err := os.Stat(filepath.Join(folder, "partition")); err == nil {
		folder = filepath.Dir(folder)
	}

	parts, _ := filepath.Glob(filepath.Join(folder, "slaves", "*"))
	if len(parts) == 0 {
		return []string{folder}
	}
	for _, part := range parts {
		disks = append(disks, below(part)...)
	}
	return disks
}
