package filefaults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A seccomp filter on one thread hands that thread's system calls to a listener, which fails them or lets them continue. The structures
// and steps are those of seccomp_unotify(2).

// intercepted are the calls besides read and write. Closing is not among them, because Linux releases a descriptor even if that fails.
var intercepted = []uint32{
	unix.SYS_OPENAT, unix.SYS_FSTAT, unix.SYS_NEWFSTATAT, unix.SYS_GETDENTS64, unix.SYS_LSEEK, unix.SYS_PREAD64, unix.SYS_PWRITE64,
	unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_FTRUNCATE, unix.SYS_FLOCK, unix.SYS_FCHMOD, unix.SYS_FCHMODAT, unix.SYS_FCHOWN,
	unix.SYS_MKDIRAT, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_LINKAT, unix.SYS_UNLINKAT, unix.SYS_READLINKAT,
}

// notification is struct seccomp_notif.
type notification struct {
	id uint64
	_  [72]byte
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	value int64
	errno int32
	flags uint32
}

// intercept runs a function on a thread of its own, and asks at each of its calls to the file system whether the call is to fail.
func intercept(fails func() bool, run func()) error {
	filter, err := newFilter()
	if err != nil {
		return err
	}

	listeners := make(chan int)
	finished := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread and its filter end with the goroutine

		listener, err := install(filter)
		defer func() { finished <- err }() // also after a t.Fatal
		if err == nil {
			listeners <- listener
			run()
		}
	}()

	select {
	case listener := <-listeners:
		go listen(listener, fails)
		return awaitWithTimer(finished)
	case err := <-finished:
		return err
	}
}

// awaitWithTimer keeps a timer pending. When the runtime stops the world, it can miss a thread that is entering a system call. That call
// waits for the listener, which is stopped. Only the runtime's monitor ends this, and it sleeps until the next timer, or for a minute.
func awaitWithTimer(finished <-chan error) error {
	for {
		select {
		case err := <-finished:
			return err
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// newFilter returns the program that selects the calls.
func newFilter() ([]unix.SockFilter, error) {
	const numberOffset, firstArgumentOffset = 0, 16 // in struct seccomp_data

	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	finish := func(action uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: action}
	}
	finishIf := func(value, action uint32) []unix.SockFilter {
		return []unix.SockFilter{{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jf: 1}, finish(action)}
	}

	// Go's runtime writes to these descriptors while it cannot be stopped, and the listener may have to stop it.
	ofRuntime, err := runtimeDescriptors()
	if err != nil {
		return nil, err
	}

	filter := []unix.SockFilter{load(firstArgumentOffset)}
	for _, descriptor := range ofRuntime {
		filter = append(filter, finishIf(descriptor, unix.SECCOMP_RET_ALLOW)...)
	}

	filter = append(filter, load(numberOffset))
	for _, number := range append([]uint32{unix.SYS_READ, unix.SYS_WRITE}, intercepted...) {
		filter = append(filter, finishIf(number, unix.SECCOMP_RET_USER_NOTIF)...)
	}
	return append(filter, finish(unix.SECCOMP_RET_ALLOW)), nil
}

// runtimeDescriptors returns standard output, standard error, and the eventfd that wakes the network poller.
func runtimeDescriptors() ([]uint32, error) {
	const folder = "/proc/self/fd"
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, err
	}

	descriptors := []uint32{1, 2}
	for _, entry := range entries {
		target, _ := os.Readlink(filepath.Join(folder, entry.Name())) // another test may have closed it
		if target != "anon_inode:[eventfd]" {
			continue
		}

		number, err := strconv.ParseUint(entry.Name(), 10, 32)
		if err != nil {
			return nil, err
		}
		descriptors = append(descriptors, uint32(number))
	}
	return descriptors, nil
}

// install puts a filter on the calling thread, and returns the descriptor of its notifications.
func install(filter []unix.SockFilter) (int, error) {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("giving up new privileges: %w", err)
	}

	// With the second flag, a signal does not restart a call that the listener has received.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, fmt.Errorf("installing a seccomp filter: %w", errno)
	}
	return int(listener), nil
}

// listen answers notifications until the thread has ended.
func listen(listener int, fails func() bool) {
	defer unix.Close(listener)

	for {
		polled := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(polled, -1); errors.Is(err, unix.EINTR) {
			continue
		}
		if polled[0].Revents&unix.POLLIN == 0 {
			return
		}

		var call notification
		if ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) != 0 {
			continue // a signal has interrupted the call, which will come again
		}

		answer := response{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		if fails() {
			answer = response{id: call.id, errno: -int32(unix.EIO)}
		}
		for ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&answer)) == unix.EINTR {
			continue
		}
	}
}

func ioctl(descriptor int, request uintptr, argument unsafe.Pointer) unix.Errno {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(descriptor), request, uintptr(argument))
	return errno
}
