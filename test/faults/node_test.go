package faults

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"chancery/test/kit/await"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// node is one server, with its own folder, journals, clock and link to the database, and perhaps its own signer.
type node struct {
	*site.Site
	c    *cluster
	name string
	est  string // the address of that listener
	link *link  // nil with SQLite

	ready     <-chan struct{}
	failpoint string // with which it is started; "": none
}

func (n *node) String() string { return n.name }

func (n *node) workerJournal(member string) string {
	folder := filepath.Join(n.Dir, "journal")
	if n.Signer != nil {
		folder = n.SignerFolder().Journals()
	}
	return filepath.Join(folder, "hsm-"+member+".journal")
}

// boot starts what does not run, in the order of the packaged units.
func (n *node) boot() {
	n.startSigner()
	n.launch()
}

func (n *node) signerRunning() bool { return n.Signer != nil && n.Signer.Running() }

// startSigner does nothing if the node has none, or if it runs.
func (n *node) startSigner() {
	if n.Signer != nil && !n.Signer.Running() {
		n.Signer.Start()
	}
}

// stopSigner ends the signer if it runs, and so its workers.
func (n *node) stopSigner(by syscall.Signal) {
	if n.signerRunning() {
		n.c.whileNoTokenIsWritten(func() { n.Signer.Stop(by) })
	}
}

// launch starts the server unless it runs, and does not wait for it.
func (n *node) launch() {
	if n.running() {
		return
	}
	n.Env = []string{shortRetention, "CHANCERY_FAILPOINT=" + n.failpoint}
	n.ready = n.Launch()
}

func (n *node) isReady() bool {
	select {
	case <-n.ready:
		return true
	default:
		return false
	}
}

// exitTampered is the exit code of a server that finds its ledger changed or rolled back.
const exitTampered = 7

// running reports whether the server's process is there. If it has ended unasked, that must have a reason: its failpoint, or a start
// amid faults. No fault of the search excuses the end of a server that was ready (P6), or one that cries tampering.
func (n *node) running() bool {
	if n.Cmd == nil {
		return false
	}

	var err error
	select {
	case err = <-n.Exited:
	default:
		return true
	}
	ended := n.Cmd.ProcessState
	n.Cmd = nil

	killed := ended.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
	switch {
	case killed && n.failpoint != "":
		name, _, _ := strings.Cut(n.failpoint, ":")
		n.c.report.event("failpoint " + name + " reached")
	case n.isReady() || ended.ExitCode() == exitTampered:
		n.T.Fatalf("%s has ended: %v\n%s", n, err, program.Tail(n.Log.String(), 2000))
	default:
		n.c.report.event("starts that failed amid faults")
	}
	return false
}

// kill ends the server with SIGKILL. Its workers end when they notice.
func (n *node) kill() {
	if !n.running() {
		return
	}
	n.c.signal(syscall.SIGKILL, []*os.Process{n.Cmd.Process})
	n.Ended()
}

// killAll ends the server, the signer and all their children at once, also those that an earlier server has left.
func (n *node) killAll() {
	var parents []*os.Process
	if n.running() {
		parents = append(parents, n.Cmd.Process)
	}
	if n.signerRunning() {
		parents = append(parents, n.Signer.Cmd.Process)
	}

	n.c.signal(syscall.SIGSTOP, parents) // they start no more children
	n.c.signal(syscall.SIGKILL, n.workers())
	n.kill()
	n.stopSigner(syscall.SIGKILL)
	n.c.signal(syscall.SIGKILL, n.leftovers())
}

func (n *node) workers() (children []*os.Process) {
	for _, pid := range n.Workers() {
		children = append(children, process(pid))
	}
	return children
}

// leftovers returns the processes that run this node's own copy of the program. Only root can see that of workers.
func (n *node) leftovers() (found []*os.Process) {
	links, _ := filepath.Glob("/proc/[0-9]*/exe") // the pattern is valid
	for _, link := range links {
		if file, _ := os.Readlink(link); file == n.Program {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(link)))
			found = append(found, process(pid))
		}
	}
	return found
}

// process returns a handle that never comes to mean another process (pidfd_open(2)).
func process(pid int) *os.Process {
	p, _ := os.FindProcess(pid) // on Unix it does not fail
	return p
}

// signal sends a signal to processes, some of which may have ended.
func (c *cluster) signal(signal syscall.Signal, processes []*os.Process) {
	c.whileNoTokenIsWritten(func() {
		for _, p := range processes {
			_ = p.Signal(signal)
		}
	})
}

// whileNoTokenIsWritten is for a step that ends or pauses processes.
//
// SoftHSM rewrites a token's file in place at each login, under a lock. A process that is killed just then destroys the token, which a
// real HSM would not allow. So that lock is taken first. If it cannot be had, a paused process holds it, and has not begun to write.
func (c *cluster) whileNoTokenIsWritten(step func()) {
	tokens, _ := filepath.Glob(filepath.Join(c.dir, "hsm/*/tokens/*/token.object")) // the pattern is valid
	for _, token := range tokens {
		f, err := os.Open(token)
		c.check(err)
		defer f.Close()

		giveUp := time.Now().Add(2 * time.Second)
		await.Until(c.t, "no process writes "+token, func() bool {
			return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}) == nil || time.Now().After(giveUp)
		})
	}

	step()
}

// startAll starts the nodes that are down, and waits until all are ready. No fault may be in effect, so only a start that began
// earlier may fail.
//
// They start one after the other. While one process logs in to a token of SoftHSM 2.6, another can find that token missing, or without
// a PIN.
func (c *cluster) startAll() {
	launched := map[*node]bool{}
	await.Until(c.t, "all nodes are ready", func() bool {
		starting := slices.ContainsFunc(c.nodes, func(n *node) bool { return n.running() && !n.isReady() })
		if starting {
			return false
		}

		for _, n := range c.nodes {
			if n.running() {
				continue
			}
			if launched[n] {
				c.t.Fatalf("%s does not start:\n%s", n, program.Tail(n.Log.String(), 2000))
			}

			launched[n] = true
			n.boot()
			return false
		}
		return true
	})
}
