package local

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/health"
)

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
			"--accept-loss, all rows are trusted. The audit log records the reason. Stop every server first. Exit code 7 if the\n" +
			"database contradicts its audit log, so that signing stays stopped.",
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

			// An adoption would make contradicting rows count, and the sweeper would still stop all signing. A node that has lost or
			// changed its secret must adopt first even so, because a repair needs a secret. The adoption knows the remedies for whatever
			// else keeps the database from being read.
			mustAdopt := asked.Previous != nil || asked.AcceptLoss
			if !mustAdopt {
				if violation, contradicts := errors.AsType[*audit.Violation](verifyServable(c.Context(), cfg)); contradicts {
					return exit.Errorf(exit.Verify, "the database contradicts its audit log, which audit adopt cannot fix: %w. "+
						"Nothing was changed. Run chancery audit repair; see %s", violation, health.ProtectionPage)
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
			if err := plaintext.Printf(c.OutOrStdout(), "%s", plaintext.Verbatim(b.String())); err != nil {
				return err
			}

			if !mustAdopt {
				return nil
			}
			return checkCanSign(c.Context(), cfg, "Run chancery audit repair")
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

// verifyServable returns an [audit.Violation] if the database of a stopped node contradicts its audit log.
func verifyServable(ctx context.Context, cfg *config.Config) error {
	snapshot, err := database.OpenSnapshot(ctx, cfg)
	if err != nil {
		return err
	}
	defer snapshot.Close()

	command.Stderr.Show("verifying the database")
	defer command.Stderr.End()
	_, err = integrity.Servable(ctx, snapshot.VerifySource())
	return err
}

// checkCanSign ends a command that has written to the database. It fails if a contradiction remains, and then names the remedy.
func checkCanSign(ctx context.Context, cfg *config.Config, remedy string) error {
	err := verifyServable(ctx, cfg)
	violation, contradicts := errors.AsType[*audit.Violation](err)
	if !contradicts {
		return err
	}

	effect := "signing stays stopped"
	if violation.Table == "opening" { // the sweeper does not read personal data
		effect = "audit verify will fail"
	}
	return exit.Errorf(exit.Verify, "%s, because the database still contradicts its audit log: %w. %s; see %s",
		effect, violation, remedy, health.ProtectionPage)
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
