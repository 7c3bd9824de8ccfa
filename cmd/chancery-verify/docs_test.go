package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/test/kit/manual"
)

// asCommand describes the verifier as the other programs describe themselves.
func asCommand() *cobra.Command {
	c := fromHelp("Verify an export of the audit log, or the proof of one entry", "-h")
	c.Args = cobra.ArbitraryArgs
	c.Annotations = map[string]string{manual.RunsAlone: "yes"}

	watch := fromHelp("Follow the audit log of a running CA, report on names and keys, and be its witness", "watch", "-h")
	watch.Use = strings.TrimPrefix(watch.Use, "chancery-verify ")
	c.AddCommand(watch)
	return c
}

// fromHelp takes all from the help, because the verifier uses package flag.
func fromHelp(short string, args ...string) *cobra.Command {
	var help strings.Builder
	run(args, io.Discard, &help)
	calls, rest, _ := strings.Cut(strings.TrimPrefix(help.String(), "usage: "), "\n\n")
	about, rest, _ := strings.Cut(rest, "\n\nExamples:\n")
	examples, flags, _ := strings.Cut(rest, "\n\nFlags:\n")
	c := &cobra.Command{
		Use: strings.ReplaceAll(calls, "\n       ", "\n"), Short: short,
		Long: about, Example: examples, CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}

	for _, m := range regexp.MustCompile(`(?m)^  -(\S+) ?(.*)\n\s+(.*)`).FindAllStringSubmatch(flags, -1) {
		name, value, usage := m[1], m[2], m[3]
		if value == "" {
			c.Flags().Bool(name, false, usage)
		} else {
			usage, byDefault, _ := strings.Cut(usage, " (default ")
			c.Flags().String(name, strings.TrimSuffix(byDefault, ")"), strings.Replace(usage, value, "`"+value+"`", 1))
		}
	}

	return c
}

func TestDocsGeneratedCommands(t *testing.T) {
	manual.GenerateReference(t, asCommand(), manual.Chapter{File: "commands-chancery-verify.md", Title: "The independent verifier"})
}

func TestDocsCommands(t *testing.T) {
	manual.CheckCommands(t, asCommand())
	manual.CheckExamples(t, asCommand)
}
