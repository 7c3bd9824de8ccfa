// Package process starts the HSM child processes, or has the signer start them, and talks to them: a [Link] to a signing worker, a
// [Ceremony] to a ceremony process. Begin with [Start]. It is internal because a link signs without asking the audit log. Only the signing
// path may hold a link, or a key could be used without being recorded (promise P1).
package process

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spawn"
)

// Launcher holds what is needed to start a process for an HSM: its configuration, and where the PINs come from that are not in the
// configuration. Each function may be nil.
type Launcher struct {
	hsmconfig.HSM

	CollectShares func(context.Context, hsmconfig.HSM, *Ceremony) error // logs the SO in with the officers' shares
	WithKeeper    func(start func(keeper *Ceremony) error) error        // calls start with the keeper of an offline HSM's PIN
	AtDevice      func(hsm, token string) (done func())                 // reports that a login waits for officers at the device
	Reread        func(hsm string) (hsmconfig.HSM, error)               // the HSM as the configuration file has it now
}

// Current returns the launcher with the options that may change while the server runs: an SO PIN that was given for a ceremony, the profile
// and a replacement. If the file cannot be read, the values read at startup remain.
func (c Launcher) Current() Launcher {
	if c.Reread == nil {
		return c
	}

	now, err := c.Reread(c.Name)
	if err != nil {
		return c
	}

	// The configuration may describe another token by now, and a wrong SO PIN counts towards wiping this one.
	sameLabel := now.Module == c.Module && now.TokenLabel == c.TokenLabel
	sameSerial := now.TokenSerial == "" || now.TokenSerial == c.TokenSerial
	sameToken := sameLabel && sameSerial

	// Shares and a login at the device stay as they were at the start, and so does an SO PIN that is no longer configured.
	givenByPeople := c.SplitSO || c.DeviceSO
	pinRemoved := c.SOPIN != nil && now.SOPIN == nil
	keepSO := givenByPeople || pinRemoved
	if sameToken && !keepSO {
		c.SOPIN = now.SOPIN
		c.SOPINSource = now.SOPINSource
		c.SplitSO = now.SplitSO
		c.DeviceSO = now.DeviceSO
	}

	// The label is not read again, and without one, replacement_serial: any would match every token.
	c.DeviceSettings = now.DeviceSettings
	if c.Replacement == protocol.AnySerial && c.TokenLabel == "" {
		c.Replacement = ""
	}

	return c
}

// CheckModule is protocol.CheckModule, except in the server, which may not even see the signer's module.
func (c Launcher) CheckModule() error {
	if c.Signer.IsRemote() {
		return nil
	}
	return protocol.CheckModule(c.Module)
}

// StartTimeout bounds opening the module, login and the first load. Network
// HSMs need seconds for it.
const StartTimeout = 30 * time.Second

// Process is a running child, seen from the server.
type Process struct {
	child

	Conn   *net.UnixConn
	Reader *bufio.Reader
	Stderr *Tail // stays empty in the server. The signer keeps what a module prints in its own log: it may contain a PIN
}

// child is a process that this process has started, or that the signer's service has started for it.
type child interface {
	Pid() int
	Kill()
	Wait() protocol.Exit
}

// Start starts a child process for an HSM, with the PINs that are requested.
func Start(command string, m Launcher, pins protocol.PINs) (p *Process, err error) {
	if m.WithKeeper == nil || !pins.User {
		return start(command, m, pins, nil)
	}

	err = m.WithKeeper(func(keeper *Ceremony) (err error) {
		p, err = start(command, m, pins, keeper.proc.child)
		return err
	})
	return p, err
}

func start(command string, m Launcher, pins protocol.PINs, keeper child) (p *Process, err error) {
	p = &Process{Stderr: &Tail{}}
	if m.Signer.IsRemote() {
		p.child, p.Conn, err = startRemote(command, m, pins, keeper)
	} else {
		order := spawn.Order{Command: command, HSM: m.HSM, PINs: pins, Stderr: p.Stderr}
		order.Keeper, _ = keeper.(*spawn.Child)
		p.child, p.Conn, err = startHere(order)
	}
	if err != nil {
		return nil, err
	}

	p.Reader = bufio.NewReaderSize(p.Conn, 64<<10)
	return p, nil
}

func startHere(order spawn.Order) (*spawn.Child, *net.UnixConn, error) {
	c, peer, err := spawn.Start(order)
	if err != nil {
		return nil, nil, err
	}

	socket, err := protocol.SocketOf(peer)
	if err != nil {
		c.Kill()
		c.Wait()
		return nil, nil, fmt.Errorf("connecting to %s: %w", order.Command, err)
	}
	return c, socket, nil
}

// Kill kills the child now. When it returns the child can still exist for a moment, but its output is ignored.
func (p *Process) Kill() {
	p.child.Kill()
	_ = p.Conn.Close()
}

// Stop asks the child to exit by closing one direction of its socket, and kills it after a second. The other direction stays open
// until then, or the reader of a [Link] would kill the worker before it has recorded its end.
func (p *Process) Stop() {
	_ = p.Conn.CloseWrite()
	t := time.AfterFunc(time.Second, p.child.Kill)
	p.Wait()
	t.Stop()
	_ = p.Conn.Close()
}

// Tail keeps the last 4 KiB that a child wrote to stderr, for the log when it dies,
// and the first bytes, where Go's runtime says which signal it was.
type Tail struct {
	mu   sync.Mutex
	head []byte
	b    []byte
}

func (t *Tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.head = append(t.head, p[:min(len(p), 256-len(t.head))]...)
	t.b = append(t.b, p...)
	if n := len(t.b) - 4096; n > 0 {
		t.b = append(t.b[:0], t.b[n:]...)
	}
	return len(p), nil
}

func (t *Tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(bytes.TrimSpace(t.b))
}

// Beginning returns what a child wrote to stderr first.
func (t *Tail) Beginning() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.head)
}

// maxLastLines bounds the result of [Tail.LastLines], in bytes.
const maxLastLines = 500

// LastLines returns the last n lines that a child wrote to stderr, as one. If they are too long, the earlier lines are dropped first,
// because a module explains an error last.
func (t *Tail) LastLines(n int) string {
	lines := strings.Split(t.String(), "\n")
	lines = lines[max(0, len(lines)-n):]
	for len(lines) > 1 && len(strings.Join(lines, " | ")) > maxLastLines {
		lines = lines[1:]
	}

	text := strings.Join(lines, " | ")
	return strings.ToValidUTF8(text[:min(len(text), maxLastLines)], "")
}
