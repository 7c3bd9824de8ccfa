package officer

import (
	"slices"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/workloads"
)

// AuthCommand returns chancery auth.
func AuthCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "auth", Short: "Log in and out, switch between servers, and revoke users' logins",
		Long: "For the logins of pods and jobs, see chancery workload.",
	}
	c.AddCommand(client.LoginCommands()...)
	c.AddCommand(loginsCommand())

	for _, released := range workloads.ReleasedCommands() {
		released.Hidden = true
		c.AddCommand(released)
	}
	return c
}

// ShortForms returns the commands of chancery auth once more, for the top of the tree. The help there shows only the everyday ones.
func ShortForms() []*cobra.Command {
	commands := append(client.LoginCommands(), loginsCommand())
	for _, c := range commands {
		c.Hidden = !slices.Contains([]string{"login", "logout", "whoami"}, c.Name())
	}
	return commands
}
