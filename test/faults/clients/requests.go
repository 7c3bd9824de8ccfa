package clients

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/kms"
	"chancery/test/faults/model"
)

// requestLifetime is short, in seconds, so that the requests of interrupted rounds do not pile up.
const requestLifetime = 180

// request asks the officers to raise the limit of the key "limited". One officer votes at several nodes at once, and must count
// once. The other's vote sometimes races with a cancellation.
func (c *Clients) request() (revisit func() error, err error) {
	raised := members{"kind": "signing", "name": "limited", "document": members{"total": c.total.Add(totalStep)}}
	asked, err := c.askForPolicies(raised)
	if err != nil {
		return nil, err
	}

	revisit = func() error {
		_, err := c.show(asked)
		return ignoring(err, http.StatusNotFound) // a recovery has lost it
	}
	first := race(func(int) error { return c.vote(asked, 0) })
	if err := errors.Join(first, revisit()); err != nil {
		return revisit, err
	}

	if rand.N(4) > 0 {
		if err := c.vote(asked, 1); err != nil {
			return revisit, err
		}
		return revisit, c.awaitDone(asked)
	}
	return revisit, race(func(contender int) error {
		if contender > 0 {
			return c.vote(asked, 1)
		}
		call := model.Call{Kind: "request: cancel", Object: "request " + asked.ID, Op: model.Show, Value: "cancelled", Volatile: true}
		return c.ask(call, c.asAdmin("/api/v1/approvals/"+asked.ID+"/cancel", members{}), nil)
	})
}

func (c *Clients) askForPolicies(changes ...members) (asked adminapi.Approval, err error) {
	proposal := members{"action": admin.ChangePolicy, "parameters": members{"changes": changes}, "lifetime": requestLifetime}
	err = c.ask(model.Call{Kind: "request: policy"}, c.asAdmin("/api/v1/approvals", proposal), &asked)
	return asked, err
}

func (c *Clients) vote(asked adminapi.Approval, officer int) error {
	key := c.ca.Officers[officer]
	signature := must(key.SignVote(quorum.Approve, asked.Proposal))
	vote := adminapi.VoteRequest{Officer: key.Name, Decision: quorum.Approve.String(), Signature: signature}
	call := model.Call{Kind: "request: vote", Object: "request " + asked.ID, Op: model.Vote, Value: key.Name}
	return c.ask(call, c.asAdmin("/api/v1/approvals/"+asked.ID+"/votes", vote), nil)
}

func (c *Clients) show(asked adminapi.Approval) (shown adminapi.Approval, err error) {
	call := model.Call{Kind: "request: show", Object: "request " + asked.ID, Op: model.Show, Volatile: true}
	err = c.do(call, func(n *node, call *model.Call) error {
		err := n.send(c.asAdmin("/api/v1/approvals/"+asked.ID, nil), &shown)
		call.Value = string(shown.State)
		return err
	})
	return shown, err
}

// ErrNeverEnds means that a request with all its votes was neither carried out nor given up.
var ErrNeverEnds = errors.New("an approved request does not end")

func (c *Clients) approve(asked adminapi.Approval) error {
	return errors.Join(c.vote(asked, 0), c.vote(asked, 1))
}

// awaitDone waits for the end of a request that has its votes.
func (c *Clients) awaitDone(asked adminapi.Approval) error {
	var shown adminapi.Approval
	err := persist(func() (err error) {
		shown, err = c.show(asked)
		waitsToRun := shown.State == admin.Pending && len(shown.Votes) == len(c.ca.Officers) // a recovery may have lost votes
		if waitsToRun || shown.State == admin.Approved {
			return fmt.Errorf("it is %s", shown.State)
		}
		return ignoring(err, http.StatusNotFound)
	})
	if err != nil {
		return fmt.Errorf("%w: %s, %s: %w", ErrNeverEnds, asked.ID, asked.Action, err)
	}

	if shown.State != admin.Done {
		return fmt.Errorf("request %s is %q, want done: %s", asked.ID, shown.State, shown.Reason)
	}
	return nil
}

// Rotate has the officers approve the rotation of a key, which is then in progress. If faults strike meanwhile, awaitDone may return
// any error but [ErrNeverEnds].
func (c *Clients) Rotate(key string) (awaitDone func() error, err error) {
	var asked adminapi.Approval
	rotate := c.asAdmin("/api/v1/keys/"+key+"/rotate", members{"lifetime": requestLifetime})
	if err := c.ask(model.Call{Kind: "request: rotation"}, rotate, &asked); err != nil {
		return nil, err
	}
	return func() error { return c.awaitDone(asked) }, c.approve(asked)
}

// CreateVersion has the officers approve a particular version of a key, and waits until it exists.
func (c *Clients) CreateVersion(key string, version int) error {
	var asked adminapi.Approval
	create := c.asAdmin("/api/v1/keys", members{
		"name": kms.VersionName(key, version), "purpose": Keys[key][0], "algorithm": Keys[key][1], "lifetime": requestLifetime,
	})
	if err := c.ask(model.Call{Kind: "request: rotation"}, create, &asked); err != nil {
		return err
	}
	if err := c.approve(asked); err != nil {
		return err
	}
	return c.awaitDone(asked)
}

func (c *Clients) liftLimits() error {
	asked, err := c.askForPolicies(
		members{"kind": "signing", "name": "limited", "document": members{}},
		members{"kind": "signing", "name": "hourly", "document": members{}})
	if err != nil {
		return err
	}
	if err := c.approve(asked); err != nil {
		return err
	}
	return c.awaitDone(asked)
}
