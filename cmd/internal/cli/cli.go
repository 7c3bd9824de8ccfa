package cli

import (
	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/signing/signclient"
)

// AddCommands adds the commands of this package to the root command.
func AddCommands(root *cobra.Command) {
	ledger := &cobra.Command{Use: "audit", Short: "Check, export and explain the ledger"}
	ledger.AddCommand(auditEraseCommand())
	root.AddCommand(
		officerCommand(), machineCommand(), whoamiCommand(), approveCommand(),
		hsmCommand(), keyCommand(), certCommand(), acmeCommand(),
		profileCommand(), applyCommand(), ceremonyCommand(), caCommand(), bootstrapCommand(),
		noticesCommand(), ledger,
		signCommand(), verifyCommand(), policyCommand(), agentCommand(), agentRelayCommand(),
		sealCommand(), openCommand(), resealCommand(), sealingCommand(), kmsPluginCommand(),
		command.NeedsNone(signclient.ManualCommand(), "writes files of this program"),
	)
}

// oneName requires exactly one NAME.
func oneName(c *cobra.Command, args []string) (string, error) {
	if len(args) != 1 || args[0] == "" {
		return "", exit.Errorf(exit.Usage, "give one NAME; see %s --help", c.CommandPath())
	}
	return args[0], nil
}

func oneID(c *cobra.Command, args []string) (string, error) {
	if len(args) != 1 {
		return "", exit.Errorf(exit.Usage, "give one ID; chancery approve list shows them; see %s --help", c.CommandPath())
	}
	return args[0], nil
}

func oneFile(c *cobra.Command, args []string) (string, error) {
	if len(args) != 1 {
		return "", exit.Errorf(exit.Usage, "give one FILE; see %s --help", c.CommandPath())
	}
	return args[0], nil
}

// visible escapes untrusted text before it reaches a terminal.
func visible(s string) string { return plaintext.Visible(s) }
