// Package ports gives tests TCP ports for programs that listen later, or stop and listen again.
//
// A port that the kernel chose is of no use for that: once it is closed, the kernel may give it to the next connection of any
// process. These ports are below the kernel's range, which starts at 32768 by default (ip_local_port_range in ip(7)), and
// test processes keep out of each other's way with a lock for each port.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/test/kit/await"
)

const first, end = 20000, 32768

// Free returns a port that belongs to the test until it ends.
func Free(t testing.TB) int {
	t.Helper()
	return Range(t, 1)
}

// Addr is [Free] as an address on 127.0.0.1.
func Addr(t testing.TB) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", Free(t))
}

// Range returns the first of n consecutive ports that belong to the test until it ends.
func Range(t testing.TB, n int) (port int) {
	t.Helper()

	await.Until(t, "a port is free", func() bool {
		port = first + rand.IntN(end-first-n)
		for i := range n {
			if !reserve(t, port+i) {
				return false
			}
		}
		return true
	})

	return port
}

// Hold waits until a fixed port is free, and keeps other tests from it until this one ends.
func Hold(t testing.TB, port int) {
	t.Helper()
	await.Until(t, fmt.Sprintf("port %d is free", port), func() bool { return reserve(t, port) })
}

// reserve uses an abstract socket as the lock, which ends with its process and leaves no file (unix(7)).
func reserve(t testing.TB, port int) bool {
	if !unused(port) {
		return false
	}
	lock, err := net.Listen("unix", fmt.Sprint("@chancery-test-port-", port))
	if err != nil {
		return false
	}
	t.Cleanup(func() { lock.Close() })
	return true
}

// unused binds without listening: a child that is forked just now has a copy of the socket for a moment, and only a listening
// one would be in the way.
func unused(port int) bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) == nil &&
		unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}) == nil
}
