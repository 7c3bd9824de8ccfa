package main

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
)

func versionCommand() *cobra.Command {
	c := &cobra.Command{Use: "version", Short: "Print the version of this program", Args: command.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		_, err := fmt.Fprintf(c.OutOrStdout(), "chancery version %s\nbuilt with %s for %s/%s\n",
			c.Root().Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
		return err
	}
	return command.NeedsNone(c, "it asks no server")
}
