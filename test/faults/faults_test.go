package faults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"chancery/test/fake/hsmfault"
	"chancery/test/faults/clients"
	"chancery/test/kit/await"
)

// fault is one kind of fault. It must be able to begin, and to be healed, whatever other faults are in effect in its layer.
type fault struct {
	name     string
	cards    int                 // in a deck
	possible func(*cluster) bool // nil: always
	begin    func(*cluster, drawn) (heal func())

	// A fault of a higher layer begins before those of its episode in lower layers, and is healed after them.
	layer int
}

const (
	powerCut  = "power cut"
	clockJump = "clock jump"

	repeatedRotation = "rotations that were repeated"

	disasterLayer = 3
)

var faults = []*fault{
	{name: powerCut, cards: 4, possible: (*cluster).hasDisks, begin: cutPower},
	{name: "killed node", cards: 2, begin: killNode},
	{name: "killed workers", cards: 1, begin: killWorkers},
	{name: "killed database", cards: 1, possible: (*cluster).hasPostgres, begin: killDatabase},
	{name: "killed signer", cards: 1, possible: (*cluster).hasSigners, begin: killSigner},
	{name: "restarted signer", cards: 1, possible: (*cluster).hasSigners, begin: restartSigner},
	{name: "paused signer", cards: 1, possible: (*cluster).hasSigners, begin: pauseSigner},
	{name: "paused node", cards: 1, begin: pauseNode},
	{name: "paused workers", cards: 1, begin: pauseWorkers},
	{name: "cut link", cards: 2, possible: (*cluster).hasPostgres, begin: cutLink},
	{name: "abandoned sessions", cards: 1, possible: (*cluster).hasPostgres, begin: abandonSessions},
	{name: "stopped pooler", cards: 1, possible: (*cluster).hasPooler, begin: stopPooler},
	{name: "pooler cut off", cards: 1, possible: (*cluster).hasPooler, begin: cutPoolerOff},
	{name: "hung HSM", cards: 2, begin: hangHSM},
	{name: clockJump, cards: 1, begin: jumpClock},
	{name: "absent archive", cards: 1, begin: removeArchive},
	{name: "absent backups", cards: 1, begin: removeBackups},
	{name: "restore elsewhere", cards: 1, begin: testRestore},
	{name: "failpoint", cards: 2, begin: armFailpoint, layer: 1},
	{name: "rotation", cards: 1, begin: rotateKey, layer: 2},
	{name: "recovery", cards: 1, begin: loseDatabase, layer: disasterLayer},
	{name: "recovery from backups", cards: 1, begin: recoverFromBackups, layer: disasterLayer},
	{name: "damaged index", cards: 1, possible: (*cluster).hasSQLite, begin: damageIndex, layer: disasterLayer},
	{name: "damaged rows", cards: 1, possible: (*cluster).hasSQLite, begin: damageRows, layer: disasterLayer},
	{name: "reverted machine", cards: 1, possible: (*cluster).hasSQLite, begin: revertMachine, layer: disasterLayer},
}

// cutPower cuts the power of a node, of the database, or of the whole site with its archive. The HSMs have their own.
func cutPower(c *cluster, d drawn) (heal func()) {
	scope := "site"
	if c.hasPostgres() {
		scope = choose(d, "node", "node", "database", "site")
	}

	var nodes []*node
	switch scope {
	case "node":
		nodes = c.nodes[d.node : d.node+1]
	case "site":
		nodes = c.nodes
	}
	c.report.note("it hits the %s %v", scope, nodes)

	// All processes end before the first disk is cut, so that none sees the others fail.
	for _, n := range nodes {
		n.killAll()
	}
	if c.hasPostgres() && scope != "node" {
		c.killPostgres()
		c.disks["database"].Cut()
	}
	for _, n := range nodes {
		c.disks[n.name].Cut()
	}
	if scope == "site" {
		c.disks["archive"].Cut()
	}

	return func() {
		if scope != "node" {
			c.startPostgres()
		}
		for _, n := range nodes {
			n.boot()
		}
	}
}

// killNode kills a server, alone or with its signer and workers. One that is down already is killed while it starts.
func killNode(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	if !n.running() {
		n.launch()
		time.Sleep(2 * d.gap)
	}

	c.report.note("it hits %s", n)
	choose(d, n.kill, n.killAll)()
	return n.boot
}

// killSigner leaves a server without its signer, which takes its workers with it.
func killSigner(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	c.report.note("it hits %s", n)
	n.stopSigner(syscall.SIGKILL)
	return n.startSigner
}

// restartSigner is systemctl restart, under load.
func restartSigner(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	c.report.note("it hits %s", n)
	n.stopSigner(syscall.SIGTERM)
	n.startSigner()
	return func() {}
}

// pauseSigner stops the service alone. Its workers go on signing, but no new one starts, and no decision of the officers reaches it.
func pauseSigner(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	c.report.note("it hits %s", n)
	n.startSigner()
	return c.pause([]*os.Process{n.Signer.Cmd.Process})
}

// killWorkers kills all HSM processes of a node, and so a ceremony too. The server must start new workers.
func killWorkers(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	c.report.note("it hits %s", n)
	c.signal(syscall.SIGKILL, n.workers())
	return func() {}
}

func killDatabase(c *cluster, _ drawn) (heal func()) {
	c.killPostgres()
	return c.startPostgres
}

// pauseNode stops a server as a suspended virtual machine would be. Its connections stay open.
func pauseNode(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	if !n.running() {
		n.launch()
		time.Sleep(2 * d.gap)
	}

	c.report.note("it hits %s", n)
	return c.pause([]*os.Process{n.Cmd.Process})
}

func pauseWorkers(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	workers := n.workers()
	if onlyOne := choose(d, true, false); onlyOne {
		workers = workers[:min(1, len(workers))]
	}

	c.report.note("it hits %d workers of %s", len(workers), n)
	return c.pause(workers)
}

func (c *cluster) pause(processes []*os.Process) (resume func()) {
	c.signal(syscall.SIGSTOP, processes)
	return func() { c.signal(syscall.SIGCONT, processes) }
}

func cutLink(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	how := choose(d, linkReset, linkSilent, linkDeaf)
	c.report.note("the link of %s is %s", n, how)
	n.link.set(how)
	return func() { n.link.set(linkWhole) }
}

func hangHSM(c *cluster, d drawn) (heal func()) {
	names := choose(d, hsms[:1], hsms[1:], hsms)
	c.report.note("it hits %v", names)
	for _, name := range names {
		c.hsms[name].Hang(hsmfault.Sign)
	}

	return func() {
		for _, name := range names {
			c.hsms[name].Release()
		}
	}
}

// jumpClock sets the clock of one node wrong. It goes ahead by little, because the archive waits for the dates of its entries.
func jumpClock(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	by := choose(d, -30*time.Minute, -time.Minute, -3*time.Second, 3*time.Second, 20*time.Second, time.Minute)
	c.report.note("the clock of %s is off by %s", n, by)
	n.SetClock(time.Now().Add(by))
	return func() { n.SetClock(time.Now()) }
}

// removeArchive leaves the archive's path leading nowhere, as when a file server is gone.
func removeArchive(c *cluster, _ drawn) (heal func()) {
	c.link("archive-link", "gone")
	return func() { c.link("archive-link", "archive/files") }
}

// The failpoints of the server. Those of the archive are reached once in seconds, the others many times a second.
var (
	commonFailpoints  = []string{"before-commit", "after-commit", "after-intent", "after-signature", "after-done"}
	archiveFailpoints = []string{"archive-written", "archive-announced", "archive-deleted", "trim-copied"}
)

// armFailpoint starts a node again, so that it kills itself between two durable steps.
func armFailpoint(c *cluster, d drawn) (heal func()) {
	armed := []string{}
	for _, name := range commonFailpoints {
		armed = append(armed, fmt.Sprint(name, ":", 1+d.variant/100%20))
	}
	for _, name := range archiveFailpoints {
		armed = append(armed, name+":1")
	}

	n := c.nodes[d.node]
	n.kill()
	n.failpoint = choose(d, armed...)
	c.report.note("%s is armed with %s", n, n.failpoint)
	n.launch()

	// It gets a few seconds of work. If it has not reached the failpoint by then, it is killed all the same.
	return func() {
		await.Until(c.t, n.name+" is ready or has ended", func() bool { return !n.running() || n.isReady() })
		giveUp := time.Now().Add(5 * time.Second)
		await.Until(c.t, n.name+" reaches its failpoint", func() bool { return !n.running() || time.Now().After(giveUp) })
		n.kill()
		n.failpoint = ""
	}
}

// rotateKey has the officers rotate a key while the other faults of the episode strike. That may fail, but it must end.
func rotateKey(c *cluster, d drawn) (heal func()) {
	key := choose(d, "data", "limited")
	var awaitDone func() error
	c.await(func() (err error) {
		awaitDone, err = c.clients.Rotate(key)
		return err
	})

	return func() {
		c.startAll()
		err := awaitDone()
		if errors.Is(err, clients.ErrNeverEnds) {
			c.t.Fatal(err)
		}

		c.report.note("the rotation of %s has ended: %v", key, err)
		if err == nil {
			c.report.event("rotations that succeeded")
		} else {
			c.report.event(repeatedRotation)
			c.repeatRotation(key)
		}
		c.writeManifest()
	}
}

// repeatRotation follows the advice of status after an interrupted rotation, which may have left the new version unproved.
func (c *cluster) repeatRotation(key string) {
	c.await(func() error {
		awaitDone, err := c.clients.Rotate(key)
		if err != nil {
			return err
		}

		err = awaitDone()
		if taken := takenVersion.FindStringSubmatch(fmt.Sprint(err)); taken != nil {
			version, _ := strconv.Atoi(taken[1])
			c.report.event("versions that were skipped")
			return c.clients.CreateVersion(key, version+1)
		}
		return err
	})
}

// takenVersion matches the refusal of a version that a killed ceremony has left in an HSM. It advises creating the next version.
var takenVersion = regexp.MustCompile(`\.v(\d+)": HSM \S+ already holds a key of that name`)

// writeManifest is what an operator does after a rotation. Only then does a new version encrypt.
func (c *cluster) writeManifest() {
	c.await(func() error {
		out, code := c.nodes[0].Try("hsm", "backup", backupHSM, "--out", filepath.Join(c.dir, "manifests"))
		if code != 0 {
			return fmt.Errorf("hsm backup exits with %d: %s", code, out)
		}
		return nil
	})
}
