package ceremony

import (
	"bytes"
	"encoding/json"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/cas"
)

func ceremonyVerifyCommand() *cobra.Command {
	var check TranscriptCheck
	c := &cobra.Command{
		Use: "verify TRANSCRIPT", Short: "Check a ceremony's transcript without the server, and print it",
		Long: "Checks the officers' signatures, that each step is in the audit log, and that its certificate is the one recorded\n" +
			"there. Specify the audit log ID with --ledger, from an independent source. Without the ID, the command checks only that\n" +
			"the transcript is consistent.",
		RunE: func(c *cobra.Command, args []string) error {
			file, err := command.OneFile(c, args)
			if err != nil {
				return err
			}
			return check.Verify(c, file)
		},
	}

	check.Flags(c)
	return command.NeedsNone(c, "verifies a file")
}

// TranscriptCheck has what the reader of a transcript knows from other sources.
type TranscriptCheck struct {
	ledger       string
	replacements command.ReplacementKeys
}

// Flags adds --ledger and --replacement-key.
func (check *TranscriptCheck) Flags(c *cobra.Command) {
	c.Flags().StringVar(&check.ledger, "ledger", "", "the audit log ID, 64 hex digits, from a source other than the transcript")
	check.replacements.Flag(c)
}

// Verify checks a transcript without a server, and prints it.
func (check *TranscriptCheck) Verify(c *cobra.Command, file string) error {
	b, err := command.ReadLargeFile(file)
	if err != nil {
		return err
	}

	var t cas.Transcript
	if err := json.Unmarshal(b, &t); err != nil {
		return exit.Errorf(exit.Verify, "%s is not a transcript: %w", file, err)
	}

	var text bytes.Buffer
	if err := t.Verify(&text, check.ledger); err != nil {
		return exit.Errorf(exit.Verify, "%s: %w", file, err)
	}

	if t.Replacement != nil {
		if err := check.replacements.Check(t.Replacement.Entry); err != nil {
			return err
		}
	}

	if check.ledger == "" {
		plaintext.Printf(c.ErrOrStderr(), "warning: without --ledger ID, this shows only that the transcript is consistent, "+
			"and not that it is from your CA\n")
	}
	_, err = text.WriteTo(c.OutOrStdout())
	return err
}
