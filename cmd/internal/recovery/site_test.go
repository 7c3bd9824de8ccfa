package recovery

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"chancery/cmd/internal/recovery/inputs"
	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/ops/backup/sets"
	"chancery/test/kit/expect"
)

func (n *node) openSite(paths ...string) *Site {
	cfg := *n.cfg
	site := must(OpenSite(n.t.Context(), testEnv, &cfg, inputs.Search{Ledger: n.ledger, Paths: paths}, nil))
	n.t.Cleanup(func() { check(n.t, site.Close()) })
	return site
}

func TestRehearsalIgnoresTheNode(t *testing.T) {
	n := newNode(t)
	_, err := n.openSite().Rehearse(t.Context(), 0)
	expectExit(t, "a rehearsal without a backup", err, exit.Verify, "no backup was found")

	copied := n.copyDatabase()
	n.appendEntries(3)
	rehearsal := must(n.openSite(copied).Rehearse(t.Context(), 0))
	check(t, rehearsal.Failure)
	expect.Equal(t, "the entries", rehearsal.Ledger.Size, uint64(1))
	expect.Equal(t, "LossProven", rehearsal.Ledger.LossProven, false)
}

func TestSiteRefusesAnotherAuditLog(t *testing.T) {
	n := newNode(t)
	n.ledger = strings.Repeat("4f", 32)

	_, err := n.openSite().Plan(t.Context(), testOptions)
	expectExit(t, "Plan", err, exit.Verify, "another audit log")
}

func TestSiteWithoutHSMsIsNotRecovered(t *testing.T) {
	n := newNode(t)
	n.loseEntries(3)
	_, err := n.openSite().Plan(t.Context(), testOptions)
	expectExit(t, "Plan", err, exit.HSM, "none of the CA's HSMs answers")

	approval := n.approve(must(n.planLedger(LossMustBeProven)).Request)
	result, err := n.openSite().Apply(t.Context(), approval, Files{})
	expectExit(t, "Apply", err, exit.HSM, "Nothing was changed")
	expect.Equal(t, "the result", result, Result{})
}

func TestLongestDatabaseIsChosen(t *testing.T) {
	n := newNode(t)
	older := n.copyDatabase()
	n.appendEntries(2)
	newer := n.copyDatabase()
	must(setAsideSQLite(n.database))

	db := must(n.openSite(older, newer).chooseDatabase(t.Context(), 0))
	expect.Contains(t, "the database", db.from, newer)
}

func TestJournalsFromBeforeARecoveryAreNotUsed(t *testing.T) {
	n := newNode(t)
	site := n.openSite()
	check(t, os.Remove(n.cfg.Ledger.Journal))
	site.inputs.Journals = []inputs.Journals{{From: "the backup", Label: &sets.Label{Node: n.cfg.NodeID}}}

	expect.Equal(t, "used before a recovery", site.chooseJournals(&candidateDatabase{}).own != nil, true)
	expect.Equal(t, "used after a recovery", site.chooseJournals(&candidateDatabase{recoveries: []uint64{9}}).own != nil, false)
}

func TestRehearsalFailures(t *testing.T) {
	site := &Site{inputs: &inputs.Set{Backup: &inputs.Backup{Made: time.Now().Add(-2 * time.Hour)}}}
	responding := []token{{name: "far", serial: "1"}}
	check(t, site.evaluateRehearsal(&KeyProof{Passed: 3}, responding, 3*time.Hour))

	expectExit(t, "a failed key", site.evaluateRehearsal(&KeyProof{Failed: 1}, responding, 0), exit.Verify, "cannot restore 1")
	expectExit(t, "an old backup", site.evaluateRehearsal(nil, nil, time.Hour), exit.Verify, "not within --max-age")
	expectExit(t, "a foreign token", site.evaluateRehearsal(nil, responding, 0), exit.Verify, "far is not a backup HSM")
}

func TestWhichHSMsAreWorking(t *testing.T) {
	enrolled := []hsmstore.HSMRecord{{Name: "alpha", Serial: "1", Role: hsmstore.RoleAll}}
	isWorking := func(probed token) bool { return len(workingHSMs([]token{probed}, enrolled)) == 1 }

	expect.Equal(t, "the enrolled token", isWorking(token{name: "alpha", serial: "1"}), true)
	expect.Equal(t, "an unreachable token", isWorking(token{name: "alpha", err: errors.New("unreachable")}), false)
	expect.Equal(t, "another token", isWorking(token{name: "alpha", serial: "2"}), false)

	enrolled[0].Replication = hsmstore.ReplicateNative
	expect.Equal(t, "another device of a vendor's cluster", isWorking(token{name: "alpha", serial: "2"}), true)

	enrolled[0].Standing = hsmstore.StandingRemoved
	expect.Equal(t, "a removed token", isWorking(token{name: "alpha", serial: "1"}), false)
}
