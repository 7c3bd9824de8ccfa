package admin_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/test/fake/stub"
	"chancery/test/kit/expect"
)

const interrupted = "interrupted by the end of the server"

func TestRequestOfAStoppedNodeFailsAfterFifteenMinutes(t *testing.T) {
	for age, want := range map[time.Duration]admin.State{15*time.Minute - 1: admin.Approved, 15 * time.Minute: admin.Failed} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, withEveryHook)
			a := must(n.approved(newKey))
			n.db.record(a.ID).Node = "other"
			n.restart()

			time.Sleep(age)
			n.work()
			n.expectState(a, want, "")
		})
	}
}

func TestGrantWhoseCommitIsUncertainIsNotCarriedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		n.db.commitErr = errors.New("the connection was lost")
		a, err := n.approved(newKey)
		expect.ErrorIs(t, "the last vote", err, n.db.commitErr)

		n.work()
		n.expectState(a, admin.Failed, interrupted)
	})
}

func TestApprovedRequestWaitsWhileAnOlderNodeRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var older int
		obstacle := errors.New("a PIN is missing")
		n := newNode(t, func(cfg *admin.Config, action *admin.Action) {
			cfg.Nodes = stub.Nodes(func(context.Context) (int, error) { return older, nil })
			action.Obstacle = func(context.Context, admin.Effort, []byte) error { return obstacle }
		})
		a := must(n.approved(newKey))

		obstacle = nil
		older = 1
		n.work()
		n.expectState(a, admin.Pending, "")
		expect.Contains(t, "what it waits for", must(n.Show(t.Context(), a.ID)).WaitsFor.String(), "an older version of Chancery")

		older = 0
		n.work()
		n.expectState(a, admin.Done, "")
	})
}

func TestSweepChecksNewPINsAfterTheQueuedGrants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var events []string
		var obstacle error
		n := newNode(t, func(_ *admin.Config, action *admin.Action) {
			action.Execute = func(context.Context, *admin.Grant, []byte) (any, error) {
				events = append(events, "execute")
				return nil, nil
			}
			action.Obstacle = func(_ context.Context, effort admin.Effort, _ []byte) error {
				if effort == admin.Probe && obstacle != nil {
					events = append(events, "probe")
					obstacle = nil
				}
				return obstacle
			}
		})
		must(n.Propose(t.Context(), newKey))
		must(n.approved(newKey))

		obstacle = admin.ErrUnchecked
		n.work()
		expect.Equal(t, "the events", events, []string{"execute", "probe"})
	})
}

func TestResultIsKeptUpTo16KiB(t *testing.T) {
	longest := strings.Repeat("a", 16<<10-len(`""`))
	const note = `{"note":"the result is too long to be kept"}`

	for result, want := range map[string]string{longest: `"` + longest + `"`, longest + "a": note} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, func(_ *admin.Config, action *admin.Action) {
				action.Execute = func(context.Context, *admin.Grant, []byte) (any, error) { return result, nil }
			})
			a := must(n.approved(newKey))

			n.work()
			expect.Equal(t, "the result", string(n.db.record(a.ID).Result), want)
		})
	}
}

func TestRequestFailsIfAnotherHasTakenTheVersionOfItsSigningLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		taken := signlimit.Entries{"profile web": {Version: 1, Allowances: []signlimit.Allowance{{PerHour: 1}}}}
		n := newNode(t, func(cfg *admin.Config, _ *admin.Action) { cfg.SignerTerms = webLimits{inForce: taken} })
		a := must(n.approved(newKey))

		n.work()
		n.expectState(a, admin.Failed, "the signing limits that it needs have changed")
	})
}

func TestRequestThatExpiresWhileTheNodeCatchesUpIsNotGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lag time.Duration
		n := newNode(t, func(cfg *admin.Config, _ *admin.Action) {
			cfg.SignerTerms = webLimits{}
			cfg.AwaitOtherNodes = func(context.Context) { time.Sleep(lag) }
		})
		a := must(n.Propose(t.Context(), newKey))

		lag = quorum.DefaultLifetime
		expect.Equal(t, "the error of the last vote", n.approveAll(a), nil)
		n.expectState(a, admin.Expired, "")
	})
}

func TestNodeCatchesUpBeforeARequestAndOnceForAResultOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waits int
		n := newNode(t, func(cfg *admin.Config, _ *admin.Action) { cfg.AwaitOtherNodes = func(context.Context) { waits++ } })
		a := must(n.approved(newKey))
		n.work()
		must(n.Show(t.Context(), a.ID))
		expect.Equal(t, "the waits for a request of this node", waits, 1)

		n.db.record(a.ID).Node = "other"
		for range 2 {
			must(n.Show(t.Context(), a.ID))
			expect.Equal(t, "the waits after a result of another node", waits, 2)
		}
	})
}

func TestRequesterSeesWhatHappenedToTheNewRequest(t *testing.T) {
	var n *node
	n = newNode(t, func(cfg *admin.Config, _ *admin.Action) {
		cfg.Proposed = func(ctx context.Context, id string) { must(n.Cancel(ctx, id, "not today")) }
	})
	expect.Equal(t, "the state", must(n.Propose(t.Context(), newKey)).State, admin.Cancelled)
}

func TestChangeOfUsersCancelsOtherRequestsBeforeItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		other := must(n.Propose(t.Context(), newKey))
		change := must(n.approved(n.changeOfUsers(func(next *quorum.UserList) { next.Quorum = 3 })))

		n.work()
		n.expectState(other, admin.Cancelled, "the users or approval rules changed")
		expect.Equal(t, "the entry that ends the change", n.db.record(change.ID).EndLeaf, n.db.record(other.ID).EndLeaf+1)
	})
}

// plant stores a request that the server would not have accepted.
func (n *node) plant(ask admin.Ask, acts []string) *admin.Approval {
	p := n.terms(n.db.ID()).Draft(ask.Action, acts, ask.Parameters, quorum.AdminToken, time.Now(), 0)
	raw := must(p.Encode())

	record := admin.Record{Hash: quorum.ProposalHash(raw), Proposal: raw, Parameters: ask.Parameters, State: admin.Pending}
	n.db.records = append(n.db.records, record)
	return must(n.Show(n.t.Context(), quorum.ProposalID(record.Hash)))
}

func TestPlantedChangeOfUsersFailsDespiteItsVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		unanimous := n.changeOfUsers(func(next *quorum.UserList) { next.Quorum = 3 })
		unchanged := n.changeOfUsers(func(*quorum.UserList) {})
		stranger := newCollege(2, "eve", "fay").userList
		ofStranger := admin.Ask{Action: quorum.ChangeUserList, Parameters: must(admin.ChangeParameters(stranger, stranger.Successor()))}

		withOtherActs := n.plant(unanimous, must(admin.UserListActs(unchanged.Parameters)))
		fromOtherList := n.plant(ofStranger, must(admin.UserListActs(ofStranger.Parameters)))
		expect.ErrorIs(t, "the votes", errors.Join(n.approveAll(withOtherActs), n.approveAll(fromOtherList)), nil)

		n.work()
		n.expectState(withOtherActs, admin.Failed, `the officers did not sign "change-roster 1`)
		n.expectState(fromOtherList, admin.Failed, "the users or approval rules changed")
		expect.Equal(t, "the changes", len(n.db.history.Changes), 0)
	})
}

func TestUnreadableProposalInAListIsTampering(t *testing.T) {
	n := newNode(t, nil)
	n.db.records = []admin.Record{{Proposal: []byte("damaged"), State: admin.Pending}}
	expect.ErrorIs(t, "List", errorOf(n.List(t.Context(), admin.Pending)), audit.ErrTampered)
}

func TestReleaseOfANewerVersionGetsNoPermit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		a := must(n.approved(admin.Ask{Action: admin.SignRelease, Parameters: []byte(`{"name":"k"}`), Vouched: true}))

		n.work()
		expect.Error(t, "Permit", errorOf(n.Permit(t.Context(), a.ID)), "the parameters do not fit this action")
	})
}
