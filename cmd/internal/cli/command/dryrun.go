package command

import (
	"context"
	"errors"
	"net/http"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/internal/plaintext"
)

// errDryRun ends a command in a dry run.
var errDryRun = errors.New("dry run: nothing was changed")

type dryKey struct{}

// addDryRun gives c the flag --dry-run: flags and files are checked as usual, and the first request that would change
// something is shown instead of sent.
func addDryRun(c *cobra.Command) {
	var dry bool
	c.Flags().BoolVar(&dry, "dry-run", false, "show the request that would change something, and do not send it")
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if !dry {
			return run(c, args)
		}
		c.SetContext(context.WithValue(c.Context(), dryKey{}, c))
		err := run(c, args)
		if errors.Is(err, errDryRun) {
			return nil
		}
		return err
	}
}

// IsDryRun reports whether [Intercept] would show a request in place of sending it.
func IsDryRun(ctx context.Context) bool {
	_, dry := ctx.Value(dryKey{}).(*cobra.Command)
	return dry
}

// Intercept shows a request that a dry run does not send.
func Intercept(ctx context.Context, op api.Operation, body []byte) error {
	c, ok := ctx.Value(dryKey{}).(*cobra.Command)
	if !ok || op.Method == http.MethodGet || op.Has(api.ReadOnly) {
		return nil
	}
	plaintext.Printf(c.OutOrStdout(), "Would send %s %s\n%s\nNothing was changed. The server may still refuse this request.\n",
		op.Method, op.Path, string(body))
	return errDryRun
}
