package local

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin/quorum"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/recovery"
	"chancery/internal/exit"
)

func replaceHSMsCommand() *cobra.Command {
	var at snapshotFlags
	var options recovery.ReplaceOptions
	var r requestFiles
	c := &cobra.Command{
		Use:   "replace-hsms --hsm NAME --ledger ID [--dir DIR | --config FILE] (--request FILE | --warrant FILE)",
		Short: "Replace lost HSMs with the backup HSM, and keep the database",
		Example: "  chancery recover replace-hsms --hsm far --ledger 4f2a… --request replace.json\n" +
			"  chancery recover replace-hsms --hsm far --ledger 4f2a… --warrant replace.json",
		Long: "For a CA that has lost every HSM, but not its database. Stop all nodes. In the configuration file, delete the lost HSMs\n" +
			"and move the backup HSM from hsm.backups to hsm.members. --request FILE verifies the database, verifies the keys on\n" +
			"the token, generates a checkpoint key there, and writes the request. A quorum of officers signs it with\n" +
			"chancery approve sign --file FILE --officer NAME --officer-key FILE. Then --warrant FILE unwraps the keys, " +
			"makes the token an\n" +
			"HSM of the cluster and removes the lost ones. Keys that the token lacks stay lost. If interrupted, run it again.\n" +
			"chancery recover does all this too, also if the database is lost or behind its journals.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			options.ConfigName = at.name(c)
			if options.HSM == "" || options.Ledger == "" || (r.request == "") == (r.signedApproval == "") {
				return exit.Errorf(exit.Usage, "give --hsm NAME, --ledger ID, and either --request FILE or --warrant FILE")
			}
			if err := checkLedgerID(options.Ledger); err != nil {
				return err
			}

			err := r.onDatabase(c, at, func(ctx context.Context, cfg *config.Config) error { return r.replaceHSMs(ctx, cfg, options) })
			if errors.Is(err, quorum.ErrNotGranted) {
				return exit.With(exit.Auth, err)
			}

			return err
		},
	}

	at.flags(c)
	c.Flags().StringVar(&options.HSM, "hsm", "", "the backup HSM's name in hsm.members")
	c.Flags().StringVar(&options.Ledger, "ledger", "", ledgerUsage)
	r.flags(c)
	return command.NeedsNone(c, "works on a database that no server uses, with a signed approval")
}

func checkLedgerID(id string) error {
	if len(id) != 64 || strings.Trim(strings.ToLower(id), "0123456789abcdef") != "" {
		return exit.Errorf(exit.Usage, "--ledger is the %s", ledgerUsage)
	}
	return nil
}

// replaceHSMs runs chancery recover replace-hsms.
func (r *requestFiles) replaceHSMs(ctx context.Context, cfg *config.Config, options recovery.ReplaceOptions) error {
	if r.signedApproval != "" {
		replaced, err := recovery.ApplyReplacement(ctx, r.env, cfg, options, r.approval)
		if errors.Is(err, recovery.ErrAlreadyReplaced) {
			return r.print("This replacement was already carried out; start the server.\n")
		}
		if err != nil {
			return err
		}
		return r.print(formatReplaced(replaced))
	}

	plan, err := recovery.PlanReplacement(ctx, r.env, cfg, options, r.lifetime)
	if err != nil {
		return err
	}
	if err := r.save(plan.Request); err != nil {
		return err
	}
	return r.print(formatReplacement(plan.Replacement, "would become") + "\nrequest " + r.howToSign(plan.Request) + "\n")
}
