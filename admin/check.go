package admin

import (
	"cmp"
	"context"
	"slices"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/refusal"
)

// Check refuses a request that [Approvals.Propose] would refuse, before anyone signs it. a.Requester says who would ask.
func (b *Approvals) Check(ctx context.Context, a Ask) error {
	f, err := b.refresh(ctx)
	if err != nil {
		return err
	}
	if _, _, err := b.checkAsk(ctx, f, a); err != nil {
		return err
	}

	panel := conditionsOf(a.Action, a.Parameters).Panel
	if !f.userList.Deciding(panel).CanStillApprove(a.Requester, nil) {
		if panel != nil {
			return errTooFew(panel, a.Requester)
		}
		return refusal.New(refusal.VoteRefused, "", "too few other officers can vote to reach %d approvals; someone else must submit it",
			f.userList.Quorum)
	}

	return b.Room(ctx, "")
}

// checkAsk returns the canonical parameters, with their terms, and the acts of a request that could be carried out.
func (b *Approvals) checkAsk(ctx context.Context, f inForce, a Ask) ([]byte, []string, error) {
	// The request may build on a request that another node has just carried out.
	b.cfg.AwaitOtherNodes(ctx)
	action, ok := b.cfg.Actions[a.Action]
	if !ok {
		return nil, nil, refusal.New(refusal.BadProposal, "action", "there is no action %q that officers can approve",
			audit.Text(a.Action, 64))
	}
	if slices.Contains(serverWrittenActions, a.Action) && !a.Vouched {
		return nil, nil, refusal.New(refusal.BadProposal, "action",
			"%s cannot be requested directly, because the server must establish who the requester is; "+
				"request the certificate or the signature, and the officers will be asked", a.Action)
	}

	// Only the canonical form is hashed, stored and carried out, so what officers sign has a single reading.
	parameters, err := quorum.CanonicalParameters(a.Parameters)
	if err != nil {
		return nil, nil, refusal.New(refusal.BadProposal, "parameters", "%v", err)
	}
	if err := checkReason(parameters); err != nil {
		return nil, nil, err
	}

	if action.Complete != nil && a.Officer == "" {
		if parameters, err = action.Complete(ctx, parameters); err != nil {
			return nil, nil, refusal.New(refusal.BadProposal, "parameters", "%v", err)
		}
	}

	if action.MayAsk != nil {
		if err := action.MayAsk(a.requester(), parameters); err != nil {
			return nil, nil, refusal.New(refusal.BadProposal, "parameters", "%v", err)
		}
	}

	// The acts are always derived from the parameters, and never taken from the requester.
	acts, err := action.Acts(ctx, parameters)
	if r := refusal.As(err); r != nil {
		keepsItsCode := r.Code.Source() == refusal.Officers || r.Code == refusal.FeatureOff
		if keepsItsCode {
			return nil, nil, r
		}
	}
	if err != nil {
		return nil, nil, refusal.New(refusal.BadProposal, "parameters", "%v", err)
	}
	if err := b.mayChange(ctx, f, a.Action, parameters); err != nil {
		return nil, nil, err
	}
	if parameters, err = b.completeAsk(ctx, a, parameters); err != nil {
		return nil, nil, err
	}
	if err := CheckOneVersion(ctx, b.cfg.Nodes); err != nil {
		return nil, nil, err
	}

	return parameters, acts, nil
}

// requester returns who asks, as a proposal names them.
func (a Ask) requester() string {
	if a.Officer != "" {
		return quorum.OfficerRequester(a.Officer)
	}
	return cmp.Or(a.Requester, quorum.AdminToken)
}
