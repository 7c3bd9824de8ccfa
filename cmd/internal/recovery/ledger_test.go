package recovery

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
)

func TestRecoveryLetsARolledBackNodeStart(t *testing.T) {
	n := newNode(t)
	n.loseEntries(3)
	expect.ErrorIs(t, "starting on the older database", n.start(), audit.ErrTampered)

	plan := must(n.planLedger(LossMustBeProven))
	expect.Equal(t, "LossProven", plan.Ledger.LossProven, true)
	expect.Equal(t, "the first abandoned entry", plan.Ledger.Common, plan.Ledger.Size)
	expect.ErrorIs(t, "starting after the plan", n.start(), audit.ErrTampered)

	approval := n.approve(plan.Request)
	result := must(n.applyLedger(approval))
	expect.Equal(t, "LastEntry", result.LastEntry, plan.Ledger.Size-1)
	expect.Equal(t, "AlreadyApplied", result.AlreadyApplied, false)
	check(t, n.start())

	expect.Equal(t, "AlreadyApplied the second time", must(n.applyLedger(approval)).AlreadyApplied, true)
}

func TestApprovalDoesNotServeASecondLoss(t *testing.T) {
	n := newNode(t)
	n.loseEntries(3)
	approval := n.approve(must(n.planLedger(LossMustBeProven)).Request)
	must(n.applyLedger(approval))

	copied := n.copyDatabase()
	must(setAsideSQLite(n.database))
	_, err := n.openSite(copied).Apply(t.Context(), approval, Files{})
	expectExit(t, "Apply without a database", err, exit.Auth, "a new loss needs a new request")

	check(t, os.Rename(copied, n.database))
	n.loseEntries(3)
	_, err = n.applyLedger(approval)
	expectExit(t, "ApplyLedger on an older database", err, exit.Auth, "a new loss needs a new request")
}

func TestRecoveryWithoutAProvenLoss(t *testing.T) {
	n := newNode(t)
	_, err := n.planLedger(LossMustBeProven)
	expectExit(t, "PlanLedger", err, exit.Failure, "nothing is lost")

	warns := func(loss LossEvidence) bool {
		return slices.Contains(must(n.planLedger(loss)).Ledger.NotBack, unknownLoss)
	}
	expect.Equal(t, "a warning for an assumed loss", warns(LossAssumed), true)
	expect.Equal(t, "a warning for a backup that was kept current", warns(lossAfterBackup), false)
}

func TestApprovalIsCheckedBeforeAnyChange(t *testing.T) {
	n := newNode(t)
	n.loseEntries(3)
	request := must(n.planLedger(LossMustBeProven)).Request
	journal := must(os.ReadFile(n.cfg.Ledger.Journal))

	for what, c := range map[string]struct {
		change func(*Approval)
		code   int
		reason string
	}{
		"too few votes": {func(a *Approval) {
			a.SignedApproval.Votes = a.SignedApproval.Votes[:1]
		}, exit.Auth, "signed approval request.json"},
		"other officers":  {func(a *Approval) { *a = newOfficers().approve(request) }, exit.Auth, "signed approval request.json"},
		"a moved vote":    {func(a *Approval) { a.SignedApproval.Votes[1].Leaf = 7 }, exit.Auth, "vote 7 is at position 1"},
		"other lost data": {func(a *Approval) { a.Lost = append(a.Lost, ' ') }, exit.Verify, "signed approval request.json"},
		"a replacement":   {func(a *Approval) { a.Replacement = &requests.SignedApprovalFile{} }, exit.Usage, "with chancery recover"},
		"another reason": {
			func(a *Approval) { a.Parameters = bytes.Replace(a.Parameters, []byte("a test"), []byte("a fire"), 1) },
			exit.Auth, "with other parameters",
		},
	} {
		approval := n.approve(request)
		c.change(&approval)

		_, err := n.applyLedger(approval)
		expectExit(t, "an approval with "+what, err, c.code, c.reason)
		expect.Equal(t, "the journal after "+what, must(os.ReadFile(n.cfg.Ledger.Journal)), journal)
	}
}

func TestApprovalIsForOneStateOfTheDatabase(t *testing.T) {
	n := newNode(t)
	approval := n.approve(must(n.planLedger(LossAssumed)).Request)
	n.appendEntries(1)

	_, err := n.applyLedger(approval)
	expectExit(t, "ApplyLedger", err, exit.Auth, "the database has changed")
}

func TestApprovalDoesNotCoverASecondLoss(t *testing.T) {
	n := newNode(t)
	n.loseEntries(3)
	older := n.copyDatabase()
	approval := n.approve(must(n.planLedger(LossMustBeProven)).Request)
	must(n.applyLedger(approval))

	must(setAsideSQLite(n.database))
	check(t, os.Rename(older, n.database))
	_, err := n.applyLedger(approval)
	expectExit(t, "ApplyLedger", err, exit.Auth, "already used")
}

func TestOnlyACutListMayOmitLines(t *testing.T) {
	lines := slices.Repeat([]string{strings.Repeat("x", 1000)}, 20)
	cut := shortened(lines)
	expect.Equal(t, "the last line", cut[len(cut)-1], "and 8 "+moreLines)

	expect.Equal(t, "what a cut list omits", len(notIn(cut, []string{"y"})), 0)
	expect.Equal(t, "what a whole list omits", notIn(lines, []string{lines[0], "y"}), []string{"y"})
}

// A reverted node may have outgrown the checkpoint that proves its rollback.
func TestOfficersAreToldOfAProvenRollback(t *testing.T) {
	for _, size := range []uint64{4, 16} {
		n := newNode(t)
		n.appendEntries(8)
		earlier := n.approve(must(n.planLedger(LossAssumed)).Request)
		n.proveRollback(size)

		_, err := n.applyLedger(earlier)
		expectExit(t, "an approval from before the proof", err, exit.Auth, "Ask them again")

		plan := must(n.planLedger(LossMustBeProven))
		expect.Contains(t, "the losses", plan.Ledger.NotBack[0], "WARNING: the CA signed a checkpoint")

		result := must(n.applyLedger(n.approve(plan.Request)))
		expect.Equal(t, "the first loss in the result", result.NotBack[0], plan.Ledger.NotBack[0])
		_, err = os.Stat(server.RollbackProof(n.cfg))
		expect.ErrorIs(t, "the proof after the recovery", err, os.ErrNotExist)
	}
}

// The new history passes through the same sizes as the history that the earlier recovery has abandoned.
func TestEarlierRecoveryDoesNotExcuseAProvenRollback(t *testing.T) {
	n := newNode(t)
	n.loseEntries(40)
	earlier := n.approve(must(n.planLedger(LossMustBeProven)).Request)
	must(n.applyLedger(earlier))
	n.proveRollback(32)

	_, err := n.applyLedger(earlier)
	expectExit(t, "the earlier approval", err, exit.Auth, "a new loss needs a new request")

	plan := must(n.planLedger(LossMustBeProven))
	expect.Contains(t, "the losses", plan.Ledger.NotBack[0], "WARNING: the CA signed a checkpoint")
	expect.Equal(t, "entries were lost", must(n.applyLedger(n.approve(plan.Request))).EntriesLost, true)
}
