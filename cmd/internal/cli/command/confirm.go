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
	answer := strings.ToLower(Ask(c, question+" [y/N]"))
	return answer == "y" || answer == "yes"
}

// Ask asks a question on standard error, and returns the answer, or "" if no whole line is typed.
func Ask(c *cobra.Command, question string) string {
	plaintext.Printf(c.ErrOrStderr(), "%s ", question)
	line, err := bufio.NewReader(interrupt.Reader(c.Context(), c.InOrStdin())).ReadString('\n')
	if err != nil {
		return ""
	}
	return strings.TrimSpace(line)
}

// AtTerminal reports whether someone can answer.
func AtTerminal(in io.Reader) bool {
	f, ok := in.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
