package ssh

import (
	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/policies"
	"chancery/sshca"
)

func retireCommand() *cobra.Command {
	return policies.Kind{Name: sshca.PolicyKind, Noun: "SSH CA"}.Retire(&cobra.Command{
		Use: "retire NAME", Short: "Ask the officers to deactivate an SSH CA",
		Long:    "Nobody can then get or renew its certificates. They stay valid and can be revoked, and its keys stay.",
		Example: "  chancery ssh retire lab --reason \"closed\"",
	})
}
