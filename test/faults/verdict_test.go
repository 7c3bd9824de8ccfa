package faults

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"chancery/api"
	"chancery/audit"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
)

// evaluate ends a run. The last fault is a calm ago.
func (c *cluster) evaluate() {
	c.report.note("the verdict begins")
	finished := c.clients.Finish()
	c.checkHistory()
	c.checkRefusals()
	c.check(finished)

	c.checkSurplus()
	c.checkLedger()
	c.checkLogs()
	if c.t.Failed() {
		return
	}

	c.writeManifest() // a fault may have interrupted the last one, or a recovery lost its record
	c.await(c.findings)
	c.checkRestore()
	for _, n := range c.nodes {
		n.Stop()
	}
	c.report.note("the verdict has ended")
}

func (c *cluster) checkHistory() {
	objects, violations := c.history.Check(await.Patience / 10)
	c.report.objects = objects
	for _, v := range violations {
		c.t.Error(v)
	}
	if len(violations) > 0 {
		c.t.FailNow()
	}
}

// checkRefusals ends the run if a signer has raised an alarm. No fault makes a server dishonest.
func (c *cluster) checkRefusals() {
	if !c.hasSigners() {
		return
	}

	for _, n := range c.nodes {
		n.Signer.CheckNoRefusal()
	}
	if c.t.Failed() {
		c.t.FailNow()
	}
}

// checkLedger runs audit verify on every node, since each has its own journals, and the second verifier on an export.
func (c *cluster) checkLedger() {
	for _, n := range c.nodes {
		n.Command(0, "audit", "verify")
	}

	first := c.nodes[0]
	first.AwaitCheckpoint()
	export := filepath.Join(c.dir, "export")
	first.Command(0, "audit", "export", "--out", export)
	c.report.entries = program.VerifyExport(c.t, 0, "--signatures", export).Size
}

// keyOnHSM is what an HSM counts signatures for.
type keyOnHSM struct {
	token  string
	key    [32]byte // SHA-256 of the SPKI
	exempt bool     // its uses have no intents, so only the workers' journals count them
}

// signatures returns the HSMs' own counts, which the fault module keeps.
func (c *cluster) signatures() map[keyOnHSM]uint64 {
	db := c.nodes[0].Database()
	defer db.Close()

	hsms, err := db.Cluster().HSMs(c.t.Context())
	c.check(err)
	keys, err := db.Cluster().Keys(c.t.Context())
	c.check(err)

	counts := map[keyOnHSM]uint64{}
	for _, hsm := range hsms {
		for _, key := range keys {
			exempt := key.Purpose == audit.PurposeCheckpoint || key.Purpose == audit.PurposeProbe
			counts[keyOnHSM{hsm.Serial, sha256.Sum256(key.SPKI), exempt}] = c.hsms[hsm.Name].Signatures(key.ID[:])
		}
	}
	return counts
}

// checkSurplus has audit surplus compare these counts with the ledger. Nobody has bypassed the server, so it must accuse nobody.
func (c *cluster) checkSurplus() {
	signatures := c.signatures()
	until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339) // later than any entry, whatever its node's clock said
	counts := "token_serial,key_spki_sha256,count,from,to\n"
	for key, count := range signatures {
		count -= min(count, c.lostSignatures[key])
		c.report.signatures += count
		counts += fmt.Sprintf("%s,%x,%d,,%s\n", key.token, key.key, count, until)
	}

	file := filepath.Join(c.dir, "counts.csv")
	c.check(os.WriteFile(file, []byte(counts), 0o600))
	command := []string{"audit", "surplus", "--allow-gaps", "--counts", file}
	for _, other := range c.nodes[1:] {
		for _, name := range hsms {
			command = append(command, "--journal", other.workerJournal(name))
		}
	}

	out, code := c.nodes[0].Try(command...)
	if code != 0 {
		c.t.Errorf("audit surplus exits with %d, want 0:\n%s", code, regexp.MustCompile(`(?m)^(ok|note): .*\n`).ReplaceAllString(out, ""))
	}
	expect.Lacks(c.t, "audit surplus", out, "not compared")
}

// crash matches what Go prints when a process crashes, and what the server logs for a request that has panicked.
var crash = regexp.MustCompile(`(?m)^.*(panic|fatal error).*$`)

// checkLogs looks for crashes. Package site looks for alarms of the sweeper.
func (c *cluster) checkLogs() {
	for _, n := range c.nodes {
		logs := n.Log.String()
		if c.hasSigners() {
			logs += n.Signer.Log.String()
		}
		if line := crash.FindString(logs); line != "" {
			c.t.Errorf("the log of %s has a crash: %.2000s", n, line)
		}
	}
}

// findings returns what status says on any node, except what is expected.
func (c *cluster) findings() (all error) {
	for _, n := range c.nodes {
		status, err := n.status()
		all = errors.Join(all, err)

		for _, f := range status.Findings {
			if !c.isExpected(f) {
				all = errors.Join(all, fmt.Errorf("status of %s: %s", n, strings.Join([]string{f.Check, f.Text, f.Remedy}, ": ")))
			}
		}
	}
	return all
}

// isExpected reports whether a finding truly recalls a fault of the run, or concerns the test's machine.
func (c *cluster) isExpected(f api.Finding) bool {
	switch f.Check {
	case "recovery-losses", "clock-unsynchronized":
		return true
	case "names-unrestricted", "admin-token", "so-pin-left": // the clients need all that
		return true
	case "signer-not-separate":
		return !c.hasSigners()
	case "clock-jumped", "clock-ran-ahead":
		return c.report.byKind[clockJump] > 0
	case "key-drift": // a ceremony was killed after it had generated a key, and before that was recorded
		return strings.Contains(f.Text, "unknown object") && c.report.events[repeatedRotation] > 0
	}
	return false
}
