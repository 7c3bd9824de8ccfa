package admin_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/test/fake/stub"
	"chancery/test/kit/expect"
)

// anotherApprovals returns the approval service of another node of the room.
func (r *room) anotherApprovals(change func(*admin.Config)) *admin.Approvals {
	cfg := admin.Config{
		Ledger: otherNode{r.ledger}, Storage: r.db.Users(), UserLists: admin.History{Base: r.userList}, Log: slog.New(slog.DiscardHandler),
		Now:     func() time.Time { return time.Unix(r.now.Load(), 0) },
		Actions: map[string]admin.Action{testAction: {Acts: checkTestAction, Execute: r.execute}},
	}
	change(&cfg)
	return must(admin.NewApprovals(cfg))
}

// approveFully has two officers approve.
func (r *room) approveFully(a *admin.Approval) {
	r.t.Helper()
	if err := errors.Join(r.approve(0, a.ID, a.Proposal), r.approve(1, a.ID, a.Proposal)); err != nil {
		r.t.Fatal(err)
	}
}

func TestANodeLeavesAloneWhatItDoesNotKnow(t *testing.T) {
	unreadable := func([]byte) error { return errors.New("unknown member") }
	for name, actions := range map[string]map[string]admin.Action{
		"the action":  nil,
		"a parameter": {testAction: {Read: unreadable}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRoom(t, 2, "ada", "bob")
			a := r.propose("k1")
			newer := r.approvals

			r.approvals = r.anotherApprovals(func(cfg *admin.Config) { cfg.Actions = actions })
			r.approveFully(a)
			shown := must(r.approvals.Show(t.Context(), a.ID))
			expect.Equal(t, "the state after all votes", shown.State, admin.Pending)
			expect.Contains(t, "what it waits for", shown.WaitsFor.String(), "this node does not know the request")

			r.approvals = newer
			r.run()
			r.wait(a.ID, admin.Done)
		})
	}
}

func TestOlderNodesStopRequestsAndApprovals(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	a := r.propose("k1")

	older := 1
	r.approvals = r.anotherApprovals(func(cfg *admin.Config) {
		cfg.Nodes = stub.Nodes(func(context.Context) (int, error) { return older, nil })
	})

	const refused = "an older version of Chancery runs on 1 of the nodes"
	_, err := r.approvals.Propose(t.Context(), admin.Ask{Action: testAction, Parameters: []byte(`{"name": "k2"}`)})
	expect.Error(t, "a new request", err, refused)
	expect.Error(t, "an approval", r.approve(0, a.ID, a.Proposal), refused)
	expect.Equal(t, "the recorded votes", r.leaves(audit.OpVote), 0)

	older = 0
	r.approveFully(a)
	r.run()
	r.wait(a.ID, admin.Done)
}

// abandonedRequest returns an approved request that its node does not carry out, and gives the room the approval service of another node.
func (r *room) abandonedRequest(stopped *bool) *admin.Approval {
	a := r.propose("k1")
	r.approveFully(a)

	r.approvals = r.anotherApprovals(func(cfg *admin.Config) {
		cfg.HoldStoppedNode = func(context.Context, string) (func(), bool, error) { return func() {}, *stopped, nil }
	})
	return a
}

func TestCancelEndsTheApprovedRequestOfAStoppedNode(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	stopped := false
	a := r.abandonedRequest(&stopped)

	_, err := r.approvals.Cancel(t.Context(), a.ID, "")
	expect.Error(t, "cancelling while the node runs", err, "no longer pending")

	stopped = true
	expect.Equal(t, "the state after cancelling", must(r.approvals.Cancel(t.Context(), a.ID, "")).State, admin.Failed)
	r.verify()
}

func TestANodeThatReturnsDoesNotCarryOutWhatWasCancelled(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	returning := r.approvals
	stopped := true
	cancelled := r.abandonedRequest(&stopped)
	must(r.approvals.Cancel(t.Context(), cancelled.ID, ""))

	// Grants are carried out in their order.
	r.approvals = returning
	next := r.propose("k2")
	r.approveFully(next)
	r.run()
	r.wait(next.ID, admin.Done)
	expect.Equal(t, "the executions", r.ran.Load(), 1)
}

func TestSweepEndsTheApprovedRequestOfAStoppedNode(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	stopped := true
	a := r.abandonedRequest(&stopped)

	r.now.Add(int64(time.Hour.Seconds()))
	r.run()
	expect.Contains(t, "the reason", r.wait(a.ID, admin.Failed).Reason, "interrupted")
	expect.Equal(t, "the executions", r.ran.Load(), 0)
}
