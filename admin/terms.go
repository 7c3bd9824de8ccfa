package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// SignerTerms derives what a signer must know about requests, and tells it of the requests that are granted. See package approvalterms.
type SignerTerms interface {
	// InUse reports whether the installation has signing limits. Without them, only the request for the first limits has terms.
	InUse(ctx context.Context) bool
	// For returns the terms that a request needs now. Its parameters have none.
	For(ctx context.Context, action string, parameters []byte) (approvalterms.Terms, error)
	// Granted brings the terms of all granted requests into force on this node, and returns the signing limits after that.
	Granted(ctx context.Context) signlimit.Entries
}

// noTerms is the [SignerTerms] of an approvals service that is given none.
type noTerms struct{}

func (noTerms) InUse(context.Context) bool                { return false }
func (noTerms) Granted(context.Context) signlimit.Entries { return nil }
func (noTerms) For(context.Context, string, []byte) (approvalterms.Terms, error) {
	return approvalterms.Terms{}, nil
}

// WithTerms returns the canonical parameters of a request with the terms that it needs now, in place of any that they have. An officer
// who asks signs these. For all other requesters, [Approvals.Propose] adds the terms.
func (b *Approvals) WithTerms(ctx context.Context, action string, parameters []byte) ([]byte, error) {
	parameters, err := quorum.CanonicalParameters(parameters)
	if err != nil {
		return nil, refusal.New(refusal.BadProposal, "parameters", "%v", err)
	}

	own := approvalterms.Without(parameters)
	needed, err := b.neededTerms(ctx, action, own)
	if err != nil {
		return nil, err
	}

	// Officers must never be asked for terms that a signer would refuse.
	if err := needed.Check(action); err != nil {
		return nil, refusal.New(refusal.BadProposal, "parameters", "%v", err)
	}
	if parameters, err = approvalterms.With(own, needed); err != nil {
		return nil, refusal.New(refusal.BadProposal, "parameters", "%v", err)
	}
	return parameters, nil
}

// neededTerms joins the signing limits that a request changes with what its action says that it approves.
func (b *Approvals) neededTerms(ctx context.Context, action string, parameters []byte) (approvalterms.Terms, error) {
	needed, err := b.cfg.SignerTerms.For(ctx, action, parameters)
	if err != nil {
		return approvalterms.Terms{}, err
	}

	derive := b.cfg.Actions[action].Terms
	if derive == nil || !b.cfg.SignerTerms.InUse(ctx) {
		return needed, nil
	}

	approved, err := derive(ctx, parameters)
	if err != nil {
		return approvalterms.Terms{}, err
	}
	approved.SigningLimits = needed.SigningLimits
	return approved, nil
}

// forSigner returns the signed approval that a signer needs beside a message, or nil for a request without terms.
func forSigner(votes *quorum.SignedApproval, parameters []byte) *approvalterms.SignedApproval {
	if !approvalterms.In(parameters) {
		return nil
	}
	return &approvalterms.SignedApproval{Votes: *votes, Parameters: parameters}
}

// completeAsk returns the parameters of a new request with their terms. Like the acts, these are never taken from the requester.
func (b *Approvals) completeAsk(ctx context.Context, a Ask, parameters []byte) ([]byte, error) {
	complete, err := b.WithTerms(ctx, a.Action, parameters)
	if err != nil {
		return nil, err
	}

	alreadyFixed := a.Officer != "" || approvalterms.In(parameters)
	if alreadyFixed && !bytes.Equal(parameters, complete) {
		return nil, refusal.New(refusal.BadProposal, "parameters",
			"the request does not have the terms that the signing limits need now; ask again, with the same version as the server")
	}
	return complete, nil
}

// errTermsChanged is why a request can no longer work whose terms were derived from another state of the policies.
var errTermsChanged = phrase.Errorf("the signing limits that it needs have changed in the meantime: %w", ErrOvertaken)

// checkTerms returns errTermsChanged for a pending request that would get other terms if it were made now, or none at all.
func (b *Approvals) checkTerms(ctx context.Context, action string, rec Record) error {
	now, err := b.WithTerms(ctx, action, rec.Parameters)
	if refused := refusal.As(err); refused != nil {
		return fmt.Errorf("%s: %w", refused.Detail, errTermsChanged)
	}
	if err != nil {
		return err
	}
	if !bytes.Equal(now, rec.Parameters) {
		return errTermsChanged
	}
	return nil
}

// bringTermsIntoForce returns errTermsChanged for a granted request whose signing limits are ignored, because another request has
// taken their version. That happens if two nodes grant at the same time.
func (b *Approvals) bringTermsIntoForce(ctx context.Context, action string, parameters []byte) error {
	inForce := b.cfg.SignerTerms.Granted(ctx)
	if !approvalterms.In(parameters) {
		return nil
	}

	t, err := approvalterms.Of(action, parameters)
	if err != nil {
		return err
	}
	if inForce.Contradicts(t.SigningLimits) {
		return errTermsChanged
	}
	return nil
}

// grantUnlessOutdated grants a request that has its quorum, or cancels it if its terms must not come into force.
//
// Terms count from the grant on, on every node, whatever becomes of the request afterwards. So a request with terms must not be granted if
// it is bound to fail: its signing limits would belong to a policy that never comes.
func (b *Approvals) grantUnlessOutdated(ctx context.Context, f inForce, rec Record, p quorum.Proposal, votes []quorum.VoteRecord) error {
	// Parameters that were not signed are tampering, which must not pass for an outdated request.
	if _, err := b.signedApprovalOf(f, rec, p, votes, b.cfg.Now()); err != nil {
		return err
	}

	// The terms may build on a key that another node has just made, and a cancellation is for good.
	if approvalterms.In(rec.Parameters) {
		b.cfg.AwaitOtherNodes(ctx)
	}

	why := b.checkTerms(ctx, p.Action, rec)
	if why != nil && !errors.Is(why, errTermsChanged) {
		return why
	}
	if why == nil && approvalterms.In(rec.Parameters) {
		why = b.cfg.Actions[p.Action].obsolete(ctx, rec)
	}

	if why != nil {
		return b.endProposal(ctx, rec, Pending, Cancelled, nil, reasonOf(why))
	}
	return b.grant(ctx, f, rec, p, votes)
}
