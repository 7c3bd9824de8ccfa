package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/test/kit/manual"
)

// asCommand describes the verifier as the other programs describe themselves. It uses package flag, so all is taken from its help.
func asCommand() *cobra.Command {
	var help strings.Builder
	run([]string{"-h"}, io.Discard, &help)
	calls, rest, _ := strings.Cut(strings.TrimPrefix(help.String(), "usage: "), "\n\n")
	about, rest, _ := strings.Cut(rest, "\n\nExamples:\n")
	examples, flags, _ := strings.Cut(rest, "\n\nFlags:\n")
	c := &cobra.Command{
		Use: strings.ReplaceAll(calls, "\n       ", "\n"), Short: "Verify an export of the audit log, or the proof of one entry",
		Long: about, Example: examples, CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}

	for _, m := range regexp.MustCompile(`(?m)^  -(\S+) ?(.*)\n\s+(.*)`).FindAllStringSubmatch(flags, -1) {
		name, value, usage := m[1], m[2], m[3]
		if value == "" {
			c.Flags().Bool(name, false, usage)
		} else {
			c.Flags().String(name, "", strings.Replace(usage, value, "`"+value+"`", 1))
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
