package admin_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/test/fake/stub"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// These tests take a request from its proposal to its result, on a new node for each fault. The caller or the log must name the fault.

// withEveryHook makes each optional function of the configuration one that can fail.
func withEveryHook(cfg *admin.Config, action *admin.Action) {
	cfg.SignerTerms = webLimits{}
	cfg.Nodes = stub.Nodes(func(context.Context) (int, error) { return answer("OlderNodes", 0) })
	cfg.RequesterWithdrawn = func(context.Context, quorum.Proposal) (bool, error) { return answer("RequesterWithdrawn", false) }
	cfg.UserListChanged = func(context.Context, admin.History) error { return inject.Point("UserListChanged") }
	cfg.HoldStoppedNode = func(context.Context, string) (func(), bool, error) {
		stopped, err := answer("HoldStoppedNode", true)
		return func() {}, stopped, err
	}

	action.MayAsk = func(string, []byte) error { return inject.Point("MayAsk") }
	action.Overtaken = func(context.Context, uint64, []byte) error { return inject.Point("Overtaken") }
	action.Terms = func(context.Context, []byte) (approvalterms.Terms, error) {
		return answer("terms", approvalterms.Terms{})
	}
}

// advisory lists the checks whose failure only delays a request, or leaves a hint out.
var advisory = []string{"(*Approvals).waitsFor", "Action.obsolete", "terms in (*Approvals).Show"}

func eachFaultOfNode(t *testing.T, story func(*node) error) {
	synctest.Test(t, func(t *testing.T) {
		err := inject.EachFault(t, "the request", func() error {
			n := newNode(t, withEveryHook)
			err := story(n)
			return errors.Join(err, n.warnings())
		}, advisory...)
		expect.ErrorIs(t, "the request", err, nil)
	})
}

// finish runs the node, after which the request must be in a state.
func (n *node) finish(a *admin.Approval, want admin.State) error {
	n.work()
	if got := n.db.record(a.ID).State; got != want {
		return fmt.Errorf("the request is %s, want %s", got, want)
	}
	return nil
}

func TestRequestWithTermsReportsEachFault(t *testing.T) {
	eachFaultOfNode(t, func(n *node) error {
		a, err := n.Propose(n.t.Context(), newKey)
		if err != nil {
			return err
		}

		if err := n.cast(2, a, quorum.Reject, "too early"); err != nil {
			return err
		}
		if err := n.approveAll(a); err != nil {
			return err
		}

		return n.finish(a, admin.Done)
	})
}

func TestChangeOfUsersReportsEachFault(t *testing.T) {
	eachFaultOfNode(t, func(n *node) error {
		n.cfg.SignerTerms = nil
		n.restart()

		a, err := n.approved(n.changeOfUsers(func(next *quorum.UserList) { next.Quorum = 3 }))
		if err != nil {
			return err
		}
		return n.finish(a, admin.Done)
	})
}

func TestEndOfAnInterruptedRequestReportsEachFault(t *testing.T) {
	for _, grantedBy := range []string{"this", "other"} {
		eachFaultOfNode(t, func(n *node) error {
			a, err := n.approved(newKey)
			if err != nil {
				return err
			}

			n.db.record(a.ID).Node = grantedBy
			time.Sleep(time.Hour)
			n.restart()
			return n.finish(a, admin.Failed)
		})
	}
}

func TestExpiryReportsEachFault(t *testing.T) {
	eachFaultOfNode(t, func(n *node) error {
		a, err := n.Propose(n.t.Context(), newKey)
		if err != nil {
			return err
		}

		time.Sleep(quorum.DefaultLifetime)
		return n.finish(a, admin.Expired)
	})
}

func TestShowOfAnObsoleteRequestReportsEachFault(t *testing.T) {
	n := newNode(t, func(_ *admin.Config, action *admin.Action) {
		action.Recheck = func(context.Context, []byte) error { return errors.New("the key exists") }
	})
	id := must(n.Propose(t.Context(), newKey)).ID

	err := inject.EachFault(t, "Show", func() error { return errorOf(n.Show(t.Context(), id)) })
	expect.ErrorIs(t, "Show", err, nil)
}

func TestResolutionsReportEachFaultAndSpanPages(t *testing.T) {
	const page = 500
	n := newNode(t, func(cfg *admin.Config, _ *admin.Action) { cfg.SignerTerms = webLimits{} })
	resolution := *n.db.record(must(n.approved(newKey)).ID)

	n.db.records = nil
	for i := range uint64(page) {
		n.db.records = append(n.db.records, admin.Record{Proposal: resolution.Proposal, Parameters: newKey.Parameters, GrantLeaf: 1 + i})
	}
	resolution.GrantLeaf = page + 1
	n.db.records = append(n.db.records, resolution)

	var all []quorum.Resolution
	err := inject.EachFault(t, "All", func() (err error) {
		all, err = (&admin.Resolutions{Storage: n.db}).All(t.Context(), n.db.history)
		return err
	})
	expect.ErrorIs(t, "All", err, nil)

	votes := quorum.SignedApproval{Proposal: resolution.Proposal, Votes: n.db.votes[resolution.Hash], UserList: n.userList}
	expect.Equal(t, "the resolutions", all, []quorum.Resolution{{SignedApproval: votes, Parameters: resolution.Parameters}})
}
