package manual

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// shellWord matches a word with its quoted parts, or an operator or comment.
var shellWord = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s'"|&;<>#])+|[|&;<>#]`)

// calls returns the arguments of each call of a program in lines for a shell.
func calls(program, text string) (found [][]string) {
	unquote := strings.NewReplacer(`'`, "", `"`, "")
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", " ")) {
		inCall := false
		for _, word := range shellWord.FindAllString(line, -1) {
			if word == "#" {
				break
			}

			switch {
			case strings.Contains("|&;<>", word):
				inCall = false
			case inCall:
				found[len(found)-1] = append(found[len(found)-1], unquote.Replace(word))
			case word == program:
				inCall = true
				found = append(found, nil)
			}
		}
	}

	return found
}

// CheckExamples fails for a command without an example of itself, and for an example that the program would refuse for its
// command, its flags or the number of its arguments, or that has a name which the help does not show.
func CheckExamples(t *testing.T, newRoot func() *cobra.Command) {
	t.Helper()

	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Hidden {
			return
		}

		shown := c.HasSubCommands()
		for _, args := range calls(c.Root().Name(), c.Example) {
			called, rest, err := newRoot().Find(args)
			if err == nil {
				err = called.ParseFlags(rest)
			}
			if err == nil {
				err = called.ValidateArgs(called.Flags().Args())
			}
			if err == nil {
				err = called.ValidateFlagGroups()
			}
			if err != nil {
				t.Errorf("%s: the example %q: %v", c.CommandPath(), args, err)
				continue
			}
			checkCall(t, "an example of "+c.CommandPath(), c.Root(), strings.Join(args, " "))
			shown = shown || called.CommandPath() == c.CommandPath()
		}

		if !shown {
			t.Errorf("%s has no example", c.CommandPath())
		}

		for _, sub := range c.Commands() {
			walk(sub)
		}
	}

	walk(newRoot())
}
