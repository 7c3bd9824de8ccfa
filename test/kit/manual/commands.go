package manual

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

const flagPattern = "(?:^|[ `[])--([a-z][a-z0-9-]*)"

// CheckCommands checks every command line on any page against a program. Only names are compared.
func CheckCommands(t *testing.T, root *cobra.Command) {
	t.Helper()

	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	call := regexp.MustCompile(`(?:^|bin/|sudo |run: |- |[(|] ?)` + root.Name() + ` ([^|#;&)]*)`)
	for page, text := range Pages(t) {
		if page == "CHANGELOG.md" { // it names the commands of earlier releases
			continue
		}

		for _, line := range Code(text) {
			// Pages may omit the program's name before a group of commands, as in "hsm check".
			first, _, hasMore := strings.Cut(line, " ")
			isOpenSSH := first == "ssh" && strings.Contains(line, "@")
			isMessage := strings.HasPrefix(line, "audit log ") || strings.HasPrefix(line, first+"  ") // output aligns values after a label
			if group := subcommand(root, first); group != nil && group.HasSubCommands() && hasMore && !isOpenSSH && !isMessage {
				line = root.Name() + " " + line
			}
			for _, m := range call.FindAllStringSubmatch(line, -1) {
				checkCall(t, page, root, m[1])
			}
		}
	}
}

// Flags returns the names of the long flags in text.
func Flags(text string) []string { return Find(flagPattern, text) }

// checkCall checks the names in a command line.
func checkCall(t *testing.T, page string, c *cobra.Command, args string) {
	t.Helper()

	for word := range strings.FieldsSeq(args) {
		if !c.HasSubCommands() || word[0] < 'a' || word[0] > 'z' {
			break
		}
		sub := subcommand(c, word)
		if sub == nil && runsAlone(c) {
			break
		}
		if sub == nil || sub.Hidden {
			t.Errorf("%s: %s has no command %q", page, c.CommandPath(), word)
			return
		}
		c = sub
	}

	for _, name := range Flags(args) {
		if name != "help" && (c.Flag(name) == nil || c.Flag(name).Hidden) {
			t.Errorf("%s: %s has no flag --%s", page, c.CommandPath(), name)
		}
	}
}

func subcommand(c *cobra.Command, name string) *cobra.Command {
	for _, sub := range c.Commands() {
		if sub.Name() == name {
			return sub
		}
	}
	return nil
}
