// Package spawn starts the processes that hold a PIN. The signer's service does that for the server, and an operator's command
// does it itself. Begin with [Start].
package spawn

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"chancery/audit/logformat"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/internal/phrase"
)

// Order says which process to start.
type Order struct {
	Command string // protocol.WorkerCommand, CeremonyCommand or DoctorCommand
	HSM     hsmconfig.HSM
	PINs    protocol.PINs
	Keeper  *Child          // lends the user PIN of an offline HSM; may be nil
	Guard   *protocol.Guard // nil unless the process is for the server
	Stderr  io.Writer
}

// Child is a running process.
type Child struct {
	cmd *exec.Cmd
	hsm hsmconfig.HSM

	lendingMu sync.Mutex    // a keeper lends its PIN to one process at a time
	lending   *net.UnixConn // nil unless it is a ceremony

	waitOnce sync.Once
}

// Start starts a process, and returns it with the peer's end of its socket. The PINs go through a pipe, and so appear in neither its
// arguments nor its environment. Only the environment variables that vendors' modules need are passed on.
func Start(o Order) (_ *Child, peer *os.File, err error) {
	secrets, err := secretsPipe(o)
	if err != nil {
		return nil, nil, err
	}
	defer secrets.Close()

	ours, theirs, err := socketPair()
	if err != nil {
		return nil, nil, err
	}
	defer theirs.Close()

	c := &Child{hsm: o.HSM}
	var lending *os.File
	if o.Command == protocol.CeremonyCommand {
		if c.lending, lending, err = lendingPair(); err != nil {
			ours.Close()
			return nil, nil, err
		}
		defer lending.Close()
	}

	// Finding the program runs it. An operator's command must not do that as the server's user, whom an intruder could trace.
	_ = o.HSM.Signer.AsItsUser(func() error {
		c.cmd = command(program(), o.Command, o.HSM.Name)
		return nil
	})
	c.cmd.Env = append(childEnv(), o.HSM.Env...)
	c.cmd.ExtraFiles[protocol.ChildSocket-firstExtraFile] = theirs
	c.cmd.ExtraFiles[protocol.ChildSecrets-firstExtraFile] = secrets
	c.cmd.ExtraFiles[protocol.ChildLending-firstExtraFile] = lending
	c.cmd.Stderr = o.Stderr
	c.cmd.WaitDelay = time.Second
	if o.Guard != nil {
		// Its socket leads to the server, so it would otherwise outlive a signer that is killed.
		killWithParent(c.cmd)
	}

	if err := o.HSM.Signer.AsItsUser(c.cmd.Start); err != nil {
		ours.Close()
		c.closeLending()
		return nil, nil, fmt.Errorf("starting %s: %w", o.Command, err)
	}
	return c, ours, nil
}

// The longest PIN and the longest setup, in bytes. Together they fit into a pipe that nobody reads yet.
const (
	maxPIN   = 4096
	maxSetup = 32 << 10
)

// secretsPipe returns a pipe that holds the setup and the PINs of a new process.
func secretsPipe(o Order) (*os.File, error) {
	setup, soPIN, userPIN, err := prepare(o)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(setup)
	if err != nil {
		return nil, fmt.Errorf("encoding the configuration of HSM %s: %w", o.HSM.Name, err)
	}
	if len(text) > maxSetup {
		return nil, fmt.Errorf("the configuration and the profile of HSM %s have more than %d bytes", o.HSM.Name, maxSetup)
	}
	if longest := max(len(soPIN), len(userPIN)); longest > maxPIN {
		return nil, fmt.Errorf("%w: a PIN of %d bytes", protocol.ErrPIN, longest)
	}

	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("creating a pipe: %w", err)
	}
	defer w.Close()

	// The PIN of an offline HSM must not enter this process, so its keeper appends it.
	items := [][]byte{text, []byte(soPIN)}
	if o.Keeper == nil {
		items = append(items, []byte(userPIN))
	}
	list := logformat.EncodeList(items...)
	defer clear(list)

	_, err = w.Write(list)
	if err == nil && o.Keeper != nil {
		err = o.Keeper.lendPIN(w)
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// prepare returns the setup of a new process, and reads the PINs that it is to get.
func prepare(o Order) (setup protocol.Setup, soPIN, userPIN string, err error) {
	setup = o.HSM.Setup()
	setup.Guard = o.Guard

	if o.PINs.SO {
		if soPIN, setup.SOPIN, err = o.HSM.ReadPIN(protocol.PINOfSO); err != nil {
			return setup, "", "", fmt.Errorf("getting the SO PIN of HSM %s: %w", o.HSM.Name, err)
		}
	}
	if o.PINs.User && o.Keeper == nil {
		if userPIN, setup.UserPIN, err = o.HSM.ReadPIN(protocol.PINOfUser); err != nil {
			return setup, "", "", phrase.Errorf("getting the PIN of HSM %s: %w", o.HSM.Name, err)
		}
	}
	return setup, soPIN, userPIN, nil
}

func lendingPair() (*net.UnixConn, *os.File, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, nil, err
	}

	conn, err := protocol.SocketOf(ours)
	if err != nil {
		theirs.Close()
		return nil, nil, err
	}
	return conn, theirs, nil
}

func childEnv() []string {
	keep := []string{"PATH", "HOME", "LANG", "LC_ALL", "TZ", "TMPDIR", "LD_LIBRARY_PATH", "GOCOVERDIR", "GORACE"}
	return slices.DeleteFunc(os.Environ(), func(kv string) bool {
		k, _, _ := strings.Cut(kv, "=")
		return !slices.Contains(keep, k)
	})
}

// lendTimeout is how long a keeper may take to write its PIN. A ceremony process that keeps none never answers.
const lendTimeout = 30 * time.Second

// lendPIN has the keeper of a PIN write it to a pipe, and waits for its acknowledgement.
func (c *Child) lendPIN(to *os.File) error {
	if c.lending == nil {
		return protocol.ErrNoKeeper
	}

	c.lendingMu.Lock()
	defer c.lendingMu.Unlock()

	err := errors.Join(c.lending.SetDeadline(time.Now().Add(lendTimeout)), protocol.SendFile(c.lending, to))
	if err == nil {
		_, err = c.lending.Read(make([]byte, 1))
	}
	if err != nil {
		c.Kill() // it may still have the pipe
		return fmt.Errorf("%w: %w", protocol.ErrNoKeeper, err)
	}
	return nil
}

func (c *Child) closeLending() {
	if c.lending != nil {
		c.lending.Close()
	}
}

// Pid returns the ID of the process.
func (c *Child) Pid() int { return c.cmd.Process.Pid }

// Kill kills the process, unless it has exited. It can still exist for a moment when this returns.
func (c *Child) Kill() { _ = c.hsm.Signer.AsItsUser(c.cmd.Process.Kill) }

// Terminate asks a guarded process to end, as if its socket had closed.
func (c *Child) Terminate() { _ = c.cmd.Process.Signal(syscall.SIGTERM) }

// Wait reaps the process, and says how it ended.
func (c *Child) Wait() protocol.Exit {
	c.waitOnce.Do(func() {
		_ = c.cmd.Wait()
		c.closeLending()
	})
	return protocol.Exit{Code: c.cmd.ProcessState.ExitCode(), How: c.cmd.ProcessState.String()}
}
