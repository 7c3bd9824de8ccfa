// Package process starts the HSM child processes and talks to them: a [Link] to a signing worker, a [Ceremony] to a ceremony
// process. Begin with [Start]. It is internal because a link signs without asking the ledger. Only the door may hold one, or a
// key could be used without being recorded (promise P1).
package process

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
)

// Launcher is what it takes to start a process for a member: its configuration, and where
// the PINs come from that are not in the configuration. Each function may be nil.
type Launcher struct {
	hsmconfig.Member

	CollectShares func(context.Context, hsmconfig.Member, *Ceremony) error // logs the SO in with the officers' shares
	LendPIN       func(to *os.File) error                                  // has the keeper of an offline member's PIN write it to a pipe
	AtDevice      func(member, token string) (done func())                 // reports that a login waits for people at the device
	Reread        func(member string) (hsmconfig.Member, error)            // the member as the configuration file has it now
}

// Current returns the launcher with the settings that may change while the server runs: an SO PIN that was given for a
// ceremony, the profile and a replacement. If the file cannot be read, those of the start remain.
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

// Secrets returns the secrets for a new process: those in before, and then the user PIN. That of an offline member is left out,
// because its keeper writes it.
func (c Launcher) Secrets(before ...string) ([]string, error) {
	switch {
	case c.LendPIN != nil:
		return before, nil
	case c.PIN == nil:
		return append(before, ""), nil
	}

	pin, err := c.PIN()
	if err != nil {
		return nil, fmt.Errorf("getting the PIN of member %s: %w", c.Name, err)
	}

	return append(before, pin), nil
}

// StartTimeout bounds opening the module, login and the first load. Network
// HSMs need seconds for it.
const StartTimeout = 30 * time.Second

// maxSecret is the length of the longest PIN. Two of them fit into a pipe that nobody reads yet.
const maxSecret = 4096

// Process is a running child, seen from the parent.
type Process struct {
	Cmd    *exec.Cmd
	Conn   net.Conn
	Reader *bufio.Reader
	Stderr *Tail

	waitOnce sync.Once
	code     int
}

// Start executes this binary again as a child process. Secrets go through a pipe, and so appear in neither its arguments nor its
// environment. Only the environment variables that vendors' modules need are passed on.
func Start(command string, m Launcher, secrets ...string) (*Process, error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("creating a socket pair: %w", err)
	}

	ours, theirs := os.NewFile(uintptr(fds[0]), "parent"), os.NewFile(uintptr(fds[1]), "child")
	defer ours.Close()
	defer theirs.Close()

	pr, pw, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("creating a pipe: %w", err)
	}
	defer pr.Close()

	var b []byte
	for _, s := range secrets {
		if len(s) > maxSecret {
			return nil, fmt.Errorf("%w: a PIN of %d bytes", protocol.ErrPIN, len(s))
		}
		b = binary.BigEndian.AppendUint16(b, uint16(len(s)))
		b = append(b, s...)
	}

	// This does not block although the child has not started, because it is far below the capacity of a pipe.
	_, err = pw.Write(b)
	clear(b)

	// The PIN of an offline member must not enter this process, so its keeper appends it.
	if err == nil && m.LendPIN != nil {
		err = m.LendPIN(pw)
	}

	pw.Close()
	if err != nil {
		return nil, fmt.Errorf("giving %s its secrets: %w", command, err)
	}

	// /proc/self/exe is the running binary even if its file has been replaced, so parent and child are always the same version.
	p := &Process{Stderr: &Tail{}}
	p.Cmd = exec.Command("/proc/self/exe")
	p.Cmd.Args = []string{"chancery", command, m.Name}
	p.Cmd.Env = append(childEnv(), m.Env...)
	p.Cmd.ExtraFiles = []*os.File{theirs, pr}
	p.Cmd.Stderr = p.Stderr
	p.Cmd.WaitDelay = time.Second

	if err := p.Cmd.Start(); err != nil {
		return nil, fmt.Errorf("starting %s: %w", command, err)
	}
	if p.Conn, err = net.FileConn(ours); err != nil {
		p.Kill()
		p.Wait()
		return nil, fmt.Errorf("connecting to %s: %w", command, err)
	}

	p.Reader = bufio.NewReaderSize(p.Conn, 64<<10)
	return p, nil
}

func childEnv() []string {
	keep := []string{"PATH", "HOME", "LANG", "LC_ALL", "TZ", "TMPDIR", "LD_LIBRARY_PATH", "GOCOVERDIR", "GORACE"}
	return slices.DeleteFunc(os.Environ(), func(kv string) bool {
		k, _, _ := strings.Cut(kv, "=")
		return !slices.Contains(keep, k)
	})
}

// Kill kills the child now. When it returns the child can still exist for a moment, but its output is ignored.
func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill()
	if p.Conn != nil {
		_ = p.Conn.Close()
	}
}

// Wait reaps the child and returns its exit code; -1 if a signal ended it.
func (p *Process) Wait() int {
	p.waitOnce.Do(func() {
		_ = p.Cmd.Wait()
		p.code = p.Cmd.ProcessState.ExitCode()
	})
	return p.code
}

// Stop asks the child to exit by closing its socket, and kills it after a second.
func (p *Process) Stop() {
	_ = p.Conn.Close()
	t := time.AfterFunc(time.Second, func() { _ = p.Cmd.Process.Kill() })
	p.Wait()
	t.Stop()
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

// OS returns the operating system process.
func (p *Process) OS() *os.Process { return p.Cmd.Process }

// Beginning returns what a child wrote to stderr first.
func (t *Tail) Beginning() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.head)
}

// LastLines returns the last n lines that a child wrote to stderr, as one.
func (t *Tail) LastLines(n int) string {
	lines := strings.Split(t.String(), "\n")
	return strings.ToValidUTF8(strings.Join(lines[max(0, len(lines)-n):], " | "), "")
}
