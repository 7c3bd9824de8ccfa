// Package child hardens a process that is about to hold a PIN, and connects it to its parent.
package child

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/worker/internal/token"
)

// Process is a child's connection to its peer, and what it was given at its start. The peer is the server or an operator's command.
// The process was started by the peer or, if it is guarded, by the signer's service.
type Process struct {
	Conn   *net.UnixConn
	Reader *bufio.Reader
	Setup  protocol.Setup

	SOPIN, UserPIN string // "" if it was not given
}

// Refuse reports a request that an honest server never makes, if the process is guarded.
func (c *Process) Refuse(reason error) {
	if c.Setup.Guarded() && !errors.Is(reason, spentapprovals.ErrFailed) {
		refusals.Report(c.Setup.Folder, c.Setup.HSM, reason.Error())
	}
}

// LockLogins keeps the other guarded processes from logging in on the token. Otherwise an intruder could start many at once, each of
// which would find that a wrong PIN has not been tried yet.
func (c *Process) LockLogins() (unlock func(), err error) {
	if !c.Setup.Guarded() {
		return func() {}, nil
	}

	unlock, err = c.Setup.Folder.Lock(filepath.Base(c.Setup.Journal) + ".logins")
	if err != nil {
		return nil, &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}
	return unlock, nil
}

// Address returns where the token is. serial is the serial number that the peer has enrolled, and others are the serial numbers of the
// other HSMs.
func (c *Process) Address(serial string, others ...string) (token.Address, error) {
	serial, err := c.Setup.EnrolledSerial(serial)
	if err != nil {
		return token.Address{}, err
	}

	s := c.Setup
	return token.Address{
		Module: s.Module, Reserved: s.Reserved, Label: s.Label, Serial: serial, Others: others, Native: s.Native,
		DeviceSettings: s.DeviceSettings,
		LabelDecides:   s.Guarded() && s.Serial == "",
	}, nil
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

	if c.Setup.Guarded() {
		c.endOnSIGTERM()
	}

	err = c.shareAccounts()
	if err == nil {
		err = run(c)
	}
	if isRefusal(err) {
		c.Refuse(err)
	}

	// The parent decides by the exit code whether to restart. EOF means that it has closed the socket, which is the normal end.
	var f *protocol.Fault
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return protocol.ExitOK
	case !errors.As(err, &f):
		f = &protocol.Fault{Code: protocol.ExitProtocol, Err: err}
	case f.Code == protocol.ExitJournal && logformat.IsDiskFull(err):
		f = &protocol.Fault{Code: protocol.ExitDiskFull, Err: err}
	}

	_, _ = c.Conn.Write(protocol.FatalFrame(f.Code, err))
	return f.Code
}

// endOnSIGTERM lets the signer's service end a process whose socket the server holds.
func (c *Process) endOnSIGTERM() {
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	go func() {
		<-terminated
		_ = c.Conn.CloseRead()
	}()
}

// isRefusal reports whether a process exits because of what it was asked, and not because of its token or its disk.
func isRefusal(err error) bool {
	f, isFault := errors.AsType[*protocol.Fault](err)
	malformed := isFault && f.Code == protocol.ExitProtocol
	return malformed || errors.Is(err, quorum.ErrNotGranted)
}

// shareAccounts creates a signer's state logs so that the server can read them. The umask would leave them to this user alone.
func (c *Process) shareAccounts() error {
	if c.Setup.Folder == "" {
		return nil // the process only tries a token
	}

	if err := errors.Join(protocol.Share(c.Setup.Account()), protocol.Share(c.Setup.Authority())); err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}
	return nil
}

// connect takes over the two descriptors that the parent passed: the socket, and the pipe with the secrets.
func connect() (*Process, error) {
	conn, err := protocol.SocketOf(os.NewFile(protocol.ChildSocket, "socket"))
	if err != nil {
		return nil, fmt.Errorf("descriptor %d: %w", protocol.ChildSocket, err)
	}

	p := os.NewFile(protocol.ChildSecrets, "secrets")
	b, err := io.ReadAll(io.LimitReader(p, 64<<10))
	p.Close()
	if err != nil {
		return nil, fmt.Errorf("descriptor %d: %w", protocol.ChildSecrets, err)
	}

	defer clear(b)

	items, _ := logformat.ParseList(b) // a list that is cut short has no items
	if len(items) != 3 {
		return nil, fmt.Errorf("descriptor %d: a setup and two PINs are expected", protocol.ChildSecrets)
	}

	c := &Process{Conn: conn, Reader: bufio.NewReaderSize(conn, 64<<10), SOPIN: string(items[1]), UserPIN: string(items[2])}
	if err := json.Unmarshal(items[0], &c.Setup); err != nil {
		return nil, fmt.Errorf("descriptor %d: %w", protocol.ChildSecrets, err)
	}
	return c, nil
}
