package cli

import (
	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/acme"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/audit"
	"chancery/cmd/internal/cli/bootstrap"
	"chancery/cmd/internal/cli/ca"
	"chancery/cmd/internal/cli/ceremony"
	"chancery/cmd/internal/cli/cert"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/hsm"
	"chancery/cmd/internal/cli/key"
	"chancery/cmd/internal/cli/machine"
	"chancery/cmd/internal/cli/notices"
	"chancery/cmd/internal/cli/officer"
	"chancery/cmd/internal/cli/profile"
	"chancery/cmd/internal/cli/sealing"
	"chancery/cmd/internal/cli/signing"
	"chancery/signing/signclient"
)

// AddCommands adds the commands of this package to the root command.
func AddCommands(root *cobra.Command) {
	root.AddCommand(
		officer.Command(), machine.Command(), machine.WhoamiCommand(), approve.Command(),
		hsm.Command(), key.Command(), cert.Command(), acme.Command(),
		profile.Command(), profile.ApplyCommand(), ceremony.Command(), ca.Command(), bootstrap.Command(),
		notices.Command(), audit.Command(),
		signing.SignCommand(), signing.VerifyCommand(), signing.PolicyCommand(), signing.AgentCommand(), signing.AgentRelayCommand(),
		sealing.SealCommand(), sealing.OpenCommand(), sealing.ResealCommand(), sealing.Command(), sealing.KMSPluginCommand(),
		command.NeedsNone(signclient.ManualCommand(), "writes files of this program"),
	)
}
