package cmdline

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery/internal/doclink"
)

// Group is a heading in a program's help, with the names of its commands in the order shown.
type Group struct {
	Title, Names string

	// First has those of the names that the first help shows. If any group has some, the others are left to "help all".
	First string
}

// Finish gives a program, which has all its commands, the help and the usage errors that both programs share. Commands that no
// group names come last.
func Finish(root *cobra.Command, groups ...Group) {
	root.SetFlagErrorFunc(flagError)
	root.SetHelpFunc(func(c *cobra.Command, _ []string) {
		isAbridged := root.Annotations[allKey] == "" && slices.ContainsFunc(groups, func(g Group) bool { return g.First != "" })

		about := c.Long
		if !strings.HasPrefix(about, c.Short[:min(len(c.Short), 20)]) { // some begin with their own summary
			about = c.Short + ".\n\n" + about
		}
		fmt.Fprintln(c.OutOrStdout(), doclink.AsCommands(strings.TrimSpace(about)))
		writeUsage(c.OutOrStdout(), c, groups, isAbridged)
	})
	nameProgram(root)
}

// allKey is the annotation of a root command that was asked for "help all".
const allKey = "chancery.help-all"

// withHelpAll turns "help all" into a request for the program's unabridged help.
func withHelpAll(root *cobra.Command, args []string) []string {
	if !slices.Equal(args, []string{"help", "all"}) {
		return args
	}
	annotate(root, allKey, "true")
	return []string{"--help"}
}

// nameProgram completes the examples of commands that are in both programs, or in several places of one. Their examples begin with
// the name of the command or of its group.
func nameProgram(c *cobra.Command) {
	for _, sub := range c.Commands() {
		nameProgram(sub)
	}

	for named := c; named.HasParent(); named = named.Parent() {
		short := "\n  " + named.Name()
		c.Example = strings.ReplaceAll("\n"+c.Example, short, "\n  "+named.CommandPath())[1:]
	}
}

func writeUsage(w io.Writer, c *cobra.Command, groups []Group, isAbridged bool) {
	section := func(title, text string) {
		if text != "" {
			fmt.Fprintf(w, "\n%s:\n%s\n", title, strings.TrimRight(text, "\n"))
		}
	}

	// A group that has flags of its own is a command too, as chancery backup is.
	own, connection := splitFlags(c)
	if !c.HasAvailableSubCommands() || c.HasParent() && c.Runnable() && own.HasAvailableFlags() {
		section("Usage", "  "+c.UseLine())
		section("Commands", commandList(available(c)))
		section("Examples", c.Example)
		section("Flags", own.FlagUsagesWrapped(terminalWidth(w)))
		section("Connection flags (not needed after "+c.Root().Name()+" login)", connection.FlagUsagesWrapped(terminalWidth(w)))
		return
	}

	section("Usage", "  "+c.CommandPath()+" COMMAND [flags]")
	rest := available(c)
	take := func(names string) (named []*cobra.Command) {
		for name := range strings.FieldsSeq(names) {
			if i := slices.IndexFunc(rest, func(sub *cobra.Command) bool { return sub.Name() == name }); i >= 0 {
				named = append(named, rest[i])
				rest = slices.Delete(rest, i, i+1)
			}
		}
		return named
	}

	switch {
	case c != c.Root():
		section("Commands", commandList(rest))
	case isAbridged:
		for _, g := range groups {
			section(g.Title, commandList(take(g.First)))
		}
		fmt.Fprintf(w, "\nRun %s help all for %d more commands.\n", c.Name(), len(rest))
	default:
		for _, g := range groups {
			section(g.Title, commandList(take(g.Names)))
		}
		section("More", commandList(rest))
	}

	section("Examples", c.Example)
	fmt.Fprintf(w, "\nRun %s COMMAND --help for examples and flags.\n", c.CommandPath())
}

func available(c *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(c.Commands()), func(sub *cobra.Command) bool { return !sub.IsAvailableCommand() })
}

func commandList(commands []*cobra.Command) string {
	var b strings.Builder
	for _, c := range commands {
		fmt.Fprintf(&b, "  %-*s  %s\n", c.NamePadding(), c.Name(), c.Short)
	}
	return b.String()
}

// splitFlags separates the flags of a command from the flags that [MarkConnection] marked.
func splitFlags(c *cobra.Command) (own, connection *pflag.FlagSet) {
	own = pflag.NewFlagSet("", pflag.ContinueOnError)
	connection = pflag.NewFlagSet("", pflag.ContinueOnError)
	add := func(f *pflag.Flag) {
		switch {
		case f.Name == "help":
		case f.Annotations[connectionKey] == nil:
			own.AddFlag(f)
		case !isOffline(c):
			connection.AddFlag(f)
		}
	}

	c.LocalFlags().VisitAll(add)
	c.InheritedFlags().VisitAll(add)
	return own, connection
}

// isOffline reports whether a command of chancery-sign has no use for the connection flags that it inherits.
func isOffline(c *cobra.Command) bool {
	path := strings.Fields(c.CommandPath())
	return len(path) > 1 && slices.Contains([]string{"login", "logout", "context", "version", "completion", "help"}, path[1])
}
