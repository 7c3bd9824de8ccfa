package local

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/recovery"
	"chancery/cmd/internal/recovery/inputs"
	"chancery/internal/exit"
)

func auditLogOnlyCommand() *cobra.Command {
	var at snapshotFlags
	var journals []string
	var reason string
	var oldCopy bool
	var r requestFiles
	c := &cobra.Command{
		Use:   "audit-log-only [--dir DIR | --config FILE] (--request FILE --reason TEXT [--journal FILE]… | --warrant FILE)",
		Short: "Continue from a database that lost its newest entries, without using the HSMs",
		Example: "  chancery recover audit-log-only --request recovery.json --reason \"database restored from last night\"\n" +
			"  chancery recover audit-log-only --warrant recovery.json",
		Long: "The server refuses to start on a database that is older than its own journals. Restore a newer copy if you\n" +
			"have one. If not, the officers can decide to continue from the older database; that decision is recorded in the audit\n" +
			"log permanently. With the servers stopped, --request FILE shows what can and cannot be restored from the journal, and\n" +
			"writes the request. A quorum of officers signs it with chancery approve sign --file FILE --officer NAME --officer-key\n" +
			"FILE. Then --warrant FILE restores keys, the officers' decisions and revocations of access, revokes every certificate\n" +
			"from the lost period, and lets CRLs and checkpoints resume. With several nodes, run it with the same signed approval on\n" +
			"each before starting any server. chancery recover does all this too, and also finds the backup and replaces lost HSMs.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if (r.request == "") == (r.signedApproval == "") || (r.request != "") != (reason != "") ||
				r.signedApproval != "" && journals != nil {
				return exit.Errorf(exit.Usage, "give either --request FILE, --reason TEXT and any --journal FILE, or --warrant FILE")
			}
			if oldCopy && r.request == "" {
				return exit.Errorf(exit.Usage, "--old-copy requires --request")
			}

			options := recovery.LedgerOptions{Reason: reason, Lifetime: r.lifetime}
			if oldCopy {
				options.Loss = recovery.LossAssumed
			}
			for _, path := range journals {
				options.Journals = append(options.Journals, inputs.Journals{Intents: path, From: "--journal " + path})
			}

			return r.onDatabase(c, at, func(ctx context.Context, cfg *config.Config) error { return r.recoverLedger(ctx, cfg, options) })
		},
	}

	at.flags(c)
	c.Flags().StringVar(&reason, "reason", "", "what happened; the officers sign it and it is recorded in the audit log")
	c.Flags().StringArrayVar(&journals, "journal", nil, "journal of another node, with its FILE.decisions beside it; repeatable")
	c.Flags().BoolVar(&oldCopy, "old-copy", false, "the database and the journals are both from a backup, so the loss cannot be detected")
	r.flags(c)
	return command.NeedsNone(c, "works on a database that no server uses, with a signed approval")
}

// recoverLedger runs chancery recover audit-log-only.
func (r *requestFiles) recoverLedger(ctx context.Context, cfg *config.Config, options recovery.LedgerOptions) error {
	if r.signedApproval != "" {
		result, err := recovery.ApplyLedger(ctx, r.env, cfg, r.approval)
		if result == nil {
			return err
		}

		note := ""
		if len(cfg.Ledger.Witnesses) > 0 {
			note = "\nA CA whose key needs witnesses publishes these revocations only once they have accepted the recovery.\n"
		}
		return errors.Join(r.print(formatLedgerResult(result, note)), err)
	}

	plan, err := recovery.PlanLedger(ctx, r.env, cfg, options)
	if err != nil {
		return err
	}
	if err := r.save(plan.Request); err != nil {
		return err
	}
	return r.print(formatLedgerPlan(plan.Ledger) + "\nRequest " + r.howToSign(plan.Request) + "\n")
}
