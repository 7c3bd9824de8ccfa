package local

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"chancery/audit"
	"chancery/audit/verify"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/health"
)

func auditRepairCommand() *cobra.Command {
	var at snapshotFlags
	c := &cobra.Command{
		Use:     "repair [--dir DIR | --config FILE]",
		Short:   "Undo unauthorized changes to the database",
		Example: "  chancery audit repair",
		Long: "Rewrites the tables that grant and revoke access from the copy that the database secret protects, and records\n" +
			"that in the audit log. Stop this node's server first. Exit code 7 if damaged tables remain that have no such copy.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, options, err := at.stoppedNode(c)
			if err != nil {
				return err
			}
			repaired, left, err := server.RepairRows(c.Context(), cfg, options)
			if err != nil {
				return err
			}

			if len(repaired) > 0 {
				plaintext.Printf(c.OutOrStdout(), "Repaired these tables: %s\n", strings.Join(repaired, ", "))
			}
			if len(left) > 0 {
				return exit.Errorf(exit.Verify, "these tables cannot be repaired: %s; see %s",
					strings.Join(left, ", "), health.ProtectionPage)
			}
			return plaintext.Printf(c.OutOrStdout(), "The tables that grant access are as the servers wrote them.\n"+
				"This has not checked the audit log's own tables: run chancery audit verify.\n")
		},
	}

	at.flags(c)
	return command.NeedsNone(c, "works on the database of a stopped node, with the database secret")
}

func auditAdoptCommand() *cobra.Command {
	var at snapshotFlags
	var asked server.Adoption
	var previousSource string
	c := &cobra.Command{
		Use:   "adopt [--dir DIR | --config FILE] --reason TEXT [--previous-secret SOURCE | --accept-loss]",
		Short: "Accept the database as it is, and protect it with this node's database secret",
		Example: "  chancery audit adopt --reason \"the secret is lost\" --accept-loss\n" +
			"  chancery audit adopt --reason \"a new secret\" --previous-secret file:old-secret",
		Long: "Use this if the database secret is lost or must be changed, or if audit repair cannot repair some tables. Run audit\n" +
			"repair first. Without --previous-secret, the rows of those tables are then trusted, no matter who wrote them. With\n" +
			"--accept-loss, all rows are trusted. The audit log records the reason. Stop every server first.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if strings.TrimSpace(asked.Reason) == "" {
				return exit.Errorf(exit.Usage, "give --reason TEXT, which the audit log records")
			}

			if c.Flags().Changed("previous-secret") {
				if asked.Previous, err = config.ReadPreviousDatabaseSecret("--previous-secret", previousSource); err != nil {
					return err
				}
			}

			cfg, options, err := at.stoppedNode(c)
			if err != nil {
				return err
			}
			if asked.Previous == nil && !asked.AcceptLoss {
				if err := refuseContradiction(c.Context(), cfg); err != nil {
					return err
				}
			}

			adopted, err := server.AdoptRows(c.Context(), cfg, options, asked)
			if err != nil {
				return err
			}

			var b strings.Builder
			b.WriteString("The database's rows were accepted as they are, and are protected from now on. " +
				"Temporary tokens are no longer valid.\n")
			if !adopted.KeptSecrets {
				b.WriteString("Their secrets could not be read: " + server.LostWithSecret + ".\n")
			}
			writeList(&b, "Look through", adopted.ToReview)
			return plaintext.Printf(c.OutOrStdout(), "%s", plaintext.Verbatim(b.String()))
		},
	}

	at.flags(c)
	c.Flags().StringVar(&asked.Reason, "reason", "", "what happened; it is recorded in the audit log")
	c.Flags().StringVar(&previousSource, "previous-secret", "", "`SOURCE` of the previous secret: file:PATH, env:NAME or credential:NAME")
	c.Flags().BoolVar(&asked.AcceptLoss, "accept-loss", false, "trust every row, and permanently give up the data that "+
		"the lost secret encrypted")
	c.MarkFlagsMutuallyExclusive("previous-secret", "accept-loss")
	return command.NeedsNone(c, "works on a database that no server uses, with the database secret")
}

// refuseContradiction refuses a database whose rows contradict its audit log. An adoption would make those rows count, and the sweeper
// would still stop all signing. Whatever else keeps the database from being read is left to the adoption, which knows the remedies.
func refuseContradiction(ctx context.Context, cfg *config.Config) error {
	snapshot, err := database.OpenSnapshot(ctx, cfg)
	if err != nil {
		return nil //nolint:nilerr // the adoption opens it again
	}
	defer snapshot.Close()

	command.Stderr.Show("verifying the database")
	defer command.Stderr.End()
	_, err = verify.Servable(ctx, snapshot.VerifySource())

	violation, contradicts := errors.AsType[*audit.Violation](err)
	if !contradicts {
		return nil
	}
	return exit.Errorf(exit.Verify, "the database contradicts its audit log, which audit adopt cannot fix: %w. Nothing was changed. "+
		"If chancery audit repair cannot repair that table, restore its rows, or recover from a backup; see %s",
		violation, health.ProtectionPage)
}

// stoppedNode reads the configuration, and becomes the server's user.
func (s *snapshotFlags) stoppedNode(c *cobra.Command) (*config.Config, server.Options, error) {
	log, err := command.NewLog("warn")
	if err != nil {
		return nil, server.Options{}, err
	}
	options := server.Options{Build: c.Root().Version, Log: log}

	cfg, err := s.config(c)
	if err != nil {
		return nil, options, err
	}
	if err := cfg.Check(); err != nil {
		return nil, options, err
	}
	return cfg, options, cfg.BecomeServiceUser()
}
