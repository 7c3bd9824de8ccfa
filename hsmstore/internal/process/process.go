// Package process starts the HSM child processes and talks to them: a [Link] to a signing worker, a [Ceremony] to
// a ceremony process. It is internal because a link signs without asking the ledger; only the door may hold one
// (P1).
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

	// The entry may describe another token by now, and a wrong SO PIN counts towards wiping this one.
	same := now.Module == c.Module && now.TokenLabel == c.TokenLabel && (now.TokenSerial == "" || now.TokenSerial == c.TokenSerial)
	if same && !c.SplitSO && !c.DeviceSO && (c.SOPIN == nil || now.SOPIN != nil) {
		c.SOPIN, c.SplitSO, c.DeviceSO = now.SOPIN, now.SplitSO, now.DeviceSO
	}
	c.DeviceSettings = now.DeviceSettings
	if c.Replacement == protocol.AnySerial && c.TokenLabel == "" { // the label is not read again, and without one every token matches
		c.Replacement = ""
	}

	return c
}

// Secrets returns what a process gets first. The user PIN is the last of them; that of an offline member comes from its
// keeper.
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

// maxSecret is the longest PIN; both fit into a pipe that nobody reads yet.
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

// Start executes this binary again. Only the environment variables that vendors' modules need are passed on; secrets go
// through the pipe.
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

	_, err = pw.Write(b) // far below the capacity of a pipe
	clear(b)
	if err == nil && m.LendPIN != nil { // the last secret must not enter this process
		err = m.LendPIN(pw)
	}

	pw.Close()
	if err != nil {
		return nil, fmt.Errorf("giving %s its secrets: %w", command, err)
	}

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
		return nil, err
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
