package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// settle closes or grants a pending proposal if its votes, its age or a change of the user list have decided it. Any node may call it at
// any time: each change of state is a compare-and-swap in the database, and losing that race is not an error.
func (b *Approvals) settle(ctx context.Context, rec Record) error {
	f, err := b.refresh(ctx)
	if err != nil {
		return err
	}
	p, err := quorum.DecodeProposal(rec.Proposal)
	if err != nil {
		return fmt.Errorf("%w: proposal %s: %v", audit.ErrTampered, quorum.ProposalID(rec.Hash), err)
	}
	votes, err := b.cfg.Storage.Votes(ctx, rec.Hash)
	if err != nil {
		return fmt.Errorf("reading votes: %w", err)
	}

	var rejected []string
	var approvals []quorum.VoteRecord
	for _, v := range votes {
		if v.Decision == quorum.Approve {
			approvals = append(approvals, v)
		} else {
			rejected = append(rejected, v.Officer)
		}
	}

	// Officers trust a request for who made it, and an account or its key is revoked when that trust has ended.
	requesterWithdrawn := false
	if b.cfg.RequesterWithdrawn != nil {
		if requesterWithdrawn, err = b.cfg.RequesterWithdrawn(ctx, p); err != nil {
			return err
		}
	}

	outdated := f.whyOutdated(p, rec.Parameters)

	// The reasons for ending a request come before the quorum: votes that are complete grant nothing once one of them holds.
	userList, _ := f.userListOf(p)
	voters := userList.Deciding(conditionsOf(p.Action, rec.Parameters).Panel)
	deciding, hasQuorum := voters.DecidingVotes(approvals)
	switch {
	case !b.cfg.Now().Before(p.Expires):
		err = b.endProposal(ctx, rec, Pending, Expired, nil, "")
	case outdated != "":
		err = b.endProposal(ctx, rec, Pending, Cancelled, nil, outdated)
	case requesterWithdrawn:
		err = b.endProposal(ctx, rec, Pending, Cancelled, nil, "the service account that made the request was revoked or stopped")
	case hasQuorum && !b.waitsFor(ctx, Probe, p, rec).IsZero():
		// With Probe, waitsFor may have logged in to HSMs to check their PINs, so that a wrong one does not waste the grant. The
		// request keeps its votes, and the sweep of every node tries again until the obstacle is gone.
	case hasQuorum:
		err = b.grantUnlessOutdated(ctx, f, rec, p, deciding)
		if errors.Is(err, errExpired) { // while the node checked its HSMs, or caught up with the others
			err = b.endProposal(ctx, rec, Pending, Expired, nil, "")
		}
	case !voters.CanStillApprove(p.Requester, rejected):
		err = b.endProposal(ctx, rec, Pending, Rejected, nil, "")
	}
	if errors.Is(err, audit.ErrConflict) {
		return nil
	}
	return err
}

// whyOutdated returns why a proposal has not outlasted the changes of the user list since it was made, or "". See [quorum.Tenure].
func (f inForce) whyOutdated(p quorum.Proposal, parameters []byte) string {
	switch {
	case p.UserList == f.digest:
		return ""
	case !f.tenure.Includes(p.UserList):
		return "the users or approval rules changed"
	case p.Action == quorum.ChangeUserList:
		return whyUnfit(f.history, parameters)
	}
	return ""
}

// whyUnfit returns why a change of the user list cannot be merged with the users who were added since, or "".
func whyUnfit(h History, parameters []byte) string {
	change, err := userListParameters(parameters)
	if err == nil {
		_, err = h.Successor(change)
	}
	if err == nil {
		return ""
	}
	return audit.Text("it conflicts with users who were added since: "+err.Error(), 500)
}

// waitsFor returns why this node would not carry out a pending proposal now, or "".
func (b *Approvals) waitsFor(ctx context.Context, effort Effort, p quorum.Proposal, rec Record) phrase.Phrase {
	if rec.State != Pending {
		return phrase.Phrase{}
	}

	err := b.obstacle(ctx, effort, p.Action, rec.Parameters)
	if err == nil {
		return phrase.Phrase{}
	}

	oneLine := audit.Text(strings.ReplaceAll(err.Error(), "\n", "; "), 1000)
	return phrase.OfError(err).IfEqual(oneLine)
}

func (b *Approvals) obstacle(ctx context.Context, effort Effort, name string, parameters []byte) error {
	action, known := b.cfg.Actions[name]
	if !known || !action.reads(parameters) {
		return errors.New("this node does not know the request, and leaves it to a node of the version that made it")
	}

	if err := CheckOneVersion(ctx, b.cfg.Nodes); err != nil {
		return err
	}

	if action.Obstacle == nil {
		return nil
	}
	return action.Obstacle(ctx, effort, parameters)
}

func (a Action) reads(parameters []byte) bool { return a.Read == nil || a.Read(parameters) == nil }

// grant turns a proposal that has its quorum into a grant, and queues it for [Approvals.Run]. If several callers race, on one node or
// on several, the database lets exactly one succeed.
func (b *Approvals) grant(ctx context.Context, f inForce, rec Record, p quorum.Proposal, votes []quorum.VoteRecord) error {
	now := b.cfg.Now()
	w, err := b.signedApprovalOf(f, rec, p, votes, now)
	if err != nil {
		return err
	}

	spend := SpendProposal{Proposal: rec.Hash, Grant: w.Grant(), Roster: f.userList.Version, Node: b.cfg.Ledger.Node(), At: now}
	for _, v := range votes {
		spend.Votes = append(spend.Votes, v.Leaf)
	}

	var fields audit.Fields
	fields.Hash(audit.TagGrant, spend.Grant)
	fields.Hash(audit.TagProposalHash, rec.Hash)
	fields.Bytes(audit.TagVotes, quorum.VoteIndexes(spend.Votes))
	if p.UserList != f.digest {
		fields.Hash(audit.TagEarlierRoster, p.UserList)
	}

	// The mark comes before the commit. Otherwise failInterrupted could find the approved row, and take it for a request that a crash left.
	b.countMade(rec.Hash, 1)

	// This commit spends the proposal: it changes the row from pending to approved. A conflict means that another caller has granted or
	// ended it, or that the user list has changed.
	_, err = b.cfg.Ledger.Append(ctx, audit.Event(audit.OpGrant, fields), spend)
	if err != nil {
		b.countMade(rec.Hash, -1) // if it was stored all the same, nothing carries it out, and failInterrupted must end it
	}
	if errors.Is(err, audit.ErrConflict) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("recording the grant: %w", err)
	}

	// The grant itself exists only in memory. After a crash from here on, the next start records the request as failed.
	rec.Grant = spend.Grant
	rec.State = Approved
	b.enqueue(job{rec: rec, p: p, grant: officersGrant(w, p.Acts, rec.Parameters, b.cfg.Storage)})
	return nil
}

var errExpired = errors.New("the request has expired")

// signedApprovalOf returns the signed approval that votes make at a time. The votes and the parameters were read from the database, which
// is not trusted to decide. So the parameters are checked against the digest that was signed, and every signature is verified again.
func (b *Approvals) signedApprovalOf(
	f inForce, rec Record, p quorum.Proposal, votes []quorum.VoteRecord, at time.Time,
) (*quorum.SignedApproval, error) {
	if quorum.ParametersDigest(rec.Parameters) != p.Parameters {
		return nil, fmt.Errorf("%w: proposal %s: the stored parameters are not those that were signed",
			audit.ErrTampered, quorum.ProposalID(rec.Hash))
	}

	if !at.Before(p.Expires) {
		return nil, errExpired
	}

	userList, _ := f.userListOf(p) // the check refuses a signed approval without a user list
	w := &quorum.SignedApproval{Proposal: rec.Proposal, Votes: votes, UserList: userList}
	if _, err := w.CheckFor(conditionsOf(p.Action, rec.Parameters).Panel, b.cfg.Ledger.ID(), f.tenure.Trusted(w), at); err != nil {
		return nil, fmt.Errorf("%w: proposal %s: %w", audit.ErrTampered, quorum.ProposalID(rec.Hash), err)
	}
	return w, nil
}

// officersGrant makes the grant of a signed approval that was checked and spent.
func officersGrant(w *quorum.SignedApproval, acts []string, parameters []byte, storage Storage) *Grant {
	g := &Grant{hash: w.Grant(), signedApproval: w, storage: storage, forSigner: forSigner(w, parameters), left: make(map[string]int)}
	for _, a := range acts {
		g.left[a]++
	}
	return g
}

// endProposal records the final state of a proposal. It fails with audit.ErrConflict unless the proposal is still in the state from.
func (b *Approvals) endProposal(ctx context.Context, rec Record, from, to State, result []byte, reason string) error {
	op := audit.OpProposalEnd
	var f audit.Fields
	f.Hash(audit.TagProposalHash, rec.Hash)
	f.Text(audit.TagOutcome, string(to))
	f.Text(audit.TagReason, reason)

	if from == Approved {
		op = audit.OpGrantResult
		f.Hash(audit.TagGrant, rec.Grant)
	}
	if result != nil {
		f.Hash(audit.TagSubject, audit.Digest("result", result))
	}

	// Notices commit with the end of the request, so a crash cannot lose them.
	commit := []audit.RowChange{EndProposal{Proposal: rec.Hash, From: from, To: to, Result: result, Reason: reason}}
	if b.cfg.Ended != nil {
		commit = append(commit, b.cfg.Ended(rec, to, reason)...)
	}

	_, err := b.cfg.Ledger.Append(ctx, audit.Event(op, f), commit...)
	if err != nil {
		return fmt.Errorf("recording that proposal %s is %s: %w", quorum.ProposalID(rec.Hash), to, err)
	}

	return nil
}

// Cancel cancels a pending proposal, no matter who made it; the caller checks the permission. An approved proposal whose node has stopped
// is recorded as failed. It returns a *refusal.Error for any other proposal, and otherwise the errors of the audit log.
func (b *Approvals) Cancel(ctx context.Context, id, reason string) (*Approval, error) {
	rec, err := b.readRecord(ctx, id)
	if err != nil {
		return nil, err
	}

	p, _ := quorum.DecodeProposal(rec.Proposal) // an unreadable request can be cancelled too
	if (p.Action == SignRelease || p.Action == SignFile) && rec.State == Done {
		return nil, refusal.New(refusal.Closed, "",
			"the request is no longer pending; to stop an approved release, revoke the build's credential or disable the key")
	}

	if rec.State == Approved {
		err = b.failIfNodeStopped(ctx, rec)
	} else {
		err = b.endProposal(ctx, rec, Pending, Cancelled, nil, reason)
	}
	if errors.Is(err, audit.ErrConflict) {
		return nil, refusal.New(refusal.Closed, "", "the request is no longer pending; only pending requests can be cancelled")
	}
	if err != nil {
		return nil, err
	}

	return b.Show(ctx, id)
}

const cancelledBy = "cancelled by "

// CancelledBy returns the reason for [Approvals.Cancel] that a user has given, or "" if the text is empty. It names the user, so that
// the text cannot pass for a statement of the server.
func CancelledBy(user, text string) string {
	if text = audit.Text(text, MaxReason); text == "" {
		return ""
	}
	return cancelledBy + user + ": " + text
}

// WasDeclined reports whether users ended the request. The server gives a reason of its own if it cancels one, as when the officers change.
func (a *Approval) WasDeclined() bool {
	byUser := a.Reason == "" || strings.HasPrefix(a.Reason, cancelledBy)
	return byUser && (a.State == Rejected || a.State == Cancelled)
}

// readRecord reads a proposal's row, and checks the stored bytes against the hash by which entries and votes name it.
func (b *Approvals) readRecord(ctx context.Context, id string) (Record, error) {
	rec, err := b.cfg.Storage.Proposal(ctx, id)
	if errors.Is(err, audit.ErrNotFound) {
		return rec, ErrNoRequest
	}
	if err == nil && quorum.ProposalHash(rec.Proposal) != rec.Hash {
		err = fmt.Errorf("%w: proposal %s does not match its hash", audit.ErrTampered, id)
	}
	return rec, err
}
