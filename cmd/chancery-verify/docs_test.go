package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/test/kit/manual"
)

// The verifier uses package flag, so its flags are taken from its usage text.
func TestDocsCommands(t *testing.T) {
	var usage strings.Builder
	run([]string{"-h"}, io.Discard, &usage)
	_, examples, _ := strings.Cut(usage.String(), "Examples:")
	program := func() *cobra.Command {
		c := &cobra.Command{Use: "chancery-verify", Example: examples, CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true}}
		for _, name := range manual.Find(`(?m)^  -(\S+)`, usage.String()) {
			c.Flags().String(name, "", "")
		}
		return c
	}
	manual.CheckCommands(t, program())
	manual.CheckExamples(t, program)
}
