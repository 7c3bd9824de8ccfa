package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
)

// Apply does what the officers have signed. The approval says which procedure that is, and each procedure checks it. If a late step fails,
// the result describes the earlier steps.
func (s *Site) Apply(ctx context.Context, approval Approval, files Files) (Result, error) {
	proposal, err := quorum.DecodeProposal(approval.SignedApproval.Proposal)
	if err != nil {
		return Result{}, approval.refuse(exit.Verify, err)
	}

	a := &applier{Site: s, approval: approval, configFile: configFile{path: files.Config}}
	switch proposal.Action {
	case admin.Restore:
		return a.restore(ctx, files.AdminToken)
	case admin.RecoverLedger:
		return a.recover(ctx)
	}
	return Result{}, exit.Errorf(exit.Usage, "%s is not a request of chancery recover; carry it out with the command that wrote it",
		approval.Path)
}

// applier applies one approval to a site.
type applier struct {
	*Site
	approval   Approval
	configFile configFile
}

// checkedRecovery is a recovery whose signed approvals have been checked on the staged database.
type checkedRecovery struct {
	lists       server.KeptLists
	replacement *replacer // nil: there is none, or the audit log has it already

	lostArchive *archive.Segment // the newest segment, if the officers have accepted the loss of some; otherwise nil

	// What marks a journal, so that no server starts on it. A recovery that is recorded needs no mark.
	recorded bool
	common   uint64
	grant    [32]byte
}

func (ap *applier) recover(ctx context.Context) (Result, error) {
	// 1. Find the database again, and the configuration that the CA will have.
	decided, takeover, err := ap.readDecision()
	if err != nil {
		return Result{}, ap.approval.refuse(exit.Verify, err)
	}
	if takeover != nil {
		ap.configFile.open()
	}
	if err := ap.prepareNode(ctx); err != nil {
		return Result{}, err
	}

	db, err := ap.chooseDatabase(ctx, decided.Size)
	if err != nil {
		return Result{}, err
	}
	if db == nil {
		return Result{}, fmt.Errorf("%w. Name the same backups and files as for the request", ap.errNoBackup())
	}

	// 2. Nothing is installed unless the approval is for exactly this.
	if err := server.CheckServes(ap.cfg, ap.ledger); err != nil {
		return Result{}, err
	}
	journals := ap.chooseJournals(db)
	checked, err := ap.checkStaged(ctx, db, journals, takeover)
	if err != nil {
		return Result{}, err
	}

	// 3. The secret, the journals, the database and the archive.
	notes, err := ap.installer().install(ctx, db, journals, checked)
	if err != nil {
		return Result{}, err
	}
	notes = append(notes, ap.restoreArchive(ctx)...)
	audit.Failpoint("recovery-installed")

	// 4. The recovery, with the replacement in its transaction.
	if takeover != nil {
		if ap.cfg, err = ap.cfg.WithTakeover(takeover.HSM, false); err != nil {
			return Result{}, exit.With(exit.Config, err)
		}
	}
	recovered, err := ap.record(ctx, checked.replacement)
	if err != nil {
		return Result{}, err
	}

	// 5. The configuration file, the lists and the first checkpoint.
	if takeover != nil {
		notes = append(notes, ap.configFile.takeOver(takeover.HSM, false))
	}

	// A key that needs witnesses can sign its CRLs now, but not in the server until they have accepted the recovery.
	hasWitnesses := len(ap.cfg.Ledger.Witnesses) > 0

	var finished []string
	if !checked.lists.IsEmpty() || takeover != nil || hasWitnesses {
		finished, err = ap.finish(ctx, checked.lists)
	}
	if hasWitnesses {
		finished = append(finished, "Witnesses that have seen a lost entry refuse the log from now on; see docs/security/witnesses.md.")
	}
	return Result{Ledger: recovered, Replacement: takeover, Notes: append(notes, finished...)}, err
}

// readDecision returns the parameters in the file, which are not verified yet. takeover is nil if the HSMs stay.
func (ap *applier) readDecision() (decided admin.RecoverParameters, takeover *admin.ReplaceParameters, err error) {
	if decided, err = admin.DecodeParameters[admin.RecoverParameters](ap.approval.Parameters); err != nil {
		return decided, nil, err
	}
	if ap.approval.Replacement == nil {
		return decided, nil, nil
	}

	replacement, err := admin.DecodeParameters[admin.ReplaceParameters](ap.approval.Replacement.Parameters)
	return decided, &replacement, err
}

// checkStaged checks the approvals, the lists and the HSMs before anything is put in place.
func (ap *applier) checkStaged(
	ctx context.Context, db *candidateDatabase, journals chosenJournals, takeover *admin.ReplaceParameters,
) (checked checkedRecovery, err error) {
	staged, err := ap.staged(ap.cfg, db, journals)
	if err != nil {
		return checked, err
	}
	tokens, err := probeTokens(ctx, ap.cfg, ap.env.Progress)
	if err != nil {
		return checked, err
	}

	err = withApproved(ctx, ap.env, staged, ap.approval, func(a *approvedRecovery) error {
		// A complete recovery has put its database in place.
		if a.isApplied() && !db.inPlace() {
			return ap.approval.refuse(exit.Auth, errApprovalUsed)
		}

		issuers, err := issuersIn(ctx, a.db)
		if err != nil {
			return err
		}

		// Once one node has imported the lists, the others need not have them.
		imported, err := server.HasImportedLists(ctx, a.db, a.grant)
		if err != nil {
			return err
		}
		if !imported || ap.hasLists() {
			if checked.lists, err = ap.signedLists(issuers, a.decided.Lists); err != nil {
				return err
			}
		}

		checked.recorded = a.recorded
		if a.recorded {
			return ap.checkRecordedTakeover(ctx, a)
		}

		checked.common = a.decided.Common
		checked.grant = a.grant
		if checked.lostArchive, err = a.acceptedArchiveLoss(ctx, db.unread); err != nil {
			return err
		}
		if err := ap.checkHSMsAsPlanned(tokens, a, takeover); err != nil {
			return err
		}
		if takeover == nil {
			return nil
		}
		checked.replacement, err = ap.checkReplacement(ctx, a, takeover.HSM)
		return err
	})
	return checked, err
}

// acceptedArchiveLoss returns the newest archive segment if some history is unreadable, and the officers were told so.
func (a *approvedRecovery) acceptedArchiveLoss(ctx context.Context, unread []string) (*archive.Segment, error) {
	untold := slices.ContainsFunc(unread, func(line string) bool { return !slices.Contains(a.decided.NotBack, line) })
	if len(unread) == 0 || untold {
		return nil, nil
	}

	newest, err := a.db.History().Newest(ctx)
	if err != nil {
		return nil, err
	}
	return &newest, nil
}

// checkRecordedTakeover checks that the replacement in the file is the one that the audit log has. Its parameters decide how the
// configuration file is changed, and which checkpoint key the operator is told to keep.
func (ap *applier) checkRecordedTakeover(ctx context.Context, a *approvedRecovery) error {
	w := ap.approval.Replacement
	if w == nil {
		return nil
	}

	proposal, err := quorum.DecodeProposal(w.SignedApproval.Proposal)
	if err != nil {
		return exit.With(exit.Verify, err)
	}
	parameters, err := quorum.CanonicalParameters(w.Parameters)
	if err != nil {
		return exit.With(exit.Verify, err)
	}

	var entry audit.Leaf
	if at := a.decided.Size + 1; at < a.ledger.Head().Size {
		if entry, err = a.ledger.Leaf(ctx, at); err != nil {
			return err
		}
	}

	grant, _ := entry.Hash(audit.TagGrant)
	recorded := entry.ReplacesWithRecovery() && grant == w.SignedApproval.Grant()
	if !recorded || proposal.Parameters != quorum.ParametersDigest(parameters) {
		return exit.Errorf(exit.Auth, "signed approval %s: the audit log has its recovery, "+
			"but not the replacement of HSMs that it names", ap.approval.Path)
	}
	return nil
}

// checkHSMsAsPlanned refuses if the HSMs have come back or gone since the request.
func (ap *applier) checkHSMsAsPlanned(tokens []token, a *approvedRecovery, takeover *admin.ReplaceParameters) error {
	working := workingHSMs(tokens, a.state.HSMs)
	switch {
	case takeover != nil && len(working) > 0:
		return exit.Errorf(exit.Failure, "the request replaces the HSMs, but %s answers again. Nothing was changed; make a new request",
			strings.Join(working, " and "))
	case takeover == nil && len(working) == 0:
		return exit.Errorf(exit.HSM, "no HSM answers, and %s does not replace them: %s. Nothing was changed. Connect them, or make a "+
			"new request and sign it with this version of chancery", ap.approval.Path, strings.Join(unresponsive(tokens), "; "))
	}
	return nil
}

func (ap *applier) checkReplacement(ctx context.Context, a *approvedRecovery, token string) (r *replacer, err error) {
	err = ap.afterReplay(ctx, a.session, a.signed, a.state.Replayed, func(db *tables.Store) (err error) {
		r, err = ap.planReplacement(ctx, db, token, a.state.Head)
		return err
	})
	if err != nil {
		return nil, err
	}

	if _, err := r.checkApproval(ap.approval.replacement()); err != nil {
		return nil, ap.approval.refuse(exit.Auth, err)
	}
	return r, nil
}

// record applies the recovery to the configured database and journals.
func (ap *applier) record(ctx context.Context, replacement *replacer) (result *LedgerResult, err error) {
	options := applyOptions{confirmedLedger: ap.ledger}
	if replacement != nil {
		if options.replacement, _, err = replacement.unwrap(ctx, ap.approval.replacement()); err != nil {
			return nil, err
		}
	}

	err = withApproved(ctx, ap.env, ap.cfg, ap.approval, func(a *approvedRecovery) (err error) {
		result, err = a.apply(ctx, options)
		return err
	})
	return result, err
}
