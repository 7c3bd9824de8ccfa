package ceremony

import (
	"bytes"
	"encoding/json"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/ops/cas"
)

// TranscriptCheck has what the reader of a transcript knows from other sources.
type TranscriptCheck struct {
	ledger       string
	anyLedger    bool
	replacements command.ReplacementKeys
}

// Flags adds --ledger, --any-ledger and --replacement-key.
func (check *TranscriptCheck) Flags(c *cobra.Command) {
	c.Flags().StringVar(&check.ledger, "ledger", "", "the audit log ID, 64 hex digits, from a source other than the transcript")
	c.Flags().BoolVar(&check.anyLedger, "any-ledger", false, "check only that the transcript is consistent, whichever CA it is from")
	check.replacements.Flag(c)
}

// Verify checks a transcript without a server, and prints it.
func (check *TranscriptCheck) Verify(c *cobra.Command, file string) error {
	if check.ledger == "" && !check.anyLedger {
		return exit.Errorf(exit.Usage, "--ledger is missing: give the audit log ID from your own records; --any-ledger accepts any CA")
	}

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

	_, err = text.WriteTo(c.OutOrStdout())
	return err
}
