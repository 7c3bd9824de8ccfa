package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/refusal"
)

// PermitGrace is how long a [Permit] outlasts the time for voting on its request.
const PermitGrace = approvalterms.Grace

// Permit is the evidence that a release was approved. A [Grant] exists once, in one process. A permit can be made again from the votes, on
// any node, so that a requester who was cut off can collect the remaining signatures. Each signature is made only once, because its ID
// follows from the request and the file. Only [Approvals.Permit] makes a permit.
type Permit struct {
	parameters ReleaseParameters
	grant      [32]byte
	forSigner  *approvalterms.SignedApproval
}

// Parameters returns what the approvers signed.
func (p *Permit) Parameters() ReleaseParameters { return p.parameters }

// Grant returns the hash by which the intents of the signatures name the approval.
func (p *Permit) Grant() [32]byte { return p.grant }

// ForSigner is as [Grant.ForSigner].
func (p *Permit) ForSigner() *approvalterms.SignedApproval { return p.forSigner }

// Permit verifies the approval of a release again. The state in the request's row decides nothing: the votes must verify, and must belong
// to a grant in the audit log. It returns a *refusal.Error for a release that may not be signed.
func (b *Approvals) Permit(ctx context.Context, id string) (*Permit, error) {
	f, err := b.refresh(ctx)
	if err != nil {
		return nil, err
	}
	rec, err := b.readRecord(ctx, id)
	if err != nil {
		return nil, err
	}
	p, err := quorum.DecodeProposal(rec.Proposal)
	if err != nil {
		return nil, fmt.Errorf("%w: proposal %s: %v", audit.ErrTampered, id, err)
	}

	ends := p.Expires.Add(PermitGrace)
	switch {
	case p.Action != SignRelease:
		return nil, ErrNoRequest
	case rec.State != Done:
		return nil, refusal.New(refusal.Closed, "", "request %s is %s; only an approved release is signed", id, rec.State)
	case !b.cfg.Now().Before(ends):
		return nil, refusal.New(refusal.Closed, "", "the approval of request %s expired at %s; make a new one",
			id, ends.Format(time.RFC3339))
	}

	w, err := b.verifyGrant(ctx, f, rec, p)
	if err != nil {
		return nil, err
	}
	parameters, err := DecodeParameters[ReleaseParameters](rec.Parameters)
	if err != nil {
		return nil, err
	}
	return &Permit{parameters: parameters, grant: w.Grant(), forSigner: forSigner(w, rec.Parameters)}, nil
}

// verifyGrant returns the signed approval of a request's grant, once the stored votes have given the same hash as the grant's entry.
func (b *Approvals) verifyGrant(ctx context.Context, f inForce, rec Record, p quorum.Proposal) (*quorum.SignedApproval, error) {
	entry, err := b.cfg.Ledger.Leaf(ctx, rec.GrantLeaf)
	if err != nil {
		return nil, fmt.Errorf("reading the grant: %w", err)
	}
	votes, err := b.cfg.Storage.Votes(ctx, rec.Hash)
	if err != nil {
		return nil, fmt.Errorf("reading votes: %w", err)
	}

	// These are the votes that the grant counted. Their time was checked when it was made.
	approvals := slices.DeleteFunc(slices.Clone(votes), func(v quorum.VoteRecord) bool { return v.Decision != quorum.Approve })
	panel := conditionsOf(p.Action, rec.Parameters).Panel
	asked := f
	asked.userList, _ = f.history.WithDigest(p.UserList)
	asked.digest = asked.userList.Digest()
	asked.tenure = quorum.TenureOf(asked.digest)
	deciding, _ := asked.userList.Deciding(panel).DecidingVotes(approvals)
	w, err := b.signedApprovalOf(asked, rec, p, deciding, p.NotBefore)
	if err != nil {
		return nil, err
	}

	// The approval lasts while those who gave it are still a quorum.
	if _, err := w.CheckUnder(f.userList, panel, b.cfg.Ledger.ID()); err != nil {
		return nil, refusal.New(refusal.Closed, "", "the officers or the quorum have changed since the request was made; make a new one")
	}

	grant, _ := entry.Hash(audit.TagGrant)
	if entry.Op != audit.OpGrant || grant != w.Grant() {
		return nil, fmt.Errorf("%w: proposal %s: the audit log has no such grant", audit.ErrTampered, quorum.ProposalID(rec.Hash))
	}
	return w, nil
}
