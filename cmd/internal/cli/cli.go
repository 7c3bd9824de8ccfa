package cli

import (
	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/acme"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/audit"
	"chancery/cmd/internal/cli/backup"
	"chancery/cmd/internal/cli/bootstrap"
	"chancery/cmd/internal/cli/ca"
	"chancery/cmd/internal/cli/ceremony"
	"chancery/cmd/internal/cli/cert"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/connect"
	"chancery/cmd/internal/cli/devices"
	"chancery/cmd/internal/cli/docs"
	"chancery/cmd/internal/cli/encryption"
	"chancery/cmd/internal/cli/hsms"
	"chancery/cmd/internal/cli/key"
	"chancery/cmd/internal/cli/officer"
	"chancery/cmd/internal/cli/policies"
	"chancery/cmd/internal/cli/serviceaccounts"
	"chancery/cmd/internal/cli/signing"
	"chancery/cmd/internal/cli/ssh"
	"chancery/cmd/internal/cli/status"
	"chancery/cmd/internal/cli/trace"
	"chancery/cmd/internal/cli/workloads"
	"chancery/cmd/internal/cmdline"
	"chancery/signing/signclient"
)

// Groups arranges the help.
var Groups = []cmdline.Group{
	{Title: "Start here", Names: "dev login status connect docs", First: "dev login status connect docs"},
	{Title: "Keys, encryption and signing", Names: "key encrypt decrypt reencrypt encryption sign verify", First: "key encrypt sign"},
	{Title: "Certificates", Names: "cert ca names profile acme enrol ssh bootstrap algorithms", First: "cert ca"},
	{
		Title: "Approvals and access", Names: "approve policy apply people service-account workload trace whoami context logins logout",
		First: "approve policy people",
	},
	{
		Title: "Running a server", Names: "init serve config doctor backup recover hsm ceremony audit notices export",
		First: "init backup audit",
	},
	{Title: "For other programs", Names: "agent agent-relay kms-plugin"},
}

// AddCommands adds all commands to the root command.
func AddCommands(root *cobra.Command) {
	addPortableCommands(root)
	addLinuxCommands(root)
	addJSONFlags(root)
	completeCommonFlags(root)
}

// addPortableCommands adds the commands that work on every system.
func addPortableCommands(root *cobra.Command) {
	policyGroup := signing.PolicyCommand()
	policyGroup.Short = "Show and edit policies: the rules for certificates, keys and access"
	cmdline.Lacks(policyGroup, "create", "chancery policy edit and chancery apply create policies of every kind")
	policyGroup.AddCommand(policies.PolicyCommands()...)
	root.AddCommand(officer.LoginCommands()...)

	root.AddCommand(
		officer.Command(), workloads.Command(), serviceaccounts.Command(), approve.Command(), trace.Command(),
		hsms.Command(), key.Command(), cert.Command(), connect.Command(), acme.Command(), devices.Command(), ssh.Command(),
		policies.Command(), policies.ApplyCommand(), policies.NamesCommand(), ceremony.Command(), ca.Command(), bootstrap.Command(),
		status.Command(), status.AlgorithmsCommand(), status.NotificationsCommand(), audit.Command(auditDatabase), backup.Command(),
		docs.Command(), signing.SignCommand(), signing.VerifyCommand(), policyGroup,
		encryption.EncryptCommand(), encryption.DecryptCommand(), encryption.ReencryptCommand(), encryption.Command(),
		command.NeedsNone(signclient.ManualCommand(), "writes files of this program"),
	)
}

// group returns a command by its path below the root.
func group(root *cobra.Command, path ...string) *cobra.Command {
	c, _, _ := root.Find(path) // the tests of the commands would notice a wrong path
	return c
}
