package local

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca/revocation"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/server"
	"chancery/hsmstore/rollback"
	"chancery/internal/exit"
	"chancery/ops/recovery"
)

// approved is a recovery that the officers have signed, as one node carries it out.
type approved struct {
	*recoverer
	decided  admin.RecoverParameters
	digest   [32]byte       // of the parameters
	signed   *recovery.Lost // what the request carries
	grant    [32]byte
	loss     audit.Loss        // as this node knows it
	recorded bool              // the ledger has the recovery already
	state    *recovery.Outcome // the officers and members after it
	report   strings.Builder
}

// checkWarrant checks the officers' decision against what the ledger will be. It changes nothing.
func (r *recoverer) checkWarrant(ctx context.Context) (*approved, error) {
	a, err := r.readWarrant()
	if err != nil {
		return nil, exit.Errorf(exit.Verify, "signed approval %s: %w", r.warrant, err)
	}
	if a.loss, err = r.loss(ctx, r.journal, r.anchor, a.decided.Size-a.decided.Replayed); err != nil {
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

	a.state, err = a.check(ctx, a.recorded)
	return a, err
}

// recover carries out the officers' decision, and returns what it did in words. If interrupted, it can be called again.
func (r *recoverer) recover(ctx context.Context) (report string, err error) {
	// 1. Check the warrant.
	a, err := r.checkWarrant(ctx)
	if err != nil {
		return "", err
	}

	// Once is enough: another loss needs another decision.
	if a.loss.Recovered[a.grant] {
		return "This recovery was already carried out here; the HSMs were told again.\n", a.tellMembers(ctx)
	}

	if hasMore := r.file.Replacement != nil || len(a.decided.Lists) > 0; hasMore && !r.doesTheRest {
		return "", exit.Errorf(exit.Usage, "%s also replaces HSMs or imports lists; carry it out with chancery recover", r.warrant)
	}

	if err := a.carryOut(ctx); err != nil {
		return "", err
	}
	return a.report.String(), nil
}

func (a *approved) carryOut(ctx context.Context) error {
	// 2. From here on no server starts on this journal until the end is marked.
	if err := a.journal.BeginRecovery(a.decided.Common, a.grant); err != nil {
		return err
	}
	audit.Failpoint("recovery-begun")

	// 3. The entries that come back, the recovery's own entry and any replacement of the HSMs, in one transaction.
	if !a.recorded {
		if err := a.record(ctx); err != nil {
			return err
		}
	}

	// 4. What only this node knows, and the serials.
	own, err := a.replayOwn(ctx)
	if err != nil {
		return err
	}
	if err := a.revoke(ctx, append(own.Serials, a.signed.Serials...)); err != nil {
		return err
	}
	audit.Failpoint("recovery-recorded")

	// 5. This node's witnesses.
	if err := a.setAsideAnchors(ctx); err != nil {
		return err
	}
	if err := a.tellMembers(ctx); err != nil {
		return err
	}
	if err := a.db.ResetMark(a.cfg.MarkFile()); err != nil {
		return err
	}
	if err := a.journal.EndRecovery(a.ledger.Head().Size, a.grant); err != nil {
		return err
	}

	if len(a.cfg.Ledger.Witnesses) > 0 && !a.doesTheRest {
		a.report.WriteString("\nA CA whose key needs witnesses publishes these revocations only once they have accepted the recovery.\n")
	}

	a.report.WriteString("\nOn other nodes run it with the same signed approval, then start the servers. Tell your auditors: " +
		"checkpoints that cover lost entries are no longer a prefix of the audit log.\n")
	return nil
}

func (r *recoverer) readWarrant() (*approved, error) {
	parameters, err := quorum.CanonicalParameters(r.file.Parameters)
	if err != nil {
		return nil, err
	}

	a := &approved{recoverer: r, digest: quorum.ParametersDigest(parameters), grant: r.file.Warrant.Grant()}
	if a.decided, err = admin.DecodeParameters[admin.RecoverParameters](parameters); err != nil {
		return nil, err
	}
	if a.decided.Replayed >= a.decided.Size {
		return nil, errors.New("it leaves no entries")
	}
	if _, err := quorum.DecodeProposal(r.file.Warrant.Proposal); err != nil {
		return nil, err
	}

	a.signed, err = recovery.DecodeLost(r.file.Lost, a.decided.Lost)
	return a, err
}

// isRecorded reports whether the database claims to have this recovery.
func (a *approved) isRecorded(ctx context.Context) (is bool, err error) {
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

// proveRecorded checks that claim against the head, because a recovery that is recorded does not repeat the lost withdrawals.
func (a *approved) proveRecorded(ctx context.Context) error {
	leaf, err := a.ledger.Leaf(ctx, a.decided.Size)
	if err != nil {
		return err
	}
	if !a.isOwnEntry(leaf) {
		return fmt.Errorf("%w: entry %d of the table ledger_leaf was changed", audit.ErrTampered, a.decided.Size)
	}
	return nil
}

func (a *approved) isOwnEntry(leaf audit.Leaf) bool {
	grant, _ := leaf.Hash(audit.TagGrant)
	return leaf.Op == audit.OpRecovery && grant == a.grant
}

// check verifies the warrant, and returns the officers and members after the recovery.
func (a *approved) check(ctx context.Context, recorded bool) (state *recovery.Outcome, err error) {
	entries := a.signed
	if recorded {
		entries = &recovery.Lost{}
	}

	// The file has passed through other hands, so its keys are compared with the HSMs again.
	if state, err = a.replayer.Plan(ctx, entries, a.findKeys); err != nil {
		return nil, err
	}
	if err := a.checkOfficers(a.loss, state); err != nil {
		return nil, err
	}

	err = a.checkSignatures(state.Rosters.Current())
	if err == nil && !recorded {
		err = a.checkHead(state.Head)
	}
	if err == nil && !recorded {
		err = a.checkWords(state)
	}
	if err == nil {
		err = a.checkLoss(recorded)
	}
	if err == nil {
		err = a.checkToldOfRows()
	}
	if err != nil {
		return nil, exit.Errorf(exit.Auth, "signed approval %s: %w", a.warrant, err)
	}

	return state, nil
}

// act is what the parameters ask for.
func (a *approved) act() string {
	return fmt.Sprintf("%s %d %s %d %d", admin.RecoverLedger, a.decided.Size, a.decided.Root, a.decided.Common, a.decided.Known)
}

func (a *approved) checkSignatures(roster quorum.Roster) error {
	w := &a.file.Warrant
	list, _, err := w.Check(a.loss.Ledger, roster.Digest(), time.Now())
	if err != nil {
		return err
	}

	for i, v := range w.Votes { // the grant is derived from their positions
		if v.Leaf != uint64(i) {
			return fmt.Errorf("%w: vote %d is at position %d", quorum.ErrNotGranted, v.Leaf, i)
		}
	}

	p, err := quorum.DecodeProposal(w.Proposal)
	if err != nil {
		return err
	}
	if p.Action != admin.RecoverLedger || p.Parameters != a.digest || !slices.Equal(list, []string{a.act()}) {
		return fmt.Errorf("%w: the officers signed %q, with other parameters than these", quorum.ErrNotGranted, list)
	}

	return nil
}

// checkHead checks that the officers signed for continuing from exactly this tree.
func (a *approved) checkHead(head audit.Head) error {
	if here := quorum.RecoverAct(head.Size, head.Root(), a.decided.Common, a.decided.Known); here != a.act() {
		return fmt.Errorf("%w: the officers signed %q; here it would be %q: this signed approval was already used, "+
			"or the database has changed. Ask them again: --request", quorum.ErrNotGranted, a.act(), here)
	}
	return nil
}

// checkWords checks that the officers read what will happen: of the entries they see only a digest.
func (a *approved) checkWords(plan *recovery.Outcome) error {
	const again = "Make all HSMs reachable, or ask the officers again: --request"
	if untold := slices.Concat(notIn(a.decided.Back, plan.Back), notIn(a.decided.NotBack, plan.NotBack)); len(untold) > 0 {
		return fmt.Errorf("%w: the request does not tell the officers %q. %s", quorum.ErrNotGranted, untold[0], again)
	}
	for _, line := range a.decided.Back {
		if !slices.Contains(plan.Back, line) && !isCut(line) && !strings.HasPrefix(line, recovery.NotChecked) {
			return fmt.Errorf("%w: the request tells the officers %q, which would not come back. %s", quorum.ErrNotGranted, line, again)
		}
	}
	return nil
}

// notIn returns the lines that a request's list lacks, unless that says itself that it was cut.
func notIn(list, lines []string) []string {
	if slices.ContainsFunc(list, isCut) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(list, line) })
}

func isCut(line string) bool {
	return strings.HasPrefix(line, "and ") && strings.HasSuffix(line, moreLines)
}

// checkLoss refuses a loss other than the one that the officers saw. Of several nodes, one may have written after the one that
// made the request.
func (a *approved) checkLoss(recorded bool) error {
	switch done := a.loss.Recovered[a.grant]; {
	case done && !recorded:
		return fmt.Errorf("%w: this signed approval was already used. Ask the officers again: --request", quorum.ErrNotGranted)
	case !done && (a.loss.Common < a.decided.Common || a.loss.Known > a.decided.Known && !a.db.Shared()):
		return fmt.Errorf(
			"%w: the officers signed that entries %d to %d are abandoned; here it would be %d to %d. Ask them again: --request",
			quorum.ErrNotGranted, a.decided.Common, a.decided.Known, a.loss.Common, a.loss.Known)
	}
	return nil
}

func (a *approved) record(ctx context.Context) error {
	var f audit.Fields
	f.List(audit.TagWarrant, a.file.Warrant.Evidence()...)
	f.Hash(audit.TagGrant, a.grant)
	f.Uint64(audit.TagCommon, a.decided.Common)
	f.Uint64(audit.TagKnown, a.decided.Known)
	f.Bytes(audit.TagCheckpoint, []byte(a.loss.Checkpoint))
	f.Text(audit.TagReason, a.decided.Reason)

	leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpRecovery, Ledger: a.loss.Ledger, ID: audit.NewOpID(), Time: time.Now(),
		Closes: audit.NoIndex, Fields: f}
	err := a.ledger.Replay(func(tx *audit.Replay) error {
		done, err := a.replayer.Run(ctx, tx, a.signed)
		if err != nil {
			return err
		}
		if err := a.checkHead(done.Head); err != nil {
			return err
		}

		writeList(&a.report, "Came back", done.Back)
		writeList(&a.report, "Did not come back from the lost time", append(done.NotBack, fates().GoneInRecovery()...))
		if _, err := tx.Append(leaf, nil, audit.PutRecovery{Replayed: done.Replayed}); err != nil {
			return err
		}

		if a.replacement == nil {
			return nil
		}
		return a.replacement.Append(tx, a.loss.Ledger, done.Head)
	})
	if err != nil {
		return fmt.Errorf("recording the recovery: %w", err)
	}

	return nil
}

// replayOwn puts back what this node's journal has and the request lacks. The same rules hold, so it needs no second approval.
func (a *approved) replayOwn(ctx context.Context) (*recovery.Lost, error) {
	own := fates().Gather(a.loss)
	own.Skip(a.signed)
	plan, err := a.replayer.Plan(ctx, own, a.findKeys)
	if err != nil {
		return nil, err
	}
	if len(plan.Unchecked) > 0 {
		return nil, exit.Errorf(exit.Failure, "only this node knows of the keys %s, and their HSMs cannot be asked. Make them "+
			"reachable and run this again, or ask the officers from this node: --request", strings.Join(plan.Unchecked, ", "))
	}

	if plan.Replayed > 0 {
		err = a.ledger.Replay(func(tx *audit.Replay) (err error) {
			plan, err = a.replayer.Run(ctx, tx, own)
			return err
		})
	}
	if err != nil {
		return nil, err
	}

	writeList(&a.report, "Came back from this node's journal", plan.Back)
	notBack := slices.DeleteFunc(plan.NotBack, func(line string) bool { return slices.Contains(a.decided.NotBack, line) })
	writeList(&a.report, "Did not come back from this node's journal", notBack)
	return own, nil
}

// revoke does the CA's part.
func (a *approved) revoke(ctx context.Context, serials []audit.LostSerial) error {
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- a.ledger.Run(running) }()
	revoked, strange, err := revocation.Recover(ctx, a.ledger, a.db.CAStorage(), a.grant, serials)
	stop()
	if err := errors.Join(err, <-done); err != nil {
		return err
	}

	fmt.Fprintf(&a.report,
		"\nThe audit log continues after entry %d: that is on record, with the officers' signatures. %d serials were revoked.\n",
		a.decided.Size-1, revoked)
	if strange > 0 {
		fmt.Fprintf(&a.report, "%d serials belong to issuers that did not come back: they cannot be revoked here.\n", strange)
	}

	return nil
}

func (a *approved) setAsideAnchors(ctx context.Context) error {
	if a.anchor == "" || a.loss.Known <= a.decided.Known {
		return nil
	}
	aside := fmt.Sprintf("%s.before-%x", a.anchor, a.grant[:4])
	moved, err := a.ledger.SetAsideAnchors(ctx, a.anchor, aside, a.decided.Known)
	if moved > 0 {
		fmt.Fprintf(&a.report, "This node knew %d entries, the request %d. The audit log does not explain %d checkpoints between these "+
			"sizes; they are now only in %s. Keep that file for your auditors.\n", a.loss.Known, a.decided.Known, moved, aside)
	}
	return err
}

// tellSigner delivers the officers' decisions to the signer, if there is one. On a new machine, the operator has named its ledger, and
// the officers have just shown with their signatures who they are.
func (a *approved) tellSigner(ctx context.Context) error {
	if a.cfg.Signer() == nil {
		return nil
	}

	decisions, err := server.ReadDecisions(ctx, a.db)
	if err != nil {
		return err
	}
	if a.namedLedger == "" {
		return decisions.Deliver(ctx, a.cfg)
	}
	return decisions.Found(ctx, a.cfg, a.namedLedger, a.file.Warrant.Roster.Digest())
}

// tellMembers lets this node's workers sign checkpoints of the shorter ledger.
func (a *approved) tellMembers(ctx context.Context) error {
	if err := a.tellSigner(ctx); err != nil {
		return fmt.Errorf("telling the signer of the recovery: %w", err)
	}

	members, err := a.members(a.state.Members)
	if err != nil {
		return err
	}

	first, _ := a.loss.Genesis.Hash(audit.TagRoster)
	command.Stderr.Show("telling the HSMs to resume checkpoints")

	err = rollback.Record(ctx, members, rollback.Decision{
		Ledger:  a.loss.Ledger,
		First:   first,
		Rosters: a.state.Rosters,
		Size:    a.decided.Size,
		Act:     a.act(),
		Warrant: &a.file.Warrant,
	})

	command.Stderr.End()
	if err != nil { // not fatal: a worker learns of a recovery from the ledger too
		a.log.Warn("an HSM was not told of the recovery, and learns of it from the server. If it has signed later checkpoints than "+
			"the request knows of, it would stop all signing: run this again within two hours when it can be reached", "err", err)
	}

	return nil
}
