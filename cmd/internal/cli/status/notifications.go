package status

import (
	"fmt"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// NotificationsCommand returns chancery notices.
func NotificationsCommand() *cobra.Command {
	c := &cobra.Command{Use: "notices", Short: "Test webhook and email notifications about problems and certificates"}
	c.AddCommand(notificationsTest())
	return c
}

func notificationsTest() *cobra.Command {
	var r client.Remote
	c := &cobra.Command{
		Use: "test TARGET", Short: "Send a test notification from the server",
		Example: "  chancery notices test ops",
		Long: "TARGET is the name of one of notices.targets. The running server sends the notification once, with its own\n" +
			"configuration and secrets, and reports any error. Exit code 1 if the notification did not arrive.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return exit.Errorf(exit.Usage, "give one TARGET; see chancery notices test --help")
			}

			out, err := r.Post(c.Context(), api.TestNotification.For(args[0]), api.Empty{})
			if err != nil {
				return err
			}
			if !out.Delivered {
				return fmt.Errorf("%s did not get the notification: %s", args[0], out.Problem)
			}

			return plaintext.Printf(c.OutOrStdout(), "%s accepted the test notification\n", args[0])
		},
	}

	r.Flags(c)
	return command.Needs(c, rbac.TestNotifications)
}
