package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca/revocation"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/hsmstore/replace"
	"chancery/hsmstore/rollback"
	"chancery/internal/exit"
	"chancery/ops/replay"
)

// LedgerResult is what continuing the audit log has done on this node.
type LedgerResult struct {
	AlreadyApplied bool // an earlier run was complete, so only the HSMs were told again, and the other fields are empty

	Back, NotBack           []string // the lost changes in the request; Back is empty if an earlier run or another node has replayed them
	LocalBack, LocalNotBack []string // the lost changes that only this node's journal has

	EntriesLost   bool
	LastEntry     uint64 // before the entry of the recovery
	Revoked       uint64 // serials
	WithoutIssuer uint64 // serials that cannot be revoked, because their issuer was lost
	SetAside      SetAside
}

// SetAside describes the checkpoints that were moved out of the anchor, because this node knew more entries than the request.
type SetAside struct {
	Checkpoints           int
	File                  string
	NodeKnew, RequestKnew uint64
}

// ApplyLedger continues the audit log from the configured database. If it is interrupted, it can be called again. It returns both a
// result and an error if only closing the database has failed.
func ApplyLedger(ctx context.Context, env Env, cfg *config.Config, approval Approval) (result *LedgerResult, err error) {
	err = withApproved(ctx, env, cfg, approval, func(a *approvedRecovery) (err error) {
		needsSite := approval.Replacement != nil || len(a.decided.Lists) > 0
		if needsSite && !a.isApplied() {
			return exit.Errorf(exit.Usage, "%s also replaces HSMs or imports lists; carry it out with chancery recover", approval.Path)
		}

		result, err = a.apply(ctx, applyOptions{})
		return err
	})
	return result, err
}

// applyOptions are what [Site.Apply] adds to a recovery.
type applyOptions struct {
	confirmedLedger string             // the ID that the operator has typed, which a new signer may then be told
	replacement     *replace.Unwrapped // is recorded with the recovery; nil if the HSMs stay
}

func (a *approvedRecovery) apply(ctx context.Context, options applyOptions) (*LedgerResult, error) {
	// 1. Once is enough: another loss needs another decision.
	if a.isApplied() {
		if err := a.tellHSMs(ctx, options.confirmedLedger); err != nil {
			return nil, err
		}
		return &LedgerResult{AlreadyApplied: true}, nil
	}

	// 2. From here on no server starts on this journal until the end is marked.
	if err := a.journal.BeginRecovery(a.decided.Common, a.grant); err != nil {
		return nil, err
	}
	audit.Failpoint("recovery-begun")

	// 3. The entries that come back, the recovery's own entry and any replacement of the HSMs, in one transaction.
	result := &LedgerResult{LastEntry: a.decided.Size - 1, EntriesLost: a.decided.Known > a.decided.Common}
	if !a.recorded {
		replayed, err := a.record(ctx, options.replacement)
		if err != nil {
			return nil, err
		}
		result.Back = replayed.Back
		result.NotBack = replayed.NotBack
	}

	// The request also has the losses that no replay shows, and the warnings that ask for further steps.
	result.NotBack = slices.Concat(a.decided.NotBack, without(result.NotBack, a.decided.NotBack))

	// 4. What only this node knows, and the serials.
	local := policies().Gather(a.loss)
	local.Skip(a.signed)
	replayed, err := a.replayLocal(ctx, local)
	if err != nil {
		return nil, err
	}
	result.LocalBack = without(replayed.Back, a.decided.Back)
	result.LocalNotBack = without(replayed.NotBack, a.decided.NotBack)

	serials := slices.Concat(local.Serials, a.signed.Serials)
	if len(result.NotBack) > 0 || len(result.LocalNotBack) > 0 {
		if err := a.keepLosses(ctx, slices.Concat(a.decided.NotBack, result.LocalNotBack), serials); err != nil {
			return nil, fmt.Errorf("listing the losses: %w", err)
		}
	}
	if result.Revoked, result.WithoutIssuer, err = a.revoke(ctx, serials); err != nil {
		return nil, err
	}
	audit.Failpoint("recovery-recorded")

	// 5. This node's own evidence of the lost entries: its anchor, HSMs, mark and journal.
	if result.SetAside, err = a.setAsideAnchors(ctx); err != nil {
		return nil, err
	}
	if err := a.tellHSMs(ctx, options.confirmedLedger); err != nil {
		return nil, err
	}
	if err := a.db.ResetMark(a.cfg.MarkFile()); err != nil {
		return nil, err
	}
	if err := server.ForgetRollback(a.cfg); err != nil {
		return nil, err
	}
	if err := a.journal.EndRecovery(a.ledger.Head().Size, a.grant); err != nil {
		return nil, err
	}
	return result, nil
}

func (a *approvedRecovery) record(ctx context.Context, replacement *replace.Unwrapped) (done *replay.Outcome, err error) {
	var f audit.Fields
	f.List(audit.TagWarrant, a.approval.SignedApproval.Evidence()...)
	f.Hash(audit.TagGrant, a.grant)
	f.Uint64(audit.TagCommon, a.decided.Common)
	f.Uint64(audit.TagKnown, a.decided.Known)
	f.Bytes(audit.TagCheckpoint, []byte(a.loss.Checkpoint))
	f.Text(audit.TagReason, a.decided.Reason)

	leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpRecovery, Ledger: a.loss.Ledger, ID: audit.NewOpID(), Time: time.Now(),
		Closes: audit.NoIndex, Fields: f}
	err = a.ledger.Replay(func(tx *audit.Replay) (err error) {
		if done, err = a.replayer.Run(ctx, tx, a.signed); err != nil {
			return err
		}
		if err := a.checkHead(done.Head); err != nil {
			return err
		}

		if _, err := tx.Append(leaf, nil, audit.PutRecovery{Replayed: done.Replayed}); err != nil {
			return err
		}

		if replacement == nil {
			return nil
		}
		return replacement.Append(tx, a.loss.Ledger, done.Head)
	})
	if err != nil {
		return nil, fmt.Errorf("recording the recovery: %w", err)
	}
	return done, nil
}

// replayLocal replays what this node's journal has and the request lacks. The same rules hold, so it needs no second approval.
func (a *approvedRecovery) replayLocal(ctx context.Context, local *replay.Lost) (*replay.Outcome, error) {
	plan, err := a.replayer.Plan(ctx, local, a.findKeys)
	if err != nil {
		return nil, err
	}
	if len(plan.Unchecked) > 0 {
		return nil, exit.Errorf(exit.Failure, "only this node knows of the keys %s, and their HSMs cannot be asked. Make them "+
			"reachable and run this again, or ask the officers from this node: --request", strings.Join(plan.Unchecked, ", "))
	}

	if plan.Replayed > 0 {
		err = a.ledger.Replay(func(tx *audit.Replay) (err error) {
			plan, err = a.replayer.Run(ctx, tx, local)
			return err
		})
	}
	return plan, err
}

// revoke revokes the serials of the lost entries. The audit log's sequencer runs only meanwhile.
func (a *approvedRecovery) revoke(ctx context.Context, serials []audit.LostSerial) (revoked, withoutIssuer uint64, err error) {
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- a.ledger.Run(running) }()

	revoked, withoutIssuer, err = revocation.Recover(ctx, a.ledger, a.db.CAStorage(), a.grant, serials)
	stop()
	return revoked, withoutIssuer, errors.Join(err, <-done)
}

func (a *approvedRecovery) setAsideAnchors(ctx context.Context) (SetAside, error) {
	if a.anchor == "" || a.loss.Known <= a.decided.Known {
		return SetAside{}, nil
	}

	file := fmt.Sprintf("%s.before-%x", a.anchor, a.grant[:4])
	moved, err := a.ledger.SetAsideAnchors(ctx, a.anchor, file, a.decided.Known)
	return SetAside{Checkpoints: moved, File: file, NodeKnew: a.loss.Known, RequestKnew: a.decided.Known}, err
}

// tellSigner delivers the officers' decisions to the signer. On a new machine, the operator has named its audit log, and
// the officers have just shown with their signatures who they are.
func (a *approvedRecovery) tellSigner(ctx context.Context, confirmedLedger string) error {
	decisions, err := server.ReadDecisions(ctx, a.db)
	if err != nil {
		return err
	}
	if !a.isApplied() {
		decisions = decisions.AfterRecovery(a.decided.Common)
	}
	if confirmedLedger == "" && !a.cfg.HasChildSigner() {
		return decisions.Deliver(ctx, a.cfg)
	}
	return decisions.Found(ctx, a.cfg, confirmedLedger, a.approval.SignedApproval.UserList.Digest())
}

// tellHSMs lets this node's workers sign checkpoints of the shorter audit log.
func (a *approvedRecovery) tellHSMs(ctx context.Context, confirmedLedger string) error {
	if err := a.tellSigner(ctx, confirmedLedger); err != nil {
		return fmt.Errorf("telling the signer of the recovery: %w", err)
	}

	hsms, err := a.hsms(a.state.HSMs)
	if err != nil {
		return err
	}

	first, _ := a.loss.Genesis.Hash(audit.TagRoster)
	a.env.Progress.Show("telling the HSMs to resume checkpoints")

	err = rollback.Record(ctx, hsms, rollback.Decision{
		Ledger:         a.loss.Ledger,
		First:          first,
		UserLists:      a.state.UserLists,
		Size:           a.decided.Size,
		Act:            a.act(),
		SignedApproval: &a.approval.SignedApproval,
	})

	a.env.Progress.End()
	if err != nil { // not fatal: a worker learns of a recovery from the audit log too
		a.env.Log.Warn("an HSM was not told of the recovery, and learns of it from the server. If it has signed later checkpoints than "+
			"the request knows of, it would stop all signing: run this again within two hours when it can be reached", "err", err)
	}

	return nil
}
