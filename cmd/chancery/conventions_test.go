package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

func TestShortFlagsAreTheSameEverywhere(t *testing.T) {
	letters := map[string]string{"out": "o", "file": "f", "yes": "y", "quiet": "q", "principal": "n"}
	eachCommand(t, root(), func(t *testing.T, _ string, c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			expect.Equal(t, "the short form of --"+f.Name, f.Shorthand, letters[f.Name])
		})
	})
}

func TestLongFlagWithOneDashIsRefused(t *testing.T) {
	refuses(t, exit.Usage, "(did you mean --out?)", "cert", "issue", "www.example", "-out", "www")
	refuses(t, exit.Usage, "(did you mean --officer?)", "key", "export", "k", "-officer=ada")
	refuses(t, exit.Usage, "give one NAME", "key", "disable", "--reason", "-reason") // as a value it is only text
}

// The flag --lifetime meant two things. Each has its own name, which it still sets.
func TestLifetimeIsAnEarlierName(t *testing.T) {
	eachCommand(t, root(), func(t *testing.T, _ string, c *cobra.Command) {
		earlier := c.Flag("lifetime")
		if earlier == nil {
			return
		}
		if !earlier.Hidden {
			t.Fatal("the help shows --lifetime, want cmdline.ValidFor or cmdline.RequestExpires")
		}

		name := "valid-for"
		if c.Flag("request-expires") != nil {
			name = "request-expires"
		}
		expect.Outcome(t, "parsing --lifetime", c.ParseFlags(strings.Fields("--lifetime 3d")), "")
		expect.Equal(t, "--"+name, c.Flag(name).Value.String(), "72h0m0s")
		expect.Equal(t, "--"+name+" counts as given", c.Flags().Changed(name), true)
	})
}
