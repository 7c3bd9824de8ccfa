package local

import (
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"chancery/ca"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

func auditRevokeMissingCommand() *cobra.Command {
	var at snapshotFlags
	c := &cobra.Command{
		Use:     "revoke-missing [--config FILE]",
		Short:   "Revoke the certificates that this node's signer has signed and the audit log lacks",
		Example: "  sudo chancery audit revoke-missing",
		Long: "Run this on the node whose signer has raised the alarm, after you have stopped its server. It revokes X.509 and SSH\n" +
			"certificates, and lists any other uses of keys, which cannot be revoked. It needs no vote, and is safe to repeat.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, options, err := at.stoppedNode(c)
			if err != nil {
				return err
			}
			uses, err := server.RevokeMissing(c.Context(), cfg, options)
			if err != nil {
				return err
			}
			return printMissing(c.OutOrStdout(), uses)
		},
	}

	at.flags(c)
	return command.NeedsNone(c, "works on the database of a stopped node, with the database secret")
}

func printMissing(out io.Writer, uses []server.MissingUse) error {
	if len(uses) == 0 {
		return plaintext.Printf(out, "The audit log has every key use of this node's signer. Nothing was revoked.\n")
	}

	failed := 0
	for _, u := range uses {
		outcome := "revoked"
		switch {
		case errors.Is(u.Err, ca.ErrAlreadyRevoked):
			outcome = "already revoked"
		case errors.Is(u.Err, server.ErrIrrevocable):
			outcome = "cannot be revoked"
		case u.Err != nil:
			outcome = "NOT revoked, because " + u.Err.Error()
			failed++
		}
		plaintext.Printf(out, "%s: %s\n", strings.Join(append([]string{u.Summary()}, u.Names...), ", "), outcome)
	}

	if failed > 0 {
		return exit.Errorf(exit.Failure, "%d of the certificates could not be revoked", failed)
	}
	return plaintext.Printf(out, "\nStart the server to publish the revocations, and then run: sudo chancery-hsm acknowledge\n")
}
