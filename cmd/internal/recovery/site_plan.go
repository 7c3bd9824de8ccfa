package local

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// writeRequest says what would happen, and writes the one request for it.
func (d *disaster) writeRequest(ctx context.Context) error {
	if err := d.leaveRoot(ctx); err != nil {
		return err
	}
	if server.ExpectsLists(d.cfg) && !d.hasLists() {
		d.warnings = append(d.warnings, "an earlier attempt has not imported its CRLs or SSH lists, and this request names none: "+
			"what only they revoke would be valid again")
	}

	db, err := d.chooseDatabase(ctx, 0)
	if err != nil {
		return err
	}
	tokens, err := askTokens(ctx, d.cfg)
	if err != nil {
		return err
	}
	if db == nil {
		return d.requestRestore(tokens)
	}

	journals := d.chooseJournals(db)
	staged, err := d.staged(d.cfg, db, journals)
	if err != nil {
		return err
	}

	r := d.newRecoverer(db, journals)
	return r.opened(ctx, staged, func(ctx context.Context) error {
		plan, err := r.plan(ctx)
		if err != nil {
			return err
		}
		issuers, err := issuersIn(ctx, r.db)
		if err != nil {
			return err
		}
		if _, r.lists, err = d.keptLists(issuers); err != nil {
			return err
		}

		w, err := r.draft(plan)
		if err != nil {
			return err
		}
		working := workingHSMs(tokens, plan.Members)
		takeover := ""
		if len(working) == 0 {
			if w.Replacement, takeover, err = d.draftReplacement(ctx, r, plan, tokens); err != nil {
				return err
			}
		}
		if err := d.save(w); err != nil {
			return err
		}

		var b strings.Builder
		writeList(&b, "Found", slices.Concat(d.found(db, journals), hsmsInWords(working, tokens), r.lists))
		fmt.Fprintf(&b, "\n%s%s", plan.inWords(), takeover)

		hasSecret := d.foundSecret == nil && r.unchecked != withoutSecret
		nothingLost := db.inPlace() && journals.local && hasSecret && !plan.provesLoss() && takeover == ""
		if nothingLost && len(d.warnings) == 0 {
			b.WriteString("\nNothing shows a loss. If the database and the journals are current, just start the server.\n" +
				"Continue if they were restored from a copy.\n")
		}
		return d.printRequest(strings.TrimPrefix(b.String(), "\n"), plan.Rosters.Current())
	})
}

// newRecoverer returns one that always continues: the operator has called this a disaster, even if no journal proves it.
func (d *disaster) newRecoverer(db *leftDatabase, journals leftJournals) *recoverer {
	r := &recoverer{requestFiles: d.requestFiles, others: journals.others, oldCopy: true}
	r.reason = cmp.Or(d.reason, "recovery from "+db.from)
	r.lacks = slices.Concat(d.warningLines(), db.unread, journals.notes)
	r.followed = journals.followed
	return r
}

// warningLines returns the warnings as the officers read them.
func (d *disaster) warningLines() (lines []string) {
	for _, warning := range d.warnings {
		lines = append(lines, "WARNING: "+warning)
	}
	return lines
}

// found describes the database and the journals that are used.
func (d *disaster) found(db *leftDatabase, journals leftJournals) []string {
	lines := []string{fmt.Sprintf("%s: %d entries, verified", db.from, db.size)}
	if journals.local {
		lines = append(lines, "the journals of this node")
	}
	if journals.own != nil {
		lines = append(lines, "the journals in "+journals.own.From)
	}
	for _, other := range journals.others {
		lines = append(lines, "the journals in "+other.From)
	}
	if d.foundSecret != nil && !d.rehearse {
		lines = append(lines, "the database secret, which this node lacks and will get")
	}
	return lines
}

func hsmsInWords(working []string, tokens []token) []string {
	if len(working) == 0 {
		return append([]string{"no HSM that answers"}, silent(tokens)...)
	}
	return append([]string{"HSMs that answer: " + strings.Join(working, ", ")}, silent(tokens)...)
}

// draftReplacement returns the request that lets the backup token take over, and what that means.
func (d *disaster) draftReplacement(
	ctx context.Context, r *recoverer, plan plannedRecovery, tokens []token,
) (w *requests.WarrantFile, inWords string, err error) {
	replacement, err := d.findReplacement(ctx, r, plan, tokens)
	if err != nil {
		return nil, "", err
	}
	if replacement == nil {
		return nil, "", errNoToken("none of the CA's HSMs answers, and none of its backup HSMs does", tokens)
	}

	w, p, err := replacement.draft(ctx)
	if err != nil {
		return nil, "", err
	}
	return w, "\n" + replacementInWords(p, "would become") +
		"\nThe lost HSMs are removed for good. If they are only unreachable, connect them and run this again instead.\n", nil
}

// findReplacement plans the replacement by a backup token that answers. It returns nil if none does.
func (d *disaster) findReplacement(ctx context.Context, r *recoverer, plan plannedRecovery, tokens []token) (found *replacer, err error) {
	err = d.afterReplay(ctx, r, plan.lost, plan.Replayed, func(db *tables.Store) error {
		serials, err := backupSerials(ctx, db)
		if err != nil {
			return err
		}
		if name := tokenWith(tokens, serials...); name != "" {
			found, err = d.planReplacement(ctx, db, name, plan.Head)
		}
		return err
	})
	return found, err
}

func (d *disaster) printRequest(plan string, roster quorum.Roster) error {
	command.Stderr.End()
	_, err := fmt.Fprintf(d.out, "%s\nRequest %s\n\n%s", plan, d.howToSign(roster), d.howToCarryOut())
	return err
}

func (d *disaster) howToCarryOut() string {
	return fmt.Sprintf("Then:\n\n  %s --warrant %s\n", d.again, plaintext.ShellQuote(d.request))
}

// rehearsal goes through a recovery from the newest backup as far as is possible without the officers. It reads neither the database
// nor the journals of the settings, and asks no HSM.
func (d *disaster) rehearsal(ctx context.Context) error {
	d.cfg.LeaveSignerAlone()
	d.cfg.IgnoreAbsentSigner()
	if len(d.cfg.HSM.Backups) == 0 {
		d.cfg.IgnoreSigner()
	}
	if err := d.leaveRoot(ctx); err != nil {
		return err
	}
	db, err := d.chooseDatabase(ctx, 0)
	if err != nil {
		return err
	}
	if db == nil {
		return d.errNoBackup()
	}

	withoutHSMs := *d.cfg
	withoutHSMs.HSM.Members = nil
	withoutHSMs.NodeID = "rehearsal"
	tokens, err := askTokens(ctx, &withoutHSMs)
	if err != nil {
		return err
	}
	journals := d.chooseJournals(db)
	staged, err := d.staged(&withoutHSMs, db, journals)
	if err != nil {
		return err
	}

	var plan plannedRecovery
	var replacement *replacer
	r := d.newRecoverer(db, journals)
	err = r.opened(ctx, staged, func(ctx context.Context) (err error) {
		if plan, err = r.plan(ctx); err != nil {
			return err
		}
		replacement, err = d.findReplacement(ctx, r, plan, tokens)
		return err
	})
	if err != nil {
		return err
	}

	// If tokens answer and none was chosen, they hold none of the keys, although the operator counts on them.
	for _, t := range tokens {
		if t.err == nil && replacement == nil {
			d.warnings = append(d.warnings, t.name+" is not a backup token of this CA; see chancery hsm backup --designate")
		}
	}

	var b strings.Builder
	writeList(&b, "Found", slices.Concat(d.found(db, journals), silent(tokens)))
	fmt.Fprintf(&b, "\n%s", plan.inWords())
	verdict := d.judgeRehearsal(&b, db, replacement)

	command.Stderr.End()
	if _, err := io.WriteString(d.out, strings.TrimPrefix(b.String(), "\n")); err != nil {
		return err
	}
	return verdict
}

// judgeRehearsal ends the report, and returns an error if a recovery would lose what the backup should hold.
func (d *disaster) judgeRehearsal(report *strings.Builder, db *leftDatabase, replacement *replacer) error {
	keys := "The keys were not tested, because no backup HSM is connected."
	if replacement != nil {
		passed, failed := replacement.plan.Proved()
		writeList(report, "Keys that would be lost with the HSMs", replacement.plan.NotBack())
		if failed > 0 {
			return exit.Errorf(exit.Verify, "the backup HSM cannot restore %d of its keys", failed)
		}
		keys = fmt.Sprintf("The backup HSM %s has proved its keys (%d).", replacement.member, passed)
	}

	if b := d.left.Backup; b != nil && d.maxAge > 0 && time.Since(b.Made).Abs() > d.maxAge {
		return exit.Errorf(exit.Verify, "the newest backup is dated %s, not within --max-age %v; check that backups still arrive",
			b.Made.Format(time.RFC3339), d.maxAge)
	}
	if len(d.warnings) > 0 {
		return exit.Errorf(exit.Verify, "the CA could be recovered, but not with all that it should: %s", d.warnings[0])
	}

	if len(db.unread) > 0 {
		report.WriteString("\nThe archive was not tested in full; use --config with a configuration file that says where it is.")
	}
	fmt.Fprintf(report, "\nThe CA could be recovered from this backup. %s\n", keys)
	return nil
}
