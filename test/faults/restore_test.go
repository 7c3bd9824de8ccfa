package faults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/site"
)

// The rule of this file: whenever status says that a restore is possible, a restore from what is off the machines succeeds, and loses at
// most a minute.

// sizeAt is how many entries the audit log had at a time.
type sizeAt struct {
	at      time.Duration
	entries uint64
}

// noteSize must be called while the database runs.
func (c *cluster) noteSize() {
	entries := c.ledgerSize()
	c.sizes = append(c.sizes, sizeAt{c.history.Now(), entries})
}

// status returns an error for a node that faults keep from answering.
func (n *node) status() (status api.Status, err error) {
	web := n.Client()
	defer web.CloseIdleConnections()
	web.Timeout = 15 * time.Second

	_, err = n.API(web, n.Token(), "GET", "/api/v1/status", nil, &status)
	return status, err
}

func (n *node) promisesRestore() bool {
	status, _ := n.status()
	return slices.ContainsFunc(status.Jobs, func(job api.Job) bool { return job.Name == "restore" && job.State == "ok" })
}

// testRestore applies the rule amid the other faults of an episode.
func testRestore(c *cluster, _ drawn) (heal func()) { return c.checkRestore }

// checkRestore recovers the CA on a new machine, from copies of the backups and the backup HSM. The cluster continues meanwhile.
func (c *cluster) checkRestore() {
	asked := c.history.Now()
	if !slices.ContainsFunc(c.nodes, (*node).promisesRestore) {
		c.report.event("restores that status did not promise")
		return
	}

	machine := filepath.Join(c.dir, "restored")
	config := c.prepareMachine(machine)
	run := func(args ...string) string { return program.Must(c.t, nil, program.Chancery, args...) }

	request := filepath.Join(machine, "request.json")
	command := []string{"recover", "--config", config, "--ledger", c.ledger, "--key", c.recoveryKey()}
	plan := run(append(command, "--request", request)...)
	c.report.note("%s", plan)
	c.sign(request)
	run(append(command, "--warrant", request)...)
	run("audit", "verify", "--config", config) // it reads the restored archive too

	restored := site.MustUint(c.t, restoredEntries.FindStringSubmatch(plan)[1])
	for _, size := range c.sizes {
		if size.at < asked-recoveryPoint && size.entries > restored {
			c.t.Fatalf("status promised a restore, which has %d entries; %s earlier there were %d", restored, asked-size.at, size.entries)
		}
	}
	c.report.event("restores that status promised, and that succeeded")
	c.check(os.RemoveAll(machine))
}

var restoredEntries = regexp.MustCompile(`(\d+) entries, verified`)

const restoredSettings = `node_id: node-1
public_url: https://localhost
public_http_url: http://localhost
database: %[2]s
ledger: {journal: %[1]s/journal/intents}
archive: {folder: %[1]s/archive}
backup: {encrypt_to: [%[3]s.pub], to: [{name: other-site, folder: %[1]s/backups}]}
hsm:
  signer: child
  members:
    - {name: alpha, module: %[4]s, token: alpha, pin: 'file:%[1]s/pin', env: {SOFTHSM2_CONF: %[1]s/softhsm2.conf}}
  backups:
    - {name: far, module: %[4]s, token: far, pin: 'file:%[1]s/pin', env: {SOFTHSM2_CONF: %[1]s/softhsm2.conf}}
`

// prepareMachine returns the configuration file of a machine that has lost the database, the journals, the archive and the HSMs.
func (c *cluster) prepareMachine(dir string) (config string) {
	for _, folder := range []string{"journal", "archive", "backups"} {
		c.check(os.MkdirAll(filepath.Join(dir, folder), 0o700))
	}

	// The archive's files arrive before the updates that need them, so they are linked last. cp fails for temporary files that vanish.
	for _, pattern := range []string{"0*", "archive-*"} {
		folders, err := filepath.Glob(filepath.Join(c.backups(), pattern))
		c.check(err)
		program.Run(c.t, nil, "cp", slices.Concat([]string{"-al"}, folders, []string{filepath.Join(dir, "backups")})...)
	}

	c.whileNoTokenIsWritten(func() { program.Must(c.t, nil, "cp", "-r", filepath.Join(c.tokens(), backupHSM, "tokens"), dir) })
	site.SecretFile(c.t, dir, "softhsm2.conf", "directories.tokendir = "+filepath.Join(dir, "tokens")+"\n")
	site.SecretFile(c.t, dir, "pin", "user-pin")

	database := "sqlite:" + filepath.Join(dir, "chancery.db")
	if c.hasPostgres() {
		if c.spare == nil {
			c.spare = pgcluster.New(c.t)
		}
		database = c.spare.Database()
	}
	site.SecretFile(c.t, dir, "chancery.yaml", fmt.Sprintf(restoredSettings, dir, database, c.recoveryKey(), site.SoftHSMModule))
	return filepath.Join(dir, "chancery.yaml")
}

// removeBackups leaves the destination's path leading nowhere. One outage in three outlasts the minute after which status must say so.
func removeBackups(c *cluster, d drawn) (heal func()) {
	c.link("backups-link", "gone")
	ends := time.Now().Add(choose(d, 0, 0, recoveryPoint+5*time.Second))

	return func() {
		time.Sleep(time.Until(ends))
		c.checkRestore()
		c.link("backups-link", "backups")
		c.backupsAreBehind = true
	}
}

// checkCatchUp requires that the backups are current within a minute of an outage. No fault may be in effect.
func (c *cluster) checkCatchUp() {
	if !c.backupsAreBehind {
		return
	}

	began := time.Now()
	c.await(func() (behind error) {
		for _, n := range c.nodes {
			status, err := n.status()
			behind = errors.Join(behind, err)
			for _, f := range status.Findings {
				if f.Check == "backup-failed" || f.Check == "backup-behind" {
					behind = errors.Join(behind, fmt.Errorf("status of %s: %s", n, f.Text))
				}
			}
		}
		return behind
	})

	if took := time.Since(began); took > max(recoveryPoint, await.Scaled(recoveryPoint)) {
		c.t.Fatalf("the backups took %s to catch up after an outage", took)
	}
	c.backupsAreBehind = false
}

// damageIndex zeroes a page of an index while the only node is down. Its status must name the remedy, which must lose nothing.
func damageIndex(c *cluster, _ drawn) (heal func()) {
	return func() {
		n := c.nodes[0]
		c.startAll()
		n.kill()
		rawdb.ZeroPage(c.t, n.DatabaseFile(), "certificate_spki")
		c.startAll()

		c.await(func() error {
			status, err := n.status()
			namesRepair := func(f api.Finding) bool {
				return f.Check == "database-damaged" && strings.HasSuffix(f.Remedy, "chancery audit repair")
			}
			if !slices.ContainsFunc(status.Findings, namesRepair) {
				return errors.Join(err, fmt.Errorf("status does not name the repair: %+v", status.Findings))
			}
			return nil
		})
		n.Command(1, "backup")

		n.kill()
		n.Command(0, "audit", "repair")
	}
}

// damageRows is [recoverFromBackups] for a database that is still there.
func damageRows(c *cluster, d drawn) (heal func()) {
	return c.recoverAfter(d, func() {
		rawdb.ZeroPage(c.t, c.nodes[0].DatabaseFile(), "certificate")
		c.nodes[0].Command(exitTampered, "audit", "verify")
	})
}
