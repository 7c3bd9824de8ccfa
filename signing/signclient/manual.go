package signclient

import (
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// ManualCommand writes the manual pages of a program, one per command. Only packaging needs it.
func ManualCommand() *cobra.Command {
	return &cobra.Command{
		Use: "manual-pages DIR", Short: "Write the manual pages to DIR", Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			root := c.Root()
			root.DisableAutoGenTag = true // the same program gives the same pages
			return doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "Chancery", Manual: " "}, args[0])
		},
	}
}
