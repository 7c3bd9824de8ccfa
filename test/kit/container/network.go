package container

import (
	"context"
	"io"
	"net"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// Address is the one that a [Network] has besides loopback (RFC 5737).
const Address = "192.0.2.10"

// Network is a network namespace without a way out, like that of one pod.
type Network struct {
	t    testing.TB
	work chan func()
	over chan struct{}
}

// NewNetwork makes a namespace that ends with the test.
func NewNetwork(t testing.TB) *Network {
	t.Helper()

	n := &Network{t: t, work: make(chan func()), over: make(chan struct{})}
	made := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		err := unix.Unshare(unix.CLONE_NEWNET)
		made <- err

		for err == nil {
			select {
			case f := <-n.work:
				f()
			case <-n.over:
				return
			}
		}
	}()

	check(t, <-made)
	t.Cleanup(func() { close(n.over) })

	setup := exec.Command("sh", "-ec", "ip link set lo up; ip address add "+Address+"/32 dev lo")
	check(t, n.inside(setup.Run))
	return n
}

// inside calls f on the thread that is in the namespace. Sockets and processes that it makes stay there.
func (n *Network) inside(f func() error) error {
	result := make(chan error, 1)
	select {
	case n.work <- func() { result <- f() }:
		return <-result
	case <-n.over:
		return net.ErrClosed
	}
}

// Dial connects to a port of [Address], as a kubelet or a published port does.
func (n *Network) Dial(ctx context.Context, port string) (c net.Conn, err error) {
	err = n.inside(func() error {
		c, err = new(net.Dialer).DialContext(ctx, "tcp4", net.JoinHostPort(Address, port))
		return err
	})
	return c, err
}

// Forward passes connections to a port of the namespace's 127.0.0.1 on to what dial reaches.
func (n *Network) Forward(port string, dial func() (net.Conn, error)) {
	n.t.Helper()

	var l net.Listener
	check(n.t, n.inside(func() (err error) {
		l, err = net.Listen("tcp4", "127.0.0.1:"+port)
		return err
	}))
	n.t.Cleanup(func() { l.Close() })

	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			go relay(from, dial)
		}
	}()
}

func relay(from net.Conn, dial func() (net.Conn, error)) {
	defer from.Close()
	to, err := dial()
	if err != nil {
		return // the client sees a closed connection
	}
	go func() {
		_, _ = io.Copy(to, from)
		to.Close()
	}()
	_, _ = io.Copy(from, to)
}
