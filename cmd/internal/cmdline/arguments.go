package cmdline

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery/internal/exit"
)

// withoutValues returns the flags and arguments of a command line up to "--", without the words that are values of flags.
func withoutValues(c *cobra.Command, args []string) (words []string) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		words = append(words, args[i])
		if f := flagOf(c, args[i]); f != nil && f.NoOptDefVal == "" {
			i++
		}
	}
	return words
}

// flagOf returns the flag that a word like --out or -o names, or nil.
func flagOf(c *cobra.Command, word string) *pflag.Flag {
	if name, isLong := strings.CutPrefix(word, "--"); isLong {
		return c.Flag(name)
	}
	if letter, isShort := strings.CutPrefix(word, "-"); isShort && len(letter) == 1 {
		return c.Flags().ShorthandLookup(letter)
	}
	return nil
}

// refuseSingleDash fails for a long flag with one dash, as OpenSSL has them. Otherwise -out would write to the file "ut".
func refuseSingleDash(root *cobra.Command, args []string) error {
	c, rest, _ := root.Find(args) // an unknown command has its own error
	if c.DisableFlagParsing {
		return nil
	}

	for _, word := range withoutValues(c, rest) {
		flag, _, _ := strings.Cut(word, "=")
		name, hasDash := strings.CutPrefix(flag, "-")
		if hasDash && len(name) > 1 && c.Flag(name) != nil {
			return exit.Errorf(exit.Usage, "unknown flag: -%s (did you mean --%[1]s?); see %[2]s --help", name, c.CommandPath())
		}
	}
	return nil
}
