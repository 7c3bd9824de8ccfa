package hsms

import (
	"cmp"
	"io"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/signlimit"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/plaintext"
)

func signingLimitsCommand() *cobra.Command {
	c := &cobra.Command{Use: "ceilings", Short: "Show and set signing limits: the most that each key may sign"}
	c.AddCommand(signingLimitsShowCommand(), signingLimitsProposeCommand())
	return c
}

func signingLimitsShowCommand() *cobra.Command {
	var r client.Remote
	var asJSON bool
	c := &cobra.Command{
		Use: "show", Short: "Show the signing limits, and where they differ from what the policies need", Args: command.NoArgs,
		Example: "  chancery hsm ceilings show",
		RunE: func(c *cobra.Command, _ []string) error {
			reply, err := r.GetReply(c.Context(), adminapi.ShowLimits)
			if err != nil {
				return err
			}
			if asJSON {
				return command.PrintJSON(c.OutOrStdout(), reply.JSON)
			}

			printSigningLimits(c.OutOrStdout(), reply.Value)
			return nil
		},
	}

	r.Flags(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	return command.Needs(c, rbac.ReadApprovals)
}

func printSigningLimits(w io.Writer, report adminapi.SigningLimits) {
	// Users compare this line with their signer's, so it must be the digest of what they read below, whatever the server says.
	digest := report.Approved.Digest()
	plaintext.Printf(w, "Limits    %s\n", cmp.Or(digest, "none"))
	if report.Enforced != digest {
		plaintext.Printf(w, "Enforced  %s: this node's signer has not been told yet\n", cmp.Or(plaintext.Visible(report.Enforced), "none"))
	}
	printEntries(w, report.Approved)

	if len(report.Needed) == 0 {
		plaintext.Printf(w, "\nThe signing limits allow what the policies need, and no more.\n")
		return
	}
	plaintext.Printf(w, "\nThe policies need these instead; chancery hsm ceilings propose asks the officers for them:\n")
	printEntries(w, report.Needed)
}

func printEntries(w io.Writer, entries signlimit.Entries) {
	for _, entry := range entries.Words() {
		plaintext.Printf(w, "\n%s\n", entry.Entry)
		for _, allowance := range entry.Allowances {
			plaintext.Printf(w, "  %s\n", allowance)
		}
	}
}

func signingLimitsProposeCommand() *cobra.Command {
	var g approve.Request
	c := &cobra.Command{
		Use: "propose", Short: "Ask the officers for the signing limits that today's policies need", Args: command.NoArgs,
		Example: "  chancery hsm ceilings propose --wait",
		Long: "A CA from an earlier release may have no signing limits yet. Later requests raise and lower the signing limits as\n" +
			"they change policies, keys and CAs, so you need this command again only if chancery hsm ceilings show says so, as after\n" +
			"a recovery.",
		RunE: func(c *cobra.Command, _ []string) error { return g.Run(c, admin.SetSigningLimits, admin.Why{}) },
	}

	g.Flags(c)
	return command.Needs(c, rbac.ReadApprovals, rbac.Propose)
}
