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

	"chancery/audit/base"
	"chancery/hsmstore/protocol"
)

// Process is a child's connection to its parent, and the PINs that it was given.
type Process struct {
	Conn    net.Conn
	Reader  *bufio.Reader
	Secrets []string
}

// Run hardens the process for holding a PIN, calls run, and returns the exit code. If run fails, the parent is told why.
func Run(run func(*Process) error) int {
	// Ctrl-C reaches the whole process group, but the parent must be able to finish its signatures first. So the process ignores
	// signals and lives as long as its socket, which also closes if the parent is killed.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)

	// The PIN will be in this memory. So before it is read, core dumps are turned off, and other unprivileged processes lose
	// access through ptrace and /proc/PID/mem.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		fmt.Fprintln(os.Stderr, "hsm process: PR_SET_DUMPABLE:", err)
		return protocol.ExitProtocol
	}

	_ = unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{})
	syscall.Umask(0o077)

	c, err := connect()
	if err != nil {
		fmt.Fprintf(os.Stderr, "hsm process: %v; it is started by the server, not by hand\n", err)
		return protocol.ExitProtocol
	}

	err = run(c)

	// The parent decides by the exit code whether to restart. EOF means that it has closed the socket, which is the normal end.
	var f *protocol.Fault
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return protocol.ExitOK
	case !errors.As(err, &f):
		f = &protocol.Fault{Code: protocol.ExitProtocol, Err: err}
	case f.Code == protocol.ExitJournal && base.IsDiskFull(err):
		f = &protocol.Fault{Code: protocol.ExitDiskFull, Err: err}
	}

	// The last frame carries the reason. No request has the id 0, so it cannot be taken for a reply.
	b := protocol.NewFrame(0, protocol.StatusFatal, 0)
	b = append(b, byte(f.Code))
	_, _ = c.Conn.Write(protocol.FinishFrame(append(b, err.Error()...)))
	return f.Code
}

// connect takes over the two descriptors that the parent passed: the socket, and the pipe with the secrets.
func connect() (*Process, error) {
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

	// Each secret is u16 length ‖ bytes. An incomplete one is dropped, and the caller then refuses the number of secrets.
	for len(b) >= 2 && len(b) >= 2+int(binary.BigEndian.Uint16(b)) {
		n := 2 + int(binary.BigEndian.Uint16(b))
		c.Secrets = append(c.Secrets, string(b[2:n]))
		b = b[n:]
	}

	return c, nil
}
