// Package cmdline has what the command lines of chancery and chancery-sign share: the exit code of a usage error, and the version.
package cmdline

import (
	"context"

	"github.com/spf13/cobra"

	"chancery/internal/exit"
)

// Execute runs the command that args name. The error for an unknown command carries [exit.Usage].
func Execute(ctx context.Context, root *cobra.Command, args []string) error {
	root.SetArgs(args)
	ran, err := root.ExecuteContextC(ctx)
	if err == nil {
		return nil
	}
	// The errors of cobra have no types, so its checks are repeated to learn whether they failed.
	if _, _, unknown := root.Find(args); unknown != nil || hasSurplusArgs(ran) {
		return exit.With(exit.Usage, err)
	}
	return err
}

// hasSurplusArgs reports whether c refuses its arguments and would accept none. To cobra they are an unknown subcommand.
func hasSurplusArgs(c *cobra.Command) bool {
	return c.ValidateArgs(c.Flags().Args()) != nil && c.ValidateArgs(nil) == nil
}
