// Package disk gives a test a file system whose power it can cut: ext4 in an image file, on a loop device. That needs root.
//
// A cut loses what was not synced. It does not reorder or tear the writes that had reached the device.
package disk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/test/kit/await"
	"chancery/test/kit/program"
)

// size is so large that a server does not warn of a full disk. The image is sparse.
const size = 8 << 30

// isolated is the environment variable that is set in the namespaces of [Isolate].
const isolated = "CHANCERY_OWN_MOUNTS"

// Isolate is for TestMain. If it can, it starts the test program again in namespaces of its own, and does not return.
//
// However the test ends, its processes, mounts and loop devices then end with it. And no namespace that another test makes meanwhile
// gets a copy of its mounts, which would keep a file system alive after its cut.
func Isolate() {
	if os.Getenv(isolated) != "" {
		return
	}

	unshare := []string{"unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}
	trial := exec.Command(unshare[0], append(unshare[1:], "true")...)
	if trial.Run() != nil {
		return
	}

	// The shell is process 1, and so collects the children of killed servers.
	command := append(append(unshare, "sh", "-c", `"$@"; exit $?`, "sh"), os.Args...)
	panic(syscall.Exec(trial.Path, command, append(os.Environ(), isolated+"=1")))
}

// Disk is a mounted image.
type Disk struct {
	Dir string // where it is mounted

	t     testing.TB
	image string
}

// New creates the image DIR.img, and mounts it at dir until the test ends. The error says why this machine cannot do that.
func New(t testing.TB, dir string) (*Disk, error) {
	t.Helper()
	if os.Getenv(isolated) == "" {
		return nil, errors.New("only root can mount an image, in namespaces of its own")
	}

	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}

	d := &Disk{Dir: dir, t: t, image: dir + ".img"}
	if err := errors.Join(os.WriteFile(d.image, nil, 0o600), os.Truncate(d.image, size)); err != nil {
		return nil, err
	}

	// Lazy initialization would write to the image in the background.
	if err := run("mkfs.ext4", "-q", "-N", "65536", "-J", "size=16", "-E", "lazy_itable_init=0,lazy_journal_init=0", d.image); err != nil {
		return nil, err
	}
	if err := d.mount(); err != nil {
		return nil, err
	}

	// A process that a failed test has left may still use it. It is then detached, and ends with the namespace.
	t.Cleanup(func() { _ = unix.Unmount(d.Dir, unix.MNT_DETACH) })
	return d, nil
}

func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

// mount turns barriers off: a cut keeps all that has reached the image, so a sync need not wait for the machine's own disk too.
func (d *Disk) mount() error {
	return run("mount", "-t", "ext4", "-o", "loop,barrier=0", d.image, d.Dir)
}

// Sync makes all files durable, as the time after an installation would.
func (d *Disk) Sync() {
	d.t.Helper()
	program.Must(d.t, nil, "sync", "-f", d.Dir)
}

// Cut drops all that was not synced, and mounts what is left. Kill the processes that use the disk first: a power cut gives them no
// chance to see errors.
func (d *Disk) Cut() {
	d.t.Helper()
	if err := d.shutDown(); err != nil {
		d.t.Fatalf("cutting the power of %s: %v", d.Dir, err)
	}

	await.Until(d.t, "no process uses "+d.Dir, func() bool { return unix.Unmount(d.Dir, 0) == nil })
	if err := d.mount(); err != nil {
		d.t.Fatal(err)
	}
}

// EXT4_IOC_SHUTDOWN, and its flag with which neither data nor the journal is written (Linux, include/uapi/linux/ext4.h and
// ext4_force_shutdown in fs/ext4/ioctl.c).
const (
	ioctlShutdown = 0x8004587d // _IOR('X', 125, __u32)
	noLogFlush    = 2
)

func (d *Disk) shutDown() error {
	dir, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()

	// If the image were not mounted, the folder would belong to a file system of the machine, which must never be shut down.
	var stat unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &stat); err != nil {
		return err
	}
	backing, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/loop/backing_file", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
	if err != nil {
		return fmt.Errorf("it is not on a loop device: %w", err)
	}
	if file := strings.TrimSpace(string(backing)); file != d.image {
		return fmt.Errorf("it is on the image %s, want %s", file, d.image)
	}

	return unix.IoctlSetPointerInt(int(dir.Fd()), ioctlShutdown, noLogFlush)
}
