package released

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// CheckCommands compares all commands of a program, and their flags, with those of all releases.
func CheckCommands(t *testing.T, file string, root *cobra.Command) {
	t.Helper()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	now := map[string][]string{}
	walk(root, root.Name(), now)
	Flags(file).Check(t, now)
}

// Flags returns a list of commands.
func Flags(file string) List {
	return List{File: file, Thing: "the command `%s`", Part: "the flag %s of `%s`"}
}

func walk(c *cobra.Command, path string, into map[string][]string) {
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	flags := []string{}
	add := func(f *pflag.Flag) {
		kind := f.Value.Type()
		if f.NoOptDefVal != "" && kind != "bool" {
			kind += "?" // may be without a value
		}
		flags = append(flags, "--"+f.Name+"="+kind)
		if f.Shorthand != "" {
			flags = append(flags, "-"+f.Shorthand)
		}
	}

	c.Flags().VisitAll(add)
	c.InheritedFlags().VisitAll(add)
	into[path] = flags

	for _, sub := range c.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			walk(sub, path+" "+name, into)
		}
	}
}
