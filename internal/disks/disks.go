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
	own, err := under(path)
	if err != nil {
		return false, err
	}

	for _, other := range others {
		theirs, _ := under(other)
		if slices.ContainsFunc(own, func(disk string) bool { return slices.Contains(theirs, disk) }) {
			return true, nil
		}
	}
	return slices.Contains(own, memory), nil
}

const memory = "memory"

// zfsMagic is ZFS_SUPER_MAGIC in include/sys/fs/zfs.h of OpenZFS.
const zfsMagic = 0x2fc12fc1

// under names the disks that hold a path. A network file system is a disk of its own.
func under(path string) ([]string, error) {
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil {
		return nil, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	var system unix.Statfs_t
	if err := unix.Statfs(path, &system); err != nil {
		return nil, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}

	switch system.Type {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		return []string{memory}, nil
	case unix.BTRFS_SUPER_MAGIC, zfsMagic:
		// Each subvolume or dataset has a device number of its own, which says nothing about its disks. So all count as one.
		return []string{fmt.Sprint("file systems of type ", system.Type)}, nil
	}
	return below(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(file.Dev), unix.Minor(file.Dev))), nil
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
