package command

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"
)

// ReasonFlag adds --reason, an optional text for the audit log, to a command that needs no approval.
func ReasonFlag(c *cobra.Command, to *string) {
	c.Flags().StringVar(to, "reason", *to, "why you do this, as `TEXT` for the audit log")
	CompleteFlag(c, "reason", NoWords)
}

// OrNoReason returns the text of --reason for an operation that the API refuses without one.
func OrNoReason(reason string) string { return cmp.Or(strings.TrimSpace(reason), "no reason given") }
