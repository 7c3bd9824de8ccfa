package login

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/connection"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// Contexts returns the group of commands context.
func (cs Commands) Contexts() *cobra.Command {
	c := &cobra.Command{Use: "context", Short: "List stored logins, and switch between them", PersistentPreRunE: refuseInherited}
	use := &cobra.Command{
		Use: "use NAME", Short: "Make a stored login the current one", Example: "  context use ca.example",
		Args: cobra.ExactArgs(1), ValidArgsFunction: CompleteNames, RunE: cs.use,
	}

	token := &cobra.Command{
		Use: "token [NAME|URL]", Short: "Print the API token of a context; default: the current one",
		Example: "  context token https://ca.example", Args: cobra.MaximumNArgs(1),
		RunE: printOf("API token", func(stored *connection.Context) string { return stored.Token }),
	}

	roots := &cobra.Command{
		Use: "roots [NAME|URL]", Short: "Print the path of the roots of a context; default: the current one",
		Example: "  context roots https://ca.example", Args: cobra.MaximumNArgs(1),
		RunE: printOf("roots of its own", (*connection.Context).RootsFile),
	}

	cmdline.Lacks(c, "create", cmdline.Name()+" login --context NAME creates one")
	cmdline.Lacks(c, "show", cmdline.Name()+" whoami --context NAME shows its server and who you are there")
	c.AddCommand(listCommand(), use, token, roots)
	return c
}

func (cs Commands) use(c *cobra.Command, args []string) error {
	stored, err := connection.Load(args[0])
	if err != nil {
		return err
	}
	if err := stored.Use(); err != nil {
		return err
	}
	plaintext.Printf(c.OutOrStdout(), "The current context is %s: %s at %s.\n", stored.Name, stored.Identity, stored.Server)
	cs.noteOverrides(c, stored)
	return nil
}

// printOf prints a part of a context for other programs. Given a URL, it never prints the context of another server.
func printOf(what string, part func(*connection.Context) string) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		stored, err := ofServer(args)
		if err != nil {
			return err
		}
		if part(stored) == "" {
			return fmt.Errorf("the context %s has no %s", stored.Name, what)
		}
		return plaintext.Printf(c.OutOrStdout(), "%s\n", plaintext.Verbatim(part(stored)))
	}
}

func ofServer(args []string) (*connection.Context, error) {
	if len(args) == 0 {
		return named("")
	}

	byName, unknown := connection.Load(args[0])
	if unknown == nil && !strings.Contains(args[0], ".") { // a word with a dot is a host, whatever a context is called
		return byName, nil
	}

	server, err := connection.ParseServer(args[0])
	if unknown == nil && err == nil && isAt(byName, server) {
		return byName, nil
	}
	if err != nil {
		return nil, err
	}

	stored, err := connection.ForServer(server)
	if err == nil && stored == nil {
		if !strings.ContainsAny(args[0], ".:") {
			return nil, unknown
		}
		err = exit.Errorf(exit.Usage, "you are not logged in to %s; run: %s login %[1]s --fingerprint SHA256", server, cmdline.Name())
	}

	return stored, err
}

// isAt reports whether a context is for the host of a server, on any port.
func isAt(stored *connection.Context, server string) bool {
	return stored.Server == server || strings.HasPrefix(stored.Server, server+":")
}

// listed is a context without its credential.
type listed struct {
	Name     string    `json:"name"`
	Current  bool      `json:"current"`
	Server   string    `json:"server"`
	Identity string    `json:"identity"`
	Expires  time.Time `json:"expires,omitzero"`
}

var contextTable = cmdline.Table[listed]{
	cmdline.ID("NAME", func(c listed) string { return c.Name }),
	cmdline.Text("CURRENT", func(c listed) string {
		if c.Current {
			return "*"
		}
		return ""
	}),
	cmdline.ID("SERVER", func(c listed) string { return c.Server }),
	cmdline.Text("LOGGED IN AS", func(c listed) string { return c.Identity }),
	cmdline.Time("EXPIRES", "", func(c listed) time.Time { return c.Expires }),
}

func listCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{Use: "list", Short: "List stored logins", Example: "  context list", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		all, err := connection.List()
		if err != nil {
			return err
		}

		var rows []listed
		for _, one := range all {
			rows = append(rows, listed{one.Name, one.Name == connection.CurrentName(), one.Server, one.Identity, one.Expires})
		}

		if asJSON {
			return printJSON(c, map[string][]listed{"contexts": rows})
		}
		if len(rows) == 0 {
			plaintext.Printf(c.ErrOrStderr(), "There are no contexts; see %s login --help\n", cmdline.Name())
			return nil
		}

		return contextTable.Write(c.OutOrStdout(), rows)
	}

	c.Flags().BoolVar(&asJSON, "json", false, "print the list as JSON")
	return c
}

// CompleteNames offers the names of the contexts to a shell.
func CompleteNames(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
	all, _ := connection.List()
	for _, one := range all {
		names = append(names, one.Name+"\t"+one.Server)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
