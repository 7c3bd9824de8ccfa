package command

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/internal/plaintext"
)

// Shell completions (chancery completion bash|zsh|fish). Names come from the running server, asked as the command itself
// would ask; when it does not answer quickly, or refuses, nothing is offered and no error is shown.

// completionTime bounds the query: the user has pressed a key and is waiting.
const completionTime = 2 * time.Second

// Words lists the completions for one position.
type Words func(ctx context.Context, c *cobra.Command) []string

// CompleteArg declares what the shell offers for each argument of c. The error for an unknown name suggests the nearest of these too.
func CompleteArg(c *cobra.Command, lists ...Words) {
	c.ValidArgsFunction = func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(lists) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return offer(c, lists[len(args)], typed)
	}
}

// CompleteFlag declares what the shell offers for a flag that c already has.
func CompleteFlag(c *cobra.Command, flag string, list Words) {
	err := c.RegisterFlagCompletionFunc(flag, func(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		if strings.HasSuffix(c.Flags().Lookup(flag).Value.Type(), "Slice") {
			return offerMore(c, list, typed)
		}
		return offer(c, list, typed)
	})
	if err != nil {
		panic(err) // a misspelt or repeated flag name; every test of the commands shows it
	}
}

// offer lists the words that start with the typed prefix.
func offer(c *cobra.Command, list Words, typed string) ([]string, cobra.ShellCompDirective) {
	parent := c.Context()
	if parent == nil { // cobra calls without one when the command line is incomplete
		parent = context.Background()
	}

	ctx, cancel := context.WithTimeout(parent, completionTime)
	defer cancel()

	found := slices.DeleteFunc(list(ctx, c), func(s string) bool {
		word, _, _ := strings.Cut(s, "\t")
		return word == "" || !strings.HasPrefix(word, typed)
	})
	directive := cobra.ShellCompDirectiveNoFileComp
	if slices.ContainsFunc(found, func(s string) bool { return strings.HasSuffix(s, ":") }) {
		directive |= cobra.ShellCompDirectiveNoSpace
	}

	return found, directive
}

// offerMore completes the last word of a comma-separated list.
func offerMore(c *cobra.Command, list Words, typed string) ([]string, cobra.ShellCompDirective) {
	done := typed[:strings.LastIndex(typed, ",")+1]
	found, directive := offer(c, list, typed[len(done):])
	for i := range found {
		found[i] = done + found[i]
	}
	return found, directive
}

// NoWords offers no completions: the argument is a new name, not a file.
func NoWords(context.Context, *cobra.Command) []string { return nil }

// FixedWords always offers the same list.
func FixedWords(list ...string) Words {
	return func(context.Context, *cobra.Command) []string { return slices.Clone(list) }
}

// Described returns a word with what a shell shows beside it. Untrusted text stays out of the shell unless it is plain.
func Described(word string, about ...string) string {
	if word != plaintext.Visible(word) || strings.ContainsAny(word, " \t") {
		return ""
	}
	if len(about) == 0 {
		return word
	}
	return word + "\t" + plaintext.Visible(strings.Join(about, ", "))
}
