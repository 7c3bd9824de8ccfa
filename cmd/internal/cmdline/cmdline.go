// Package cmdline has what the command lines of chancery and chancery-sign share: the help, usage errors, tables, signals, and the
// version.
package cmdline

import (
	"cmp"
	"context"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"chancery/internal/exit"
)

// Context returns a context that is cancelled when the process is told to stop, or loses its terminal.
func Context() (context.Context, context.CancelFunc) {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // catching it would undo nohup
		signals = append(signals, syscall.SIGHUP)
	}
	return signal.NotifyContext(context.Background(), signals...)
}

// Execute runs the command that args name. The errors for an unknown command and for wrong arguments carry [exit.Usage].
// No error shows a token.
func Execute(ctx context.Context, root *cobra.Command, args []string) error {
	if err := execute(ctx, root, args); err != nil {
		return withoutTokens{err}
	}
	return nil
}

func execute(ctx context.Context, root *cobra.Command, args []string) error {
	args = withImpliedVerb(root, withHelpAll(root, args))
	if err := refuseUnknownCommand(root, args); err != nil {
		return err
	}
	if err := refuseSingleDash(root, args); err != nil {
		return err
	}

	root.SetArgs(args)
	ran, err := root.ExecuteContextC(ctx)
	if err == nil {
		return nil
	}

	// The errors of cobra have no types, so its checks are repeated to learn whether they failed.
	if cmp.Or(ran.ValidateArgs(ran.Flags().Args()), ran.ValidateFlagGroups()) == nil {
		return withNearestName(ran, err)
	}
	if exit.Code(err) == exit.Usage {
		return err
	}
	if strings.Contains(err.Error(), "arg(s)") || strings.HasPrefix(err.Error(), "unknown command") {
		return exit.Errorf(exit.Usage, "wrong number of arguments; usage: %s; see %s --help", ran.UseLine(), ran.CommandPath())
	}

	return exit.Errorf(exit.Usage, "%w; see %s --help", err, ran.CommandPath())
}

// refuseUnknownCommand fails for a word that is not a command of its group. Cobra would print the group's help, and succeed.
func refuseUnknownCommand(root *cobra.Command, args []string) error {
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) { // cobra adds that command later
		return nil
	}

	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd(args...)
	group, rest, _ := root.Find(args) // its error is for the same fault, at the top level only
	if group.Name() == "help" {
		group, rest, _ = root.Find(rest)
	}

	if !group.HasSubCommands() {
		return nil
	}
	if group.Annotations[argumentsKey] != "" {
		return refuseNearMiss(group, rest)
	}

	word, found := firstWord(group, rest)
	if !found {
		return nil
	}

	if reason := WhyLacking(group, word); reason != "" {
		return exit.Errorf(exit.Usage, "unknown command %q: %s", word, reason)
	}
	return exit.Errorf(exit.Usage, "unknown command %q%s; see %s --help", word, suggestCommand(group, word), group.CommandPath())
}

const argumentsKey = "chancery.arguments"

// TakesArguments marks a command that has subcommands, but takes any other word as a file.
func TakesArguments(c *cobra.Command) {
	c.Args = cobra.ArbitraryArgs
	annotate(c, argumentsKey, "true")
}

// refuseNearMiss fails for a first argument that is no file, and resembles a subcommand.
func refuseNearMiss(group *cobra.Command, args []string) error {
	words := slices.DeleteFunc(withoutValues(group, args), func(word string) bool { return strings.HasPrefix(word, "-") })
	if len(words) == 0 {
		return nil
	}

	hint := suggestCommand(group, words[0])
	if _, err := os.Stat(words[0]); err == nil || hint == "" {
		return nil
	}
	return exit.Errorf(exit.Usage, "unknown command %q%s; see %s --help", words[0], hint, group.CommandPath())
}

// firstWord returns the first argument that is neither a flag nor its value.
func firstWord(group *cobra.Command, args []string) (word string, found bool) {
	group.InitDefaultHelpFlag()
	group.InitDefaultVersionFlag()
	group.FParseErrWhitelist.UnknownFlags = true // the flags belong to the command that was meant
	defer func() { group.FParseErrWhitelist.UnknownFlags = false }()
	if err := group.ParseFlags(args); err != nil || group.Flags().NArg() == 0 {
		return "", false
	}
	return group.Flags().Arg(0), true
}
