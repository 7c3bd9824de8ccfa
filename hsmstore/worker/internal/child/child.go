// Package child hardens a process that is about to hold a PIN, and connects it to its parent.
package child

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"

	"chancery/audit"
	"chancery/hsmstore/protocol"
)

// Process is what a worker has: the socket and the secrets.
type Process struct {
	Conn    net.Conn
	Reader  *bufio.Reader
	Secrets []string
}

// Run hardens the process for holding a PIN, then runs it. The process ignores the terminal's signals, so that Ctrl-C lets
// the parent drain first: it lives as long as its socket, even if the parent is killed.
func Run(run func(*Process) error) int {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)

	// No core dump and no /proc/PID/mem for others: the PIN is in here.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		fmt.Fprintln(os.Stderr, "hsm process: PR_SET_DUMPABLE:", err)
		return protocol.ExitProtocol
	}

	_ = unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{})
	syscall.Umask(0o077)
	c, err := open()
	if err != nil {
		fmt.Fprintf(os.Stderr, "hsm process: %v; it is started by the server, not by hand\n", err)
		return protocol.ExitProtocol
	}

	err = run(c)
	var f *protocol.Fault
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return protocol.ExitOK
	case !errors.As(err, &f):
		f = &protocol.Fault{Code: protocol.ExitProtocol, Err: err}
	case f.Code == protocol.ExitJournal && audit.IsDiskFull(err):
		f = &protocol.Fault{Code: protocol.ExitDiskFull, Err: err}
	}

	// The last frame says why; id 0 is never a request.
	b := protocol.NewFrame(0, protocol.StatusFatal, 0)
	b = append(b, byte(f.Code))
	_, _ = c.Conn.Write(protocol.FinishFrame(append(b, err.Error()...)))
	return f.Code
}

func open() (*Process, error) {
	s := os.NewFile(protocol.ChildSocket, "socket")
	conn, err := net.FileConn(s)
	s.Close()
	if err != nil {
		return nil, fmt.Errorf("descriptor %d: %w", protocol.ChildSocket, err)
	}

	p := os.NewFile(protocol.ChildSecrets, "secrets")
	b, err := io.ReadAll(io.LimitReader(p, 64<<10))
	p.Close()
	if err != nil {
		return nil, fmt.Errorf("descriptor %d: %w", protocol.ChildSecrets, err)
	}

	c := &Process{Conn: conn, Reader: bufio.NewReaderSize(conn, 64<<10)}
	for len(b) >= 2 && len(b) >= 2+int(binary.BigEndian.Uint16(b)) {
		n := 2 + int(binary.BigEndian.Uint16(b))
		c.Secrets, b = append(c.Secrets, string(b[2:n])), b[n:]
	}

	return c, nil
}
