package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/api"
	"chancery/cmd/features"
	"chancery/feature/recoverypolicy"
	"chancery/ops/replay"
	"chancery/ops/requests"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// lives asks every kind of thing the same questions, on two nodes, so that a new kind cannot forget one.
type lives struct {
	*past
	things  []thing
	archive *archiving
}

// historyLeaves moves all that has happened so far to the archive, so the questions that follow are asked across it.
func (l *lives) historyLeaves() {
	l.archive.archiveAll(l.archive.app())
}

// isComplete fails for a kind that outlasts the database, or a kind of policy, that no thing stands for.
func (l *lives) isComplete() {
	var kinds []string
	for _, k := range replay.NewTable(features.All()).Kinds() {
		if k.Recovery == recoverypolicy.Returns || k.Restore == recoverypolicy.Returns {
			kinds = append(kinds, k.What)
		}
	}

	for kind := range requests.PolicyKinds(features.All()).Checks() {
		kinds = append(kinds, kind)
	}

	for _, kind := range kinds {
		if !slices.ContainsFunc(l.things, func(one thing) bool { return slices.Contains(one.covers, kind) }) {
			l.T.Errorf("no thing covers %q: add one to resources_test.go", kind)
		}
	}
}

// expect waits until an instance works or does not, on a node.
func (l *lives) expect(when string, on *site.KMS, one thing, name string, works bool) {
	l.T.Helper()

	err := errors.New("it was not asked")
	defer func() {
		if (err == nil) != works {
			l.T.Logf("%s %s: %v", one.kind, name, err)
		}
	}()

	await.Until(l.T, when+", "+one.kind+" "+name+map[bool]string{true: " works", false: " is stopped"}[works], func() bool {
		err = one.works(on, name)
		return (err == nil) == works
	})
}

// onlyGoneIsStopped expects that on every node.
func (l *lives) onlyGoneIsStopped(when string) {
	l.T.Helper()
	for _, on := range l.nodes {
		for _, one := range l.things {
			l.expect(when, on, one, "kept", true)
			l.expect(when, on, one, "gone", false)
		}
	}
}

// finding returns the remedy of a finding ("check subject") of chancery status.
func (l *lives) finding(kind, want string) (remedy string) {
	l.T.Helper()
	out, _ := l.Try("status", "--json")
	var status api.Status
	l.Check(json.Unmarshal([]byte(site.LastObject(out)), &status))
	at := slices.IndexFunc(status.Findings, func(f api.Finding) bool { return f.Check+" "+f.Subject == want })
	if at < 0 {
		l.T.Fatalf("%s: no finding %q in %s", kind, want, out)
	}
	return status.Findings[at].Remedy
}

func (l *lives) setClocks(ahead time.Duration) {
	for _, n := range l.nodes {
		n.MayAlarm = `-gone\" ended at` // a CA whose key is disabled renews no CRL, and the sweeper says so after 30 seconds
		n.SetClock(time.Now().Add(ahead))
	}
}

func (l *lives) noRequestWaits() bool {
	return !strings.Contains(l.Command(0, "approve", "list"), "pending")
}

func (l *lives) doomedRequestsAreRefused() {
	for _, one := range l.things {
		if one.doomed == nil {
			continue
		}
		if out, code := l.Try(one.doomed...); code == 0 || code == 5 || strings.Contains(out, "--help") || !l.noRequestWaits() {
			l.T.Errorf("%s: %s: exit code %d\n%s", one.kind, one.doomed, code, out)
		}
	}
}

func (l *lives) allAreExported() {
	out := filepath.Join(l.T.TempDir(), "all")
	l.Command(0, "export", "--all", "--config", l.OverlayFile, "--out", out)
	for _, one := range l.things {
		text, err := os.ReadFile(filepath.Join(out, one.exported))
		if name := cmp.Or(one.id["gone"], "gone"); err != nil || !strings.Contains(one.exported+string(text), name) {
			l.T.Errorf("%s: %s does not name %s: %v", one.kind, one.exported, name, err)
		}
	}
}

func (l *lives) fleetingThingsAreMadeAgain() {
	for _, one := range l.things {
		if !one.fleeting {
			continue
		}
		l.expect("after a recovery", l.KMS, one, "kept", false)
		one.create("kept")
	}
}

// theClockJumps has everything used while the clock is a year ahead. Whether that works does not matter.
func (l *lives) theClockJumps() {
	l.setClocks(350 * day)
	await.Until(l.T, "the server has a certificate for that time", func() bool { return try(l.KMS, "whoami") == nil })
	for _, one := range l.things {
		_ = one.works(l.KMS, "kept")
	}
	l.setClocks(0)
	l.onlyGoneIsStopped("after a jump of the clock")
}

func (l *lives) endsAreAnnouncedAndCured() {
	travel := func(ahead time.Duration) {
		for _, n := range l.nodes {
			n.Stop()
		}
		l.setClocks(ahead)
		l.Start()
		l.nodes = l.nodes[:1]
	}

	travel(340 * day)
	for _, one := range l.things {
		if one.ends != never && one.ends != byDesign {
			remedy := strings.Fields(l.finding(one.kind, one.ends))
			if one.renew != nil {
				one.renew()
				continue
			}
			l.Approve(remedy[slices.Index(remedy, "sign")+1])
		}
	}

	travel(420 * day)
	l.historyLeaves()
	for _, one := range l.things {
		if one.ends != byDesign {
			l.expect("after 420 days", l.KMS, one, "kept", true)
		}
	}
}

// Threat (SSH): A revocation is removed from the database. Defence: the list is made from the audit log's entries, and is withheld once
// the audit log fails its check. See also TestSSH_NobodyGetsAnothersName.
func TestTheLifeOfEveryThing(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := pgcluster.New(t)
	l := &lives{past: newPast(t, c.Database(), 2, fmt.Sprintf(archiveSettings, t.TempDir()))}
	l.archive = &archiving{KMS: l.KMS}
	l.things = slices.Concat(l.keyThings(), l.policyThings(), l.accessThings(), l.programThings(), l.deviceThings(), l.sshThings(),
		[]thing{l.subordinateThing(), l.objectThing(), l.loginThing()})
	l.isComplete()
	for _, one := range l.things {
		one.create("kept")
		one.create("gone")
	}
	l.manifest()
	for _, one := range l.things {
		l.expect("at first", l.KMS, one, "gone", true)
	}
	l.doomedRequestsAreRefused() // 1
	l.historyLeaves()            // 8
	l.allAreExported()           // 7

	backup := filepath.Join(t.TempDir(), "backup")
	c.Dump(l.DatabaseURL, backup)
	for _, one := range l.things { // 3
		one.stop()
		if one.missed != unmissed {
			l.finding(one.kind, one.missed)
		}
	}
	l.historyLeaves()
	l.onlyGoneIsStopped("once stopped")

	for _, when := range []string{"after a recovery", "after a second recovery from the same copy"} { // 4: the database is put back
		for _, n := range l.nodes {
			n.Stop()
			n.UseMovableClock()
		}
		c.Restore(l.DatabaseURL, backup)
		l.recover()
		l.fleetingThingsAreMadeAgain()
		l.onlyGoneIsStopped(when)
	}
	manifest := l.manifest()

	l.theClockJumps() // 5
	l.Command(0, "hsm", "admit", "beta", "--reason", "it is fine")
	l.endsAreAnnouncedAndCured() // 2

	for _, one := range l.things { // 4: only the backup token is left
		if !one.restored {
			if gone := replay.NewTable(features.All()).GoneInRestore(); !slices.Contains(gone, one.covers[0]) {
				t.Errorf("%s: a restore does not say that it is lost: %q", one.kind, gone)
			}
			continue
		}

		l.checks = append(l.checks, func(on *site.KMS) {
			l.expect("after a restore", on, one, "kept", true)
			l.expect("after a restore", on, one, "gone", false)
		})
	}
	l.checks = append(l.checks, l.subordinatesStayRevocable)
	l.restore("--manifest", manifest)
}

// subordinatesStayRevocable revokes a CA whose certificates only the previous ledger recorded.
func (l *lives) subordinatesStayRevocable(on *site.KMS) {
	id := on.Asked("ca", "revoke", "mesh-kept", "--cause", "keyCompromise")
	for _, officer := range []string{"officer-1", "officer-2"} {
		on.Command(0, "approve", "sign", id, "--officer", officer, "--officer-key", filepath.Join(l.Dir, "officers", officer+".pem"))
	}
	var revoked api.Subordinate
	l.Check(json.Unmarshal([]byte(site.LastObject(on.Command(0, "ca", "show", "mesh-kept", "--json"))), &revoked))
	await.Until(l.T, "the CA is on the CRL", func() bool { return on.OnCRL("root", revoked.Serial) })
}
