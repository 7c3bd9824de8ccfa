package officer

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
)

// LoginCommands returns the commands for logins at the top of the tree.
func LoginCommands() []*cobra.Command { return append(client.LoginCommands(), loginsCommand()) }

var loginTable = cmdline.Table[api.Login]{
	cmdline.Text("USER", func(l api.Login) string { return cmdline.Requester(l.Requester) }),
	cmdline.Text("TERMINAL", func(l api.Login) string {
		if l.Current {
			return l.Device + " (this one)"
		}
		return l.Device
	}),
	cmdline.Text("ADDRESS", func(l api.Login) string { return l.Address }).Minor(),
	cmdline.Time("EXPIRES", "", func(l api.Login) time.Time { return l.Expires }),
	cmdline.ID("ID", func(l api.Login) string { return l.ID }),
}

// loginsCommand is about the terminals at which users are logged in.
func loginsCommand() *cobra.Command {
	c := &cobra.Command{Use: "logins", Short: "List and revoke users' command-line logins"}
	cmdline.Lacks(c, "create", "chancery login creates one")
	cmdline.Lacks(c, "show", "the list has all that is known of a login")
	c.AddCommand(listLoginsCommand(), revokeLoginCommand())
	return c
}

func listLoginsCommand() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "list", Short: "List your logins, and everyone's if you may list users", Args: command.NoArgs,
		Example: "  logins list",
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return v.Show(c, api.ListLogins, func(w io.Writer, list api.LoginList) { loginTable.Print(w, list.Logins) })
	}

	v.Flags(c)
	return command.NeedsNone(c, "anyone may see their own logins")
}

func revokeLoginCommand() *cobra.Command {
	var r client.Remote
	var body api.ReasonRequest
	c := &cobra.Command{
		Use: "revoke ID", Short: "Revoke a login immediately: your own, or anyone's if you are an administrator", Args: cobra.ExactArgs(1),
		Example: "  logins revoke 4f2a9c07d1e35b68",
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if _, err := r.Post(c.Context(), api.RevokeLogin.For(args[0]), body); err != nil {
			return err
		}
		return plaintext.Printf(c.OutOrStdout(), "%s: revoked\n", args[0])
	}

	r.Flags(c)
	command.ReasonFlag(c, &body.Reason)
	return command.NeedsNone(c, "anyone may end their own logins")
}
