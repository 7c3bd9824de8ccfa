package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

// paths returns the paths of all commands below a command.
func paths(c *cobra.Command) (all []string) {
	for _, sub := range c.Commands() {
		all = append(all, strings.TrimPrefix(sub.CommandPath(), "chancery "))
		all = append(all, paths(sub)...)
	}
	return all
}

func TestOtherSystemsExplainEveryMissingCommand(t *testing.T) {
	linux := &cobra.Command{Use: "chancery"}
	AddCommands(linux)
	other := &cobra.Command{Use: "chancery", SilenceUsage: true, SilenceErrors: true}
	addPortableCommands(other)
	portable := paths(other)
	addStandIns(other)

	for _, path := range paths(linux) {
		if slices.Contains(portable, path) {
			continue
		}
		err := cmdline.Execute(t.Context(), other, append(strings.Fields(path), "--config", "ca.yaml"))
		expect.Error(t, path, err, "is not in the program for")
		expect.Equal(t, "the exit code of "+path, exit.Code(err), exit.Usage)
	}

	for path := range linuxOnly {
		if slices.Contains(portable, path) || !slices.Contains(paths(linux), path) {
			t.Errorf("linuxOnly has %q, which is not a command of Linux alone", path)
		}
	}
}

func TestListsNameExistingCommands(t *testing.T) {
	root := &cobra.Command{Use: "chancery"}
	AddCommands(root)
	all := paths(root)

	for _, path := range slices.Concat(oneResponse, alwaysJSON, withoutResult) {
		if !slices.Contains(all, path) {
			t.Errorf("there is no command %q", path)
		}
	}
}

func TestWhateverTakesAccessAwayTakesAReason(t *testing.T) {
	root := &cobra.Command{Use: "chancery"}
	AddCommands(root)
	verbs := strings.Fields("block-key cancel deactivate destroy disable drain erase fence hold " +
		"reject release remove retire revoke withdraw")

	for _, path := range paths(root) {
		c := group(root, strings.Fields(path)...)
		if reason := c.Flag("reason"); slices.Contains(verbs, c.Name()) && (reason == nil || reason.Hidden) {
			t.Errorf("%s has no --reason", path)
		}
	}
}
