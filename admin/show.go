package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Approval is a proposal with its votes and its outcome.
type Approval struct {
	Record
	ID     string
	Asked  quorum.Proposal // Record.Proposal, decoded
	Votes  []quorum.VoteRecord
	Quorum int // of its panel, or of the user list that the proposal was made under; 0 if it is not known
	Conditions
	// Earlier is the user list that decides it, if users were added since it was made. See [quorum.Tenure].
	Earlier *quorum.UserList
	// WaitsFor is what a pending proposal lacks on this node besides votes, if anything.
	WaitsFor phrase.Phrase
	// Obsolete is why a pending proposal can no longer work, or "". Only [Approvals.Show] sets it.
	Obsolete phrase.Phrase
	// Objections are the reasons of rejections, by officer. Only [Approvals.Show] sets them.
	Objections map[string]string
}

// Voters returns the users who decide the request, given the user list in force. It reports false if a change of users has cancelled the
// request.
func (a *Approval) Voters(inForce quorum.UserList) (quorum.UserList, bool) {
	if a.Earlier != nil {
		return a.Earlier.Deciding(a.Panel), true
	}
	return inForce.Deciding(a.Panel), a.Asked.UserList == inForce.Digest()
}

func (b *Approvals) approval(ctx context.Context, effort Effort, rec Record, votes []quorum.VoteRecord) (*Approval, error) {
	p, err := quorum.DecodeProposal(rec.Proposal)
	if err != nil {
		return nil, fmt.Errorf("%w: proposal %s: %v", audit.ErrTampered, quorum.ProposalID(rec.Hash), err)
	}

	f := b.verified()
	userList, _ := f.history.WithDigest(p.UserList)
	a := &Approval{
		Record: rec, ID: quorum.ProposalID(rec.Hash), Asked: p, Votes: votes, Quorum: userList.Quorum,
		WaitsFor:   b.waitsFor(ctx, effort, p, rec),
		Conditions: conditionsOf(p.Action, rec.Parameters),
	}
	if p.UserList != f.digest && f.tenure.Includes(p.UserList) {
		a.Earlier = &userList
	}
	if a.Panel != nil {
		a.Quorum = a.Panel.Need
	}
	return a, nil
}

// Show returns one proposal. Errors: *refusal.Error, and errors from the storage.
func (b *Approvals) Show(ctx context.Context, id string) (*Approval, error) {
	rec, err := b.readRecord(ctx, id)
	if err != nil {
		return nil, err
	}
	votes, err := b.cfg.Storage.Votes(ctx, rec.Hash)
	if err != nil {
		return nil, fmt.Errorf("reading votes: %w", err)
	}

	a, err := b.approval(ctx, LastResult, rec, votes)
	if err != nil {
		return nil, err
	}
	if a.Objections, err = b.objections(ctx, votes); err != nil {
		return nil, err
	}

	// A caller who sees "done" will use the result next, such as a new key. If another node carried the request out, this one
	// must first catch up with it.
	doneElsewhere := rec.State == Done && rec.Node != b.cfg.Ledger.Node()
	if doneElsewhere && rec.EndLeaf > b.awaited.Load() {
		b.cfg.AwaitOtherNodes(ctx)
		if ctx.Err() == nil {
			b.awaited.Store(rec.EndLeaf)
		}
	}

	if rec.State != Pending {
		return a, nil
	}

	why := b.cfg.Actions[a.Asked.Action].obsolete(ctx, rec)
	if why == nil {
		if err := b.checkTerms(ctx, a.Asked.Action, rec); errors.Is(err, errTermsChanged) {
			why = err
		}
	}
	if why == nil {
		return a, nil
	}

	// The request may have run in the meantime, and the check would then have objected to the request's own result.
	if rec, err = b.readRecord(ctx, id); err != nil {
		return nil, err
	}
	if rec.State == Pending {
		a.Obsolete = phrase.OfError(why).IfEqual(audit.Text(why.Error(), 1000))
	}

	return a, nil
}

// obsolete returns why a pending request can no longer work, or nil.
//
// The answer is only advice: it is one node's view at this moment, and a request without it can still fail. It blocks a request only if
// the policy that the request would replace has changed.
func (a Action) obsolete(ctx context.Context, rec Record) error {
	if a.Overtaken != nil {
		if err := a.Overtaken(ctx, rec.Leaf, rec.Parameters); errors.Is(err, ErrOvertaken) {
			return err
		}
	}
	if a.Recheck == nil || !a.reads(rec.Parameters) {
		return nil
	}
	return a.Recheck(ctx, rec.Parameters)
}

// MaxListed is the maximum number of proposals in a list.
const MaxListed = 200

// List returns the newest proposals in a state, or in all ("").
func (b *Approvals) List(ctx context.Context, state State) ([]*Approval, error) {
	if state != "" && !slices.Contains(States, state) {
		return nil, refusal.New(refusal.BadProposal, "state", "there is no such state; allowed: %v", States)
	}

	recs, err := b.cfg.Storage.Proposals(ctx, state, MaxListed)
	if err != nil {
		return nil, fmt.Errorf("listing proposals: %w", err)
	}

	out := make([]*Approval, len(recs))
	for i, rec := range recs {
		votes, err := b.cfg.Storage.Votes(ctx, rec.Hash)
		if err != nil {
			return nil, fmt.Errorf("reading votes: %w", err)
		}
		if out[i], err = b.approval(ctx, LastResult, rec, votes); err != nil {
			return nil, err
		}
	}

	return out, nil
}
