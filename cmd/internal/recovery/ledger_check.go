package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/ops/replay"
)

// errApprovalUsed refuses the approval of an earlier recovery after a new loss.
var errApprovalUsed = fmt.Errorf("%w: this signed approval was already used, and a new loss needs a new request. "+
	"Run the command without --warrant", quorum.ErrNotGranted)

// approvedRecovery is a recovery that the officers have signed, as one node sees it.
type approvedRecovery struct {
	*session
	approval Approval
	decided  admin.RecoverParameters
	digest   [32]byte     // of the parameters
	signed   *replay.Lost // what the request carries
	grant    [32]byte
	loss     audit.Loss      // as this node knows it
	recorded bool            // the audit log has the recovery already
	state    *replay.Outcome // the officers and HSMs after it
}

// withApproved opens a session, and calls work if the approval is valid for its database and journal.
func withApproved(ctx context.Context, env Env, cfg *config.Config, approval Approval, work func(*approvedRecovery) error) error {
	err := withSession(ctx, env, cfg, func(r *session) error {
		a, err := r.checkApproval(ctx, approval)
		if err != nil {
			return err
		}
		return work(a)
	})
	if errors.Is(err, context.Canceled) {
		return fmt.Errorf("the recovery is not complete, so run the same command again: %w", err)
	}
	return err
}

// checkApproval checks the officers' decision against what the audit log will be. It changes nothing.
func (r *session) checkApproval(ctx context.Context, approval Approval) (*approvedRecovery, error) {
	a, err := r.readApproval(approval)
	if err != nil {
		return nil, approval.refuse(exit.Verify, err)
	}

	at := a.decided.Size - a.decided.Replayed
	if a.loss, err = r.loss(ctx, r.journal, audit.AnchorFile{Path: r.anchor}, at); err != nil {
		return nil, err
	}
	if _, err := r.addRollbackProof(ctx, &a.loss, at); err != nil {
		return nil, err
	}
	if err := r.addSignerLoss(ctx, &a.loss); err != nil {
		return nil, err
	}
	if a.recorded, err = a.isRecorded(ctx); err != nil {
		return nil, err
	}

	// Once it is recorded, another node's server may run; before that, nobody else may write.
	if err := r.openLedger(ctx, a.recorded && r.db.Shared()); err != nil {
		return nil, err
	}

	if a.recorded {
		if err := a.proveRecorded(ctx); err != nil {
			return nil, err
		}
	}

	a.state, err = a.check(ctx)
	return a, err
}

func (r *session) readApproval(approval Approval) (*approvedRecovery, error) {
	parameters, err := quorum.CanonicalParameters(approval.Parameters)
	if err != nil {
		return nil, err
	}

	a := &approvedRecovery{
		session: r, approval: approval, digest: quorum.ParametersDigest(parameters), grant: approval.SignedApproval.Grant(),
	}
	if a.decided, err = admin.DecodeParameters[admin.RecoverParameters](parameters); err != nil {
		return nil, err
	}
	if a.decided.Replayed >= a.decided.Size {
		return nil, errors.New("it leaves no entries")
	}
	if _, err := quorum.DecodeProposal(approval.SignedApproval.Proposal); err != nil {
		return nil, err
	}

	a.signed, err = replay.DecodeLost(approval.Lost, a.decided.Lost)
	return a, err
}

// isApplied reports whether this node's journal says that the recovery is complete.
func (a *approvedRecovery) isApplied() bool { return a.loss.Recovered[a.grant] }

// isRecorded reports whether the database claims to have this recovery.
func (a *approvedRecovery) isRecorded(ctx context.Context) (is bool, err error) {
	head, err := a.db.Head(ctx)
	if err != nil {
		return false, err
	}
	if head.Size <= a.decided.Size {
		return false, nil
	}

	err = a.db.Leaves(ctx, a.decided.Size, a.decided.Size+1, func(_ uint64, b []byte) error {
		leaf, err := audit.DecodeLeaf(b)
		is = a.isOwnEntry(leaf)
		return err
	})

	return is, err
}

// proveRecorded checks that claim against the head, because a recovery that is recorded does not repeat the lost revocations.
func (a *approvedRecovery) proveRecorded(ctx context.Context) error {
	leaf, err := a.ledger.Leaf(ctx, a.decided.Size)
	if err != nil {
		return err
	}
	if !a.isOwnEntry(leaf) {
		return fmt.Errorf("%w: entry %d of the table ledger_leaf was changed", audit.ErrTampered, a.decided.Size)
	}
	return nil
}

func (a *approvedRecovery) isOwnEntry(leaf audit.Leaf) bool {
	grant, _ := leaf.Hash(audit.TagGrant)
	return leaf.Op == audit.OpRecovery && grant == a.grant
}

// check verifies the approval, and returns the officers and HSMs after the recovery.
func (a *approvedRecovery) check(ctx context.Context) (state *replay.Outcome, err error) {
	entries := a.signed
	if a.recorded {
		entries = &replay.Lost{}
	}

	// The file has passed through other hands, so its keys are compared with the HSMs again.
	if state, err = a.replayer.Plan(ctx, entries, a.findKeys); err != nil {
		return nil, err
	}
	if err := a.checkOfficers(a.loss, state); err != nil {
		return nil, err
	}

	err = a.checkSignatures(state.UserLists.Current())
	if err == nil && !a.recorded {
		err = a.checkHead(state.Head)
	}
	if err == nil && !a.recorded {
		err = a.checkWords(state)
	}
	if err == nil {
		err = a.checkLoss(ctx)
	}
	if err == nil {
		err = a.checkToldOfRows()
	}
	if err != nil {
		return nil, a.approval.refuse(exit.Auth, err)
	}

	return state, nil
}

// act is the operation that the parameters ask for.
func (a *approvedRecovery) act() string {
	return fmt.Sprintf("%s %d %s %d %d", admin.RecoverLedger, a.decided.Size, a.decided.Root, a.decided.Common, a.decided.Known)
}

func (a *approvedRecovery) checkSignatures(userList quorum.UserList) error {
	p, list, err := a.approval.checkVotes(a.loss.Ledger, userList)
	if err != nil {
		return err
	}
	if p.Action != admin.RecoverLedger || p.Parameters != a.digest || !slices.Equal(list, []string{a.act()}) {
		return fmt.Errorf("%w: the officers signed %q, with other parameters than these", quorum.ErrNotGranted, list)
	}

	return nil
}

// checkHead checks that the officers signed for continuing from exactly this tree.
func (a *approvedRecovery) checkHead(head audit.Head) error {
	if here := quorum.RecoverAct(head.Size, head.Root(), a.decided.Common, a.decided.Known); here != a.act() {
		return fmt.Errorf("%w: the officers signed %q; here it would be %q: this signed approval was already used, "+
			"or the database has changed. Ask them again: --request", quorum.ErrNotGranted, a.act(), here)
	}
	return nil
}

// checkWords checks that the officers read what will happen: of the entries they see only a digest.
func (a *approvedRecovery) checkWords(plan *replay.Outcome) error {
	const again = "Make all HSMs reachable, or ask the officers again: --request"
	if untold := slices.Concat(notIn(a.decided.Back, plan.Back), notIn(a.decided.NotBack, plan.NotBack)); len(untold) > 0 {
		return fmt.Errorf("%w: the request does not tell the officers %q. %s", quorum.ErrNotGranted, untold[0], again)
	}
	for _, line := range a.decided.Back {
		if !slices.Contains(plan.Back, line) && !isCut(line) && !strings.HasPrefix(line, replay.NotChecked) {
			return fmt.Errorf("%w: the request tells the officers %q, which would not be restored. %s", quorum.ErrNotGranted, line, again)
		}
	}
	return nil
}

// checkLoss refuses a loss other than the one that the officers saw. Of several nodes, one may have written after the node that made the
// request.
func (a *approvedRecovery) checkLoss(ctx context.Context) error {
	proof, err := server.ReadRollbackProof(a.cfg)
	if err != nil {
		return err
	}

	// A complete recovery has removed its own proof.
	_, isRolledBack := errors.AsType[audit.RollbackError](a.ledger.CheckContinues(ctx, proof))
	lostAgain := !a.recorded || isRolledBack || a.journal.Base() > a.ledger.Head().Size
	switch done := a.isApplied(); {
	case done && lostAgain:
		return errApprovalUsed
	case !done && (a.loss.Common < a.decided.Common || a.loss.Known > a.decided.Known && !a.db.Shared()):
		return fmt.Errorf(
			"%w: the officers signed that entries %d to %d are abandoned; here it would be %d to %d. Ask them again: --request",
			quorum.ErrNotGranted, a.decided.Common, a.decided.Known, a.loss.Common, a.loss.Known)
	}
	return nil
}
