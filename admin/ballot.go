package admin

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/refusal"
)

// Ballot is an officer's vote as submitted.
type Ballot struct {
	Officer   string
	Passkey   []byte // ID of the credential that signed; nil: the officer's CLI key
	Decision  quorum.Decision
	Signature []byte // of the CLI key, see [quorum.VoteText], or an encoded [quorum.Assertion]
	Reason    string // of a rejection. The audit log records it with the vote, but the signature does not cover it.
	Checked   bool   // the voter has derived the digests of a release from its files; see [Conditions]
}

// Vote records an officer's vote, which is final. If the vote completes the quorum, it also creates the grant, which [Approvals.Run] then
// carries out. It returns a *refusal.Error for a vote that does not count, and otherwise the errors of the audit log.
func (b *Approvals) Vote(ctx context.Context, id string, v Ballot) (*Approval, error) {
	f, err := b.refresh(ctx)
	if err != nil {
		return nil, err
	}

	rec, err := b.readRecord(ctx, id)
	if err != nil {
		return nil, err
	}
	o, key, err := b.mayVote(f, rec, v)
	if err != nil {
		return nil, err
	}

	// An older node may have come back since the request was made, and would spend the votes as soon as they are stored.
	if v.Decision == quorum.Approve {
		if err := CheckOneVersion(ctx, b.cfg.Nodes); err != nil {
			return nil, err
		}
	}

	var fields audit.Fields
	fields.Hash(audit.TagProposalHash, rec.Hash)
	fields.Hash(audit.TagOfficer, sha256.Sum256(key))
	fields.Uint8(audit.TagDecision, uint8(v.Decision))
	fields.Bytes(audit.TagVote, v.Signature)
	fields.Text(audit.TagReason, v.Reason)

	// The transaction checks again that the request is pending and that this officer has not voted, because another vote may have
	// committed since the row was read.
	_, err = b.cfg.Ledger.Append(ctx, audit.Event(audit.OpVote, fields),
		PutVote{Proposal: rec.Hash, Officer: o.Name, SPKI: key, Decision: v.Decision, Signature: v.Signature, At: b.cfg.Now()})
	switch {
	case errors.Is(err, audit.ErrExists):
		return nil, refusal.New(refusal.VoteRefused, "officer", "officer %s has already voted on this request; a vote is final", o.Name)
	case errors.Is(err, audit.ErrConflict):
		return nil, refusal.New(refusal.Closed, "", "the request was decided in the meantime")
	case err != nil:
		return nil, fmt.Errorf("recording the vote: %w", err)
	}

	// The vote is durable now. If the server crashes before the grant is recorded, the next sweep settles the request.
	if err := b.settle(ctx, rec); err != nil {
		return nil, err
	}

	return b.Show(ctx, id)
}

// mayVote checks a vote against the rules and verifies its signature. It returns the officer, and the public key that signed.
func (b *Approvals) mayVote(f inForce, rec Record, v Ballot) (o quorum.Officer, key []byte, err error) {
	p, err := quorum.DecodeProposal(rec.Proposal)
	if err != nil {
		return o, nil, fmt.Errorf("%w: proposal %s: %v", audit.ErrTampered, quorum.ProposalID(rec.Hash), err)
	}

	// The signature is verified last. The checks before it give a precise reason for a vote that could not count anyway.
	now := b.cfg.Now()
	conditions := conditionsOf(p.Action, rec.Parameters)
	userList, inTenure := f.userListOf(p)
	deciding := userList.Deciding(conditions.Panel)
	o, onUserList := deciding.Officer(v.Officer)
	_, wasThere := userList.Officer(v.Officer)
	_, isThere := f.userList.Officer(v.Officer)
	switch {
	case v.Decision != quorum.Approve && v.Decision != quorum.Reject:
		return o, nil, refusal.New(refusal.BadProposal, "decision", "a vote must be approve or reject")
	case v.Reason != "" && v.Decision != quorum.Reject:
		return o, nil, refusal.New(refusal.BadProposal, "reason", "only a rejection has a reason")
	case audit.Text(v.Reason, MaxReason) != v.Reason:
		return o, nil, refusal.New(refusal.BadProposal, "reason", "reason must be plain text of at most %d bytes", MaxReason)
	case rec.State != Pending:
		return o, nil, refusal.New(refusal.Closed, "", "the request is %s; voting is closed", rec.State)
	case p.Ledger != b.cfg.Ledger.ID():
		return o, nil, refusal.New(refusal.VoteRefused, "", "the request belongs to another audit log")
	case !inTenure:
		return o, nil, refusal.New(refusal.VoteRefused, "",
			"the officers or the quorum have changed since the request was made; make a new one")
	case p.Policy != userList.PolicyDigest():
		// This policy is the rule of the quorum. [quorum.UserList.Policy] says what it adds to the user list's digest.
		return o, nil, refusal.New(refusal.VoteRefused, "", "the policy has changed since the request was made; make a new one")
	case now.Before(p.NotBefore):
		return o, nil, refusal.New(refusal.VoteRefused, "", "the request is valid from %s; the server's time is %s",
			p.NotBefore.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	case !now.Before(p.Expires):
		return o, nil, refusal.New(refusal.Closed, "", "the request expired at %s; make a new one", p.Expires.Format(time.RFC3339))
	case isThere && !wasThere:
		return o, nil, refusal.New(refusal.VoteRefused, "officer",
			"%s was added after this request was made; only the earlier officers can vote on it",
			audit.Text(v.Officer, 64))
	case !onUserList && conditions.Panel != nil:
		return o, nil, refusal.New(refusal.VoteRefused, "officer", "%q is not an approver of this key; its approvers are %s",
			audit.Text(v.Officer, 64), strings.Join(conditions.Panel.People, ", "))
	case !onUserList || !deciding.Votes(o):
		return o, nil, refusal.New(refusal.VoteRefused, "officer", "%q is not a voting officer of this CA", audit.Text(v.Officer, 64))
	case quorum.IsOwnRequest(p.Requester, o.Name):
		return o, nil, refusal.New(refusal.VoteRefused, "officer", "officer %s is the requester; others must decide", o.Name)
	case v.Decision == quorum.Approve && conditions.NeedsCheck && !v.Checked:
		return o, nil, refusal.New(refusal.VoteRefused, "checked",
			"check the files before you approve: choose them in the console, or give them to chancery approve sign with --file")
	}

	if key, err = userList.VerifyBallot(o, v.Passkey, v.Decision, rec.Proposal, v.Signature); err != nil {
		return o, nil, refusal.New(refusal.VoteRefused, "signature", "%v", err)
	}

	return o, key, nil
}

// objections reads the reasons of rejections from their audit log entries.
func (b *Approvals) objections(ctx context.Context, votes []quorum.VoteRecord) (map[string]string, error) {
	reasons := map[string]string{}
	for _, v := range votes {
		if v.Decision != quorum.Reject {
			continue
		}
		entry, err := b.cfg.Ledger.Leaf(ctx, v.Leaf)
		if err != nil {
			return nil, fmt.Errorf("reading the vote of %s: %w", v.Officer, err)
		}
		reason, _ := entry.Get(audit.TagReason)
		reasons[v.Officer] = string(reason)
	}

	return reasons, nil
}
