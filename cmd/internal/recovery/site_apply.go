package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// carryOut does what the officers have signed. The file says which procedure that is, and each checks its own warrant.
func (d *disaster) carryOut(ctx context.Context) error {
	proposal, err := quorum.DecodeProposal(d.file.Warrant.Proposal)
	if err != nil {
		return exit.Errorf(exit.Verify, "signed approval %s: %w", d.warrant, err)
	}

	switch proposal.Action {
	case admin.Restore:
		return d.carryOutRestore(ctx)
	case admin.RecoverLedger:
		return d.carryOutRecovery(ctx)
	}
	return exit.Errorf(exit.Usage, "%s is not a request of chancery recover; carry it out with the command that wrote it", d.warrant)
}

// checkedRecovery is a recovery whose warrants have been checked on the staged database.
type checkedRecovery struct {
	lists       server.KeptLists
	replacement *replacer // nil: there is none, or the ledger has it already

	// begin marks a journal, so that no server starts on it. It is nil if the ledger has the recovery already.
	begin func(*audit.Journal) error
}

func (d *disaster) carryOutRecovery(ctx context.Context) error {
	// 1. Find the database again, and the settings that the CA will have.
	decided, takeover, err := d.readDecision()
	if err != nil {
		return exit.Errorf(exit.Verify, "signed approval %s: %w", d.warrant, err)
	}
	if takeover != nil {
		d.settings.open()
	}
	if err := d.leaveRoot(ctx); err != nil {
		return err
	}

	db, err := d.chooseDatabase(ctx, decided.Size)
	if err != nil {
		return err
	}
	if db == nil {
		return fmt.Errorf("%w. Name the same backups and files as for the request", d.errNoBackup())
	}

	// 2. Nothing is put in place unless the warrants are for exactly this.
	if err := server.CheckServes(d.cfg, d.ledger); err != nil {
		return err
	}
	journals := d.chooseJournals(db)
	checked, err := d.checkStaged(ctx, db, journals, takeover)
	if err != nil {
		return err
	}

	// 3. The journals come first, with a mark that keeps a server from starting on the copy, should this be interrupted.
	if err := d.installSecret(); err != nil {
		return err
	}
	done, err := d.installJournals(journals)
	if err != nil {
		return err
	}
	if checked.begin != nil && !db.inPlace() {
		if err := d.markJournal(checked.begin); err != nil {
			return err
		}
	}
	if err := server.ExpectLists(d.cfg, checked.lists); err != nil {
		return err
	}
	installed, err := d.installDatabase(ctx, db)
	if err != nil {
		return err
	}
	audit.Failpoint("recovery-installed")
	done = append(done, installed...)

	// 4. The recovery, with the replacement in its transaction.
	if takeover != nil {
		if d.cfg, err = d.cfg.WithTakeover(takeover.Member, false); err != nil {
			return exit.With(exit.Config, err)
		}
	}
	report, err := d.record(ctx, checked.replacement)
	if err != nil {
		return err
	}

	// 5. The settings, the lists and the first checkpoint.
	if takeover != nil {
		done = append(done, d.settings.takeOver(takeover.Member, false))
		report += "\n" + replacementInWords(*takeover, "is now") + "\n" + afterReplacement + "\n"
	}

	// A key that needs witnesses can sign its CRLs now, but not in the server until they have accepted the recovery.
	hasWitnesses := len(d.cfg.Ledger.Witnesses) > 0

	var finished []string
	if !checked.lists.IsEmpty() || takeover != nil || hasWitnesses {
		finished, err = d.finish(ctx, checked.lists)
	}
	if hasWitnesses {
		finished = append(finished, "Witnesses that have seen a lost entry refuse the log from now on; see docs/security/witnesses.md.")
	}
	return errors.Join(d.printDone(append(done, finished...), report), err)
}

func (d *disaster) markJournal(mark func(*audit.Journal) error) error {
	journal, err := audit.OpenJournal(d.cfg.Ledger.Journal)
	if err != nil {
		return err
	}
	return errors.Join(mark(journal), journal.Close())
}

// readDecision returns the parameters in the file, which are not verified yet. takeover is nil if the HSMs stay.
func (d *disaster) readDecision() (decided admin.RecoverParameters, takeover *admin.ReplaceParameters, err error) {
	if decided, err = admin.DecodeParameters[admin.RecoverParameters](d.file.Parameters); err != nil {
		return decided, nil, err
	}
	if d.file.Replacement == nil {
		return decided, nil, nil
	}

	replacement, err := admin.DecodeParameters[admin.ReplaceParameters](d.file.Replacement.Parameters)
	return decided, &replacement, err
}

// checkStaged checks the warrants, the lists and the HSMs before anything is put in place.
func (d *disaster) checkStaged(
	ctx context.Context, db *leftDatabase, journals leftJournals, takeover *admin.ReplaceParameters,
) (checked checkedRecovery, err error) {
	staged, err := d.staged(d.cfg, db, journals)
	if err != nil {
		return checked, err
	}
	tokens, err := askTokens(ctx, d.cfg)
	if err != nil {
		return checked, err
	}

	r := &recoverer{requestFiles: d.requestFiles}
	err = r.opened(ctx, staged, func(ctx context.Context) error {
		a, err := r.checkWarrant(ctx)
		if err != nil {
			return err
		}
		issuers, err := issuersIn(ctx, r.db)
		if err != nil {
			return err
		}

		// Once one node has imported the lists, the others need not have them.
		imported, err := server.HasImportedLists(ctx, r.db, a.grant)
		if err != nil {
			return err
		}
		if !imported || d.hasLists() {
			if checked.lists, err = d.signedLists(issuers, a.decided.Lists); err != nil {
				return err
			}
		}

		if a.recorded {
			return d.checkRecordedTakeover(ctx, a)
		}
		checked.begin = func(j *audit.Journal) error { return j.BeginRecovery(a.decided.Common, a.grant) }
		if err := d.checkHSMsAsPlanned(tokens, a, takeover); err != nil {
			return err
		}
		if takeover == nil {
			return nil
		}
		checked.replacement, err = d.checkReplacement(ctx, a, takeover.Member)
		return err
	})
	return checked, err
}

// checkRecordedTakeover checks that the replacement in the file is the one that the ledger has. Its parameters decide how the settings
// are changed, and which checkpoint key the operator is told to keep.
func (d *disaster) checkRecordedTakeover(ctx context.Context, a *approved) error {
	w := d.file.Replacement
	if w == nil {
		return nil
	}

	proposal, err := quorum.DecodeProposal(w.Warrant.Proposal)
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
	recorded := entry.ReplacesWithRecovery() && grant == w.Warrant.Grant()
	if !recorded || proposal.Parameters != quorum.ParametersDigest(parameters) {
		return exit.Errorf(exit.Auth, "signed approval %s: the audit log has its recovery, "+
			"but not the replacement of HSMs that it names", d.warrant)
	}
	return nil
}

// checkHSMsAsPlanned refuses if the HSMs have come back or gone since the request.
func (d *disaster) checkHSMsAsPlanned(tokens []token, a *approved, takeover *admin.ReplaceParameters) error {
	working := workingHSMs(tokens, a.state.Members)
	switch {
	case takeover != nil && len(working) > 0:
		return exit.Errorf(exit.Failure, "the request replaces the HSMs, but %s answers again. Nothing was changed; make a new request",
			strings.Join(working, " and "))
	case takeover == nil && len(working) == 0:
		return exit.Errorf(exit.HSM, "no HSM answers, and %s does not replace them: %s. Nothing was changed. Connect them, or make a "+
			"new request and sign it with this version of chancery", d.warrant, strings.Join(silent(tokens), "; "))
	}
	return nil
}

func (d *disaster) checkReplacement(ctx context.Context, a *approved, token string) (r *replacer, err error) {
	err = d.afterReplay(ctx, a.recoverer, a.signed, a.state.Replayed, func(db *tables.Store) (err error) {
		r, err = d.planReplacement(ctx, db, token, a.state.Head)
		return err
	})
	if err != nil {
		return nil, err
	}

	if _, err := r.approved(d.file.Replacement); err != nil {
		return nil, exit.Errorf(exit.Auth, "signed approval %s: %w", d.warrant, err)
	}
	return r, nil
}

// record carries the recovery out on the database and the journals of the settings.
func (d *disaster) record(ctx context.Context, replacement *replacer) (report string, err error) {
	r := &recoverer{requestFiles: d.requestFiles, doesTheRest: true, namedLedger: d.ledger}
	if replacement != nil {
		if r.replacement, _, err = replacement.unwrap(ctx, d.file.Replacement); err != nil {
			return "", err
		}
	}

	err = r.opened(ctx, d.cfg, func(ctx context.Context) (err error) {
		report, err = r.recover(ctx)
		return err
	})
	return report, err
}

func (d *disaster) printDone(done []string, report string) error {
	command.Stderr.End()
	var b strings.Builder
	for _, line := range done {
		fmt.Fprintln(&b, plaintext.Visible(line))
	}
	_, err := io.WriteString(d.out, strings.TrimPrefix(b.String()+report, "\n"))
	return err
}
