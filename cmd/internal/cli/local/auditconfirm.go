package local

import (
	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/server"
	"chancery/internal/plaintext"
)

func auditConfirmCommand() *cobra.Command {
	var at snapshotFlags
	c := &cobra.Command{
		Use: "confirm-no-rollback", Short: "Let a server start that cannot reach its backups or witnesses",
		Example: "  sudo chancery audit confirm-no-rollback",
		Long: "A starting server waits until a backup destination or a witness shows that the CA was not rolled back. Run this on the\n" +
			"waiting server if neither the machine nor the database was restored from a snapshot or a copy. It counts for this start\n" +
			"only. The server keeps checking, and stops if it finds a rollback.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := at.config(c)
			if err != nil {
				return err
			}
			if err := server.ConfirmNoRollback(cfg); err != nil {
				return err
			}
			return plaintext.Printf(c.OutOrStdout(), "Confirmed. The server continues its start.\n")
		},
	}

	at.flags(c)
	return command.NeedsNone(c, "writes a file of this machine")
}
