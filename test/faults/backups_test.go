package faults

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
)

// recoveryPoint is how much a disaster may lose, except for revocations.
const recoveryPoint = time.Minute

func (c *cluster) backups() string { return filepath.Join(c.dir, "backups") }

func (c *cluster) recoveryKey() string { return filepath.Join(c.dir, "recovery.key") }

func recoverFromBackups(c *cluster, d drawn) (heal func()) {
	return c.recoverAfter(d, c.deleteDatabase)
}

// recoverAfter kills all nodes under load once the other faults of the episode have come and gone, and destroys the database.
func (c *cluster) recoverAfter(d drawn, destroy func()) (heal func()) {
	// A damaged snapshot needs an older one.
	c.backUp()
	c.backUp()
	signedBefore := c.signatures()
	sizeBefore := c.ledgerSize()

	return func() {
		c.startAll()
		c.checkCatchUp()
		lostFrom := c.history.Now() - recoveryPoint
		for _, n := range c.nodes {
			n.kill()
		}

		attempts := c.attemptsFrom(sizeBefore)
		destroy()
		c.recoverSite(d)
		c.history.Lost(lostFrom, c.history.Now())
		c.forgetSignatures(signedBefore, attempts)
	}
}

// revertMachine takes an image of the only node, with its signer. Later it stops the node and restores the image, which must not serve.
func revertMachine(c *cluster, d drawn) (heal func()) {
	n := c.nodes[0]
	c.backUp()
	n.killAll()
	signedBefore := c.signatures()
	image := filepath.Join(c.dir, "image")
	program.Must(c.t, nil, "cp", "-a", n.Dir, image)
	c.startAll()

	return func() {
		c.startAll()
		c.awaitClients(c.history.Now())
		c.backUp()
		lostFrom := c.history.Now()
		n.Stop()
		n.killAll()

		c.check(os.RemoveAll(n.Dir))
		program.Must(c.t, nil, "mv", image, n.Dir)
		c.syncDisks()
		c.expectRefusedStart(n)

		c.recoverSite(d)
		c.history.Lost(lostFrom, c.history.Now())
		for key, count := range c.signatures() { // the workers' journals went back too
			c.lostSignatures[key] += count - signedBefore[key]
		}
	}
}

func (c *cluster) backUp() {
	for _, n := range c.nodes {
		n.Command(0, "backup")
	}
}

func (c *cluster) expectRefusedStart(n *node) {
	n.boot()
	select {
	case <-n.ready:
		c.t.Fatalf("%s serves although it was reverted", n)
	case <-n.Exited:
	}

	expect.Equal(c.t, "the exit code of a reverted node", n.Cmd.ProcessState.ExitCode(), exitTampered)
	n.Cmd = nil
}

func (c *cluster) ledgerID() string {
	db := c.nodes[0].Database()
	defer db.Close()
	id, _, _, err := audit.CheckpointKeys(c.t.Context(), db, nil)
	c.check(err)
	return hex.EncodeToString(id[:])
}

func (c *cluster) deleteDatabase() {
	if c.hasPostgres() {
		c.postgres.Empty(c.database)
		return
	}

	files, err := filepath.Glob(c.nodes[0].DatabaseFile() + "*")
	c.check(err)
	for _, file := range files {
		c.check(os.Remove(file))
	}
}

// recoverSite runs chancery recover, with one file of the backups damaged, and first with a full disk.
func (c *cluster) recoverSite(d drawn) {
	undo := c.damageBackup(d)
	defer undo()

	on := c.nodes[d.node]
	request := filepath.Join(c.dir, "request.json")
	c.check(os.RemoveAll(request))
	command := []string{"recover", "--ledger", c.ledger, "--key", c.recoveryKey()}
	ask := slices.Concat(command, []string{"--request", request})
	for _, other := range c.nodes {
		if other != on {
			ask = append(ask, filepath.Join(other.Dir, "journal"))
		}
	}

	if c.hasDisks() {
		c.askWithFullDisk(on, ask, 64<<(d.variant/10%4))
	}
	c.report.note("%s", on.Command(0, ask...))
	c.signAndCarryOut(on, request, choose(d, "", "recovery-installed:1", "recovery-begun:1", "recovery-recorded:1"), command...)
}

// askWithFullDisk gives the command too little room for its work folder. It must say so, and not use older data that fits.
func (c *cluster) askWithFullDisk(on *node, ask []string, kibibytes int) {
	small := filepath.Join(c.dir, "small")
	c.check(os.MkdirAll(small, 0o755))
	c.check(syscall.Mount("tmpfs", small, "tmpfs", 0, fmt.Sprintf("size=%dk", kibibytes)))
	defer func() { c.check(syscall.Unmount(small, 0)) }()

	out, code := program.Run(c.t, []string{"TMPDIR=" + small}, on.Program, slices.Concat(ask, []string{"--dir", on.Dir})...)
	if code == 0 || !strings.Contains(out, "TMPDIR") {
		c.t.Fatalf("with %d KiB for its work, recover exits with %d:\n%s", kibibytes, code, out)
	}
}

// damageBackup changes one byte in one file of the newest backup, until undo is called.
func (c *cluster) damageBackup(d drawn) (undo func()) {
	all, err := filepath.Glob(filepath.Join(c.backups(), "0*"))
	c.check(err)
	pattern := []string{"part-00000", "update-*", "set.json"}[d.variant/100%3]
	files, err := filepath.Glob(filepath.Join(slices.Max(all), pattern))
	c.check(err)
	if len(files) == 0 {
		return func() {}
	}

	random := rand.New(rand.NewPCG(uint64(d.variant), 0))
	file := files[random.IntN(len(files))]
	sound, err := os.ReadFile(file)
	c.check(err)
	damaged := slices.Clone(sound)
	damaged[random.IntN(len(damaged))]++

	c.report.note("%s has a bad byte", file)
	c.check(os.WriteFile(file, damaged, 0o600))
	return func() { c.check(os.WriteFile(file, sound, 0o600)) }
}
