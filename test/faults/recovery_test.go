package faults

import (
	"os"
	"path/filepath"
	"slices"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// loseDatabase copies the database under load. Once the other faults of the episode have come and gone, it kills all nodes, puts the
// copy back, and has the officers approve a recovery.
func loseDatabase(c *cluster, d drawn) (heal func()) {
	from := c.history.Now()
	signedBefore := c.signatures()
	sizeBefore := c.ledgerSize()
	copied := filepath.Join(c.dir, "database.copy")
	c.copyDatabase(copied)

	// A recovery is refused if nothing is lost.
	first := c.nodes[0]
	c.await(func() error {
		web := first.Client()
		defer web.CloseIdleConnections()
		_, err := first.Issue(web, first.Token(), "lost.example.org")
		return err
	})

	return func() {
		for _, n := range c.nodes {
			n.kill()
		}
		attempts := c.attemptsFrom(sizeBefore)
		c.putDatabaseBack(copied)
		c.recover(c.nodes[d.node], choose(d, "", "recovery-begun:1", "recovery-recorded:1"))
		c.history.Lost(from, c.history.Now())
		c.forgetSignatures(signedBefore, attempts)
	}
}

// forgetSignatures leaves out the signatures since some counts, as the manual says to start counting again after a recovery. Of the keys
// for checkpoints and probes only the proofs are lost: the journals, which stay, count all their other uses.
func (c *cluster) forgetSignatures(before map[keyOnHSM]uint64, attempts map[[32]byte]uint64) {
	for key, count := range c.signatures() {
		if key.exempt {
			c.lostSignatures[key] += attempts[key.key]
		} else {
			c.lostSignatures[key] += count - before[key]
		}
	}
}

func (c *cluster) ledgerSize() uint64 {
	db := c.nodes[0].Database()
	defer db.Close()
	head, err := db.Head(c.t.Context())
	c.check(err)
	return head.Size
}

// attemptsFrom returns how many attempts the ledger's intents from an index on allow, by key.
func (c *cluster) attemptsFrom(index uint64) map[[32]byte]uint64 {
	size := c.ledgerSize()
	db := c.nodes[0].Database()
	defer db.Close()
	db.SetArchive(archive.New(archive.Folder(filepath.Join(c.dir, "archive", "files"))))

	attempts := map[[32]byte]uint64{}
	c.check(db.Leaves(c.t.Context(), index, size, func(_ uint64, encoded []byte) error {
		entry, err := audit.DecodeLeaf(encoded)
		if entry.Kind == audit.KindIntent {
			key, _ := entry.Hash(audit.TagKey)
			allowed, _ := entry.Uint(audit.TagMaxAttempts)
			attempts[key] += allowed
		}
		return err
	}))
	return attempts
}

func (c *cluster) copyDatabase(file string) {
	if c.hasPostgres() {
		c.postgres.Dump(c.database, file)
		return
	}
	c.check(os.RemoveAll(file))
	c.nodes[0].SQL("VACUUM INTO ?", file)
}

func (c *cluster) putDatabaseBack(file string) {
	if c.hasPostgres() {
		c.postgres.Restore(c.database, file)
		return
	}
	site.CopyDatabase(c.t, file, c.nodes[0].DatabaseFile())
	c.syncDisks()
}

// recover is the operator's procedure of docs/operating/recovery.md, begun on one node. With a failpoint, its last command is
// killed once and repeated. Behind signers the commands are root's, as the whole test is then.
func (c *cluster) recover(on *node, failpoint string) {
	request := filepath.Join(c.dir, "request.json")
	c.check(os.RemoveAll(request))

	ask := []string{"recover", "audit-log-only", "--request", request, "--reason", "the database was lost"}
	for _, other := range c.nodes {
		if other != on {
			ask = append(ask, "--journal", filepath.Join(other.Dir, "journal", "intents"))
		}
	}
	on.Command(0, ask...)
	c.signAndCarryOut(on, request, failpoint, "recover", "audit-log-only")
}

func (c *cluster) sign(request string) {
	on := c.nodes[0]
	for _, name := range officers {
		key := filepath.Join(on.Dir, "officers", name+".pem")
		program.Must(c.t, nil, on.Program, "approve", "sign", "--file", request, "--officer", name, "--officer-key", key)
	}
}

// signAndCarryOut has the officers sign a request, and runs its command on every node.
func (c *cluster) signAndCarryOut(on *node, request, failpoint string, command ...string) {
	c.sign(request)
	c.sizes = nil

	carryOut := slices.Concat(command, []string{"--warrant", request})
	if failpoint != "" {
		c.report.note("the recovery is killed at %s", failpoint)
		program.Run(c.t, []string{"CHANCERY_FAILPOINT=" + failpoint}, on.Program, append(carryOut, "--dir", on.Dir)...)
	}

	c.report.note("%s", on.Command(0, carryOut...))
	for _, other := range c.nodes {
		if other != on {
			other.Command(0, carryOut...)
		}
	}
}
