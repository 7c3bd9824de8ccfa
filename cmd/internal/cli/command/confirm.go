package command

import (
	"bufio"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// Confirm asks a question on standard error, and reports whether the answer is yes.
func Confirm(c *cobra.Command, question string) bool {
	plaintext.Printf(c.ErrOrStderr(), "%s [y/N] ", question)
	line, err := bufio.NewReader(interrupt.Reader(c.Context(), c.InOrStdin())).ReadString('\n')
	answer := strings.ToLower(strings.TrimSpace(line))
	return err == nil && (answer == "y" || answer == "yes")
}

// AtTerminal reports whether someone can answer.
func AtTerminal(in io.Reader) bool {
	f, ok := in.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
